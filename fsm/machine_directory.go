package fsm

import (
	"maps"
	"slices"
)

// Directory is the control-plane part of the state: tenants, API keys, plans, sources and members.
//
// A Directory is immutable once readers can see it. A command that changes it makes a new one, so readers need no lock.
type Directory struct {
	ClusterID     string
	KeyHashSecret [32]byte
	// FeatureLevel selects the formats and rules that all members know; see the constant FeatureLevel. It is 1 in an empty
	// state. FeatureVersion is the oldest release that supports this level, or "" for level 1.
	FeatureLevel   uint32
	FeatureVersion string
	// WallOffsetMs is how far wall clocks are ahead of the cluster clock, see WallMs.
	WallOffsetMs int64
	pastOffsets  []pastOffset // oldest first
	// DeliveriesHeld stops all deliveries until an operator releases them. It is set after a backup was restored or a
	// cluster was recovered, because some of the queued events may have been delivered already, or another cluster may still
	// deliver them.
	DeliveriesHeld bool

	tenants      []*Tenant          // in order of creation; tenants[i].ID == i+1
	deleted      []TenantID         // the deleted tenants, ascending; see IsDeleted
	byName       map[string]*Tenant // by slug and by public id
	keys         map[[32]byte]*APIKey
	keysByTenant map[TenantID][]*APIKey // in order of creation
	plans        []*Plan                // sorted by name, without UnlimitedPlan
	members      []*Member              // in the order in which they joined
	removed      []*Member              // in the order of removal

	usedLinks       []usedLink
	sessions        sessionTable
	lastSource      SourceID // the id of the newest source
	sources         map[SourceID]*Source
	sourcesByTenant map[TenantID][]*Source // in order of creation
	// further maps a source to its destinations other than the first, in order of creation. A source with only one
	// destination has no entry.
	further map[SourceID][]*Source
	// temporary has the temporary destinations in order of creation. They are in neither sourcesByTenant nor `further`.
	temporary map[TenantID][]*Source
}

func newDirectory() *Directory {
	return &Directory{
		FeatureLevel: 1,
		byName:       make(map[string]*Tenant),
		keys:         make(map[[32]byte]*APIKey),
		keysByTenant: make(map[TenantID][]*APIKey),
		plans:        []*Plan{starterPlan()},

		sources:         make(map[SourceID]*Source),
		sourcesByTenant: make(map[TenantID][]*Source),
		further:         make(map[SourceID][]*Source),
		temporary:       make(map[TenantID][]*Source),
	}
}

// clone returns a copy that the caller may change. Changes of the control plane are rare, so copying everything is cheap
// enough, and readers need no lock.
func (d *Directory) clone() *Directory {
	return &Directory{
		ClusterID:      d.ClusterID,
		KeyHashSecret:  d.KeyHashSecret,
		FeatureLevel:   d.FeatureLevel,
		FeatureVersion: d.FeatureVersion,
		WallOffsetMs:   d.WallOffsetMs,
		DeliveriesHeld: d.DeliveriesHeld,
		tenants:        slices.Clone(d.tenants),
		byName:         maps.Clone(d.byName),
		keys:           maps.Clone(d.keys),
		keysByTenant:   maps.Clone(d.keysByTenant),
		plans:          slices.Clone(d.plans),
		members:        slices.Clone(d.members),
		removed:        slices.Clone(d.removed),

		// These four are shared with d, because a change replaces them as a whole.
		deleted:     d.deleted,
		pastOffsets: d.pastOffsets,
		usedLinks:   d.usedLinks,
		sessions:    d.sessions,

		lastSource:      d.lastSource,
		sources:         maps.Clone(d.sources),
		sourcesByTenant: maps.Clone(d.sourcesByTenant),
		further:         maps.Clone(d.further),
		temporary:       maps.Clone(d.temporary),
	}
}
