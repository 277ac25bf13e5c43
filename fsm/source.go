package fsm

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/syllecta/syllecta/fsm/internal/tree"
	"github.com/syllecta/syllecta/snapshot"
)

// Limits of sources.
const (
	MaxSourcesPerTenant   = 100
	MaxSourceSecrets      = 8
	MaxURLBytes           = 2_048
	MaxSourceOptionsBytes = 4 << 10
	MaxSealedSecretBytes  = 4 << 10 // of an encrypted secret
	MaxRetryDelays        = 20
	MaxRetryDelayMs       = 7 * dayMs
	MaxSourceConcurrency  = 100
	MaxSourceRate         = 10_000 // deliveries per second

	MinDedupeWindowMs     = 60_000
	MaxDedupeWindowMs     = 30 * dayMs
	DefaultDedupeWindowMs = 7 * dayMs
)

// DefaultSourceName is the source of webhooks that name none.
const DefaultSourceName = "default"

// SourceID is the machine's own small number for a source. Numbers are assigned in order of creation and never reused.
// 0 is no source.
type SourceID uint32

// Source is one account of a webhook provider, with its secrets and its destination. It is immutable; an update
// replaces it in the Directory. The machine knows nothing about providers: Options is for the API's adapters.
//
// A further destination of that account is a Source, too: one with a Parent.
type Source struct {
	ID       SourceID // assigned by the machine
	Tenant   TenantID
	PublicID string // drawn by the proposer, "src_…"
	Provider string // [a-z0-9-], 1…MaxSlugBytes; never changes
	Name     string // [a-z0-9-], 1…MaxSlugBytes, unique among the tenant's sources of the provider; never changes
	// CallbackURL is the destination of events, 0…MaxURLBytes. With "" events are kept as EventIgnored.
	CallbackURL string
	// Disabled sources accept events and hold them. DisabledReason is the reason, 0…MaxNameBytes.
	Disabled       bool
	DisabledReason string
	// Options is the adapter's configuration without secrets, as JSON, 0…MaxSourceOptionsBytes.
	Options []byte
	// Secrets are the provider's, at most MaxSourceSecrets. A webhook is genuine if any of them verifies it.
	Secrets []SourceSecret
	// SigningSecret is the encrypted secret that signs deliveries, 0…MaxSealedSecretBytes.
	SigningSecret []byte
	// Previous is the signing secret before. Until it ends, deliveries have a second signature with it. The machine
	// assigns and removes it.
	Previous PreviousSecret
	// Raw delivers the provider's own bytes and headers instead of normalised JSON.
	Raw bool
	// DedupeWindowMs is how long a provider's event id is remembered: MinDedupeWindowMs…MaxDedupeWindowMs.
	DedupeWindowMs int64
	// Dedupe is DedupeUnset for a further destination, because only its source receives webhooks.
	Dedupe Dedupe
	// RetryDelaysMs are the delays before the second and later attempts, 0…MaxRetryDelayMs each, at most
	// MaxRetryDelays. Without any, the default schedule applies.
	RetryDelaysMs []int64
	// MaxConcurrency and MaxPerSecond limit the attempts to the destination; 0 is the default.
	MaxConcurrency int64 // 0…MaxSourceConcurrency
	MaxPerSecond   int64 // 0…MaxSourceRate

	// Parent is the public id of the source of which this is a further destination, and Destination is its name there. Both are ""
	// for a source, and never change. A further destination has no Secrets, and its source's Provider, Name, Raw and DedupeWindowMs.
	Parent      string
	Destination string
	// EventTypes are at most MaxEventTypePatterns patterns, see Directory.Takers.
	EventTypes []string
	// Headers are sent with each attempt. They are encrypted, 0…MaxSealedHeadersBytes. HeaderNames are their names, at most MaxHeaders.
	Headers     []byte
	HeaderNames []string
	// TimeoutMs limits an attempt, 0…MaxTimeoutMs; 0 is the default.
	TimeoutMs int64
	// Filter selects the destination's events by their payloads. It needs Level6.
	Filter Filter
	// OrderBy is a JSON Pointer to the order key of a source's events, 0…MaxPointerBytes. It needs Level6.
	OrderBy string

	CreatedAtMs int64
	UpdatedAtMs int64
	// DisabledAtMs is since when the source is disabled, or 0. The machine assigns it, and SigningSecretCreatedAtMs.
	DisabledAtMs             int64
	SigningSecretCreatedAtMs int64
	// Revision is the log index of the source's last change.
	Revision uint64
	// removed are the MaxDestinations further destinations that were deleted last, from Level7 on. Their records still know duplicates.
	removed []SourceID
}

// SourceSecret is one of a source's secrets, encrypted under the tenant's data key.
type SourceSecret struct {
	PublicID    string // drawn by the proposer, "sec_…"
	Sealed      []byte // 1…MaxSealedSecretBytes
	Hint        string // its last characters, so that people recognise it; 0…MaxNameBytes
	CreatedAtMs int64  // assigned by the machine to new secrets
}

// Sources returns a tenant's sources and their further destinations in order of creation. The caller must not change the slice.
func (d *Directory) Sources(id TenantID) []*Source { return d.sourcesByTenant[id] }

// Source returns a tenant's source or further destination by its public id, or nil.
func (d *Directory) Source(tenant TenantID, publicID string) *Source {
	for _, s := range d.sourcesByTenant[tenant] {
		if s.PublicID == publicID {
			return s
		}
	}
	return nil
}

// SourceNamed returns a tenant's source with that provider and name, or nil.
func (d *Directory) SourceNamed(tenant TenantID, provider, name string) *Source {
	for _, s := range d.sourcesByTenant[tenant] {
		if s.Provider == provider && s.Name == name && s.Parent == "" {
			return s
		}
	}
	return nil
}

// SourceByID returns the source with that number, or nil if it was deleted.
func (d *Directory) SourceByID(id SourceID) *Source { return d.sources[id] }

// setSource adds or replaces a source. The directory must not be visible to readers yet.
func (d *Directory) setSource(s *Source) {
	d.sources[s.ID] = s
	list := slices.Clone(d.sourcesByTenant[s.Tenant])
	if at := slices.IndexFunc(list, func(other *Source) bool { return other.ID == s.ID }); at >= 0 {
		list[at] = s
	} else {
		list = append(list, s)
	}
	d.sourcesByTenant[s.Tenant] = list
	if s.Parent != "" {
		d.indexDestinations(s)
	}
}

// removeSource removes a source with all its destinations, or one further destination.
func (m *Machine) removeSource(s *Source) {
	d, gone := m.directory.clone(), m.directory.Destinations(s)
	d.sourcesByTenant[s.Tenant] = slices.DeleteFunc(slices.Clone(d.sourcesByTenant[s.Tenant]),
		func(other *Source) bool { return slices.Contains(gone, other) })
	d.indexDestinations(s)
	for _, one := range gone {
		m.dropSource(d, one)
	}
	if old := d.Source(s.Tenant, s.Parent); old != nil && d.HasLevel(Level7) {
		parent := *old
		parent.removed = appendNewest(old.removed, s.ID, MaxDestinations)
		d.setSource(&parent)
		m.noteOverlap(&parent, old)
	}
	m.directory = d
}

// dropSource forgets a source that d, a cloned directory, no longer lists for its tenant.
func (m *Machine) dropSource(d *Directory, s *Source) {
	delete(d.sources, s.ID)
	m.noteOverlap(nil, s)
	m.events.pruneArrivals(s.ID, true)
	delete(m.inflows.bySource, s.ID)
}

// How long a replaced signing secret still signs deliveries, beside the new one.
const (
	MaxSigningOverlapMs     = 7 * dayMs
	DefaultSigningOverlapMs = dayMs
)

// PreviousSecret is the signing secret before the current one. There is at most one.
type PreviousSecret struct {
	Sealed   []byte // as Source.SigningSecret was; nil for none
	EndsAtMs int64  // on the cluster clock; 0 for none
}

// Good reports whether there is a previous secret that is valid at nowMs, on the cluster clock.
func (p PreviousSecret) Good(nowMs int64) bool { return len(p.Sealed) > 0 && nowMs < p.EndsAtMs }

// signingOverlaps holds the sources with a previous signing secret, by the time at which it ends.
type signingOverlaps = tree.Handle[*Source]

func newSigningOverlaps() signingOverlaps { return tree.New(treeDegree, endsEarlier) }

func endsEarlier(a, b *Source) bool {
	return cmp.Or(cmp.Compare(a.Previous.EndsAtMs, b.Previous.EndsAtMs), cmp.Compare(a.ID, b.ID)) < 0
}

// noteOverlap replaces old by s in signingOverlaps. Either may be nil.
func (m *Machine) noteOverlap(s, old *Source) {
	if old != nil && old.Previous.EndsAtMs > 0 {
		tree.Of(m.overlaps).Delete(old)
	}
	if s != nil && s.Previous.EndsAtMs > 0 {
		tree.Of(m.overlaps).ReplaceOrInsert(s)
	}
}

// sweepPreviousSecrets removes previous signing secrets that have ended, earliest first. The source's revision stays,
// because nobody changed it.
func (m *Machine) sweepPreviousSecrets(limit int) {
	var d *Directory
	for ; limit > 0; limit-- {
		old, ok := tree.Of(m.overlaps).Min()
		if !ok || m.clockMs < old.Previous.EndsAtMs {
			break
		}
		if d == nil {
			d = m.directory.clone()
		}
		s := *old
		s.Previous = PreviousSecret{}
		d.setSource(&s)
		m.noteOverlap(&s, old)
	}
	if d != nil {
		m.directory = d
	}
}

// appendSource encodes a source for snapshots.
func appendSource(b []byte, s *Source) []byte {
	b = appendGivenSource(b, s)
	b = binary.AppendVarint(b, s.DisabledAtMs)
	b = binary.AppendVarint(b, s.SigningSecretCreatedAtMs)
	b = appendString(b, s.Previous.Sealed)
	return binary.AppendVarint(b, s.Previous.EndsAtMs)
}

func (d *decoder) source() Source {
	s := d.givenSource()
	s.DisabledAtMs = d.integer(0, maxInstantMs, "disabled since")
	s.SigningSecretCreatedAtMs = d.integer(0, maxInstantMs, "signing secret created")
	s.Previous.Sealed = d.kept(0, MaxSealedSecretBytes, "previous signing secret")
	s.Previous.EndsAtMs = d.integer(0, maxInstantMs, "end of the previous signing secret")
	if (s.Previous.EndsAtMs > 0) != (len(s.Previous.Sealed) > 0) {
		d.fail("previous signing secret without an end, or an end without one")
	}
	return s
}

// appendGivenSource encodes a source for the log, without the fields that appendSource adds: the machine derives those.
func appendGivenSource(b []byte, s *Source) []byte {
	b = binary.AppendUvarint(b, uint64(s.ID))
	b = binary.AppendUvarint(b, uint64(s.Tenant))
	for _, text := range []string{s.PublicID, s.Provider, s.Name, s.CallbackURL} {
		b = appendString(b, text)
	}
	b = appendBool(b, s.Disabled)
	b = appendString(b, s.DisabledReason)
	b = appendString(b, s.Options)
	b = binary.AppendUvarint(b, uint64(len(s.Secrets)))
	for _, secret := range s.Secrets {
		b = appendString(b, secret.PublicID)
		b = appendString(b, secret.Sealed)
		b = appendString(b, secret.Hint)
		b = binary.AppendVarint(b, secret.CreatedAtMs)
	}
	b = appendString(b, s.SigningSecret)
	b = appendBool(b, s.Raw)
	b = binary.AppendVarint(b, s.DedupeWindowMs)
	b = binary.AppendUvarint(b, uint64(len(s.RetryDelaysMs)))
	for _, ms := range s.RetryDelaysMs {
		b = binary.AppendVarint(b, ms)
	}
	for _, v := range []int64{s.MaxConcurrency, s.MaxPerSecond, s.CreatedAtMs, s.UpdatedAtMs} {
		b = binary.AppendVarint(b, v)
	}
	return binary.AppendUvarint(b, s.Revision)
}

func (d *decoder) givenSource() Source {
	s := Source{
		ID:             d.sourceID(),
		Tenant:         d.tenant(),
		PublicID:       d.string(1, MaxNameBytes, "source id"),
		Provider:       d.string(1, MaxSlugBytes, "provider"),
		Name:           d.string(1, MaxSlugBytes, "source name"),
		CallbackURL:    d.string(0, MaxURLBytes, "callback url"),
		Disabled:       d.bool("disabled"),
		DisabledReason: d.string(0, MaxNameBytes, "reason"),
		Options:        d.kept(0, MaxSourceOptionsBytes, "options"),
	}
	for range d.length(MaxSourceSecrets, "secrets") {
		s.Secrets = append(s.Secrets, SourceSecret{
			PublicID:    d.string(1, MaxNameBytes, "secret id"),
			Sealed:      d.kept(1, MaxSealedSecretBytes, "secret"),
			Hint:        d.string(0, MaxNameBytes, "hint"),
			CreatedAtMs: d.integer(0, maxInstantMs, "created"),
		})
	}
	s.SigningSecret = d.kept(0, MaxSealedSecretBytes, "signing secret")
	s.Raw = d.bool("raw")
	s.DedupeWindowMs = d.integer(MinDedupeWindowMs, MaxDedupeWindowMs, "dedupe window")
	for range d.length(MaxRetryDelays, "retry delays") {
		s.RetryDelaysMs = append(s.RetryDelaysMs, d.integer(0, MaxRetryDelayMs, "retry delay"))
	}
	s.MaxConcurrency = d.integer(0, MaxSourceConcurrency, "concurrency")
	s.MaxPerSecond = d.integer(0, MaxSourceRate, "rate")
	s.CreatedAtMs = d.integer(0, maxInstantMs, "created")
	s.UpdatedAtMs = d.integer(0, maxInstantMs, "updated")
	s.Revision = d.uvarint("revision")
	return s
}

// needsLevel6 reports whether a source has any of the fields that appendLevel6Source encodes.
func (s *Source) needsLevel6() bool { return s.Dedupe != DedupeUnset || s.hasRouting() }

// appendLevel6Source encodes the fields that Level6 adds to a source.
func appendLevel6Source(b []byte, s *Source) []byte {
	return appendSourceRouting(append(b, byte(s.Dedupe)), s)
}

func (d *decoder) level6Source(s *Source) {
	s.Dedupe = Dedupe(d.small(0, byte(len(dedupeNames)), "dedupe"))
	d.sourceRouting(s)
}

func (d *decoder) sourceID() SourceID {
	v := d.uvarint("source")
	if v > 1<<32-1 {
		d.fail("source")
	}
	return SourceID(v)
}

// sourceFields contains the ids of secrets, never the secrets.
func sourceFields(d *Directory, s *Source) []field {
	if s == nil {
		return nil
	}
	var secrets, delays []string
	for _, secret := range s.Secrets {
		secrets = append(secrets, secret.PublicID)
	}
	for _, ms := range s.RetryDelaysMs {
		delays = append(delays, strconv.FormatInt(ms, 10))
	}
	return append([]field{{"tenant", d.Tenant(s.Tenant).PublicID}, {"provider", s.Provider}, {"name", s.Name},
		{"callbackUrl", urlText(s.CallbackURL)}, {"disabled", strconv.FormatBool(s.Disabled)}, {"disabledReason", s.DisabledReason},
		{"options", shortText(string(s.Options))}, {"secrets", shortText(strings.Join(secrets, " "))}, {"signingSecret", sealedText(s.SigningSecret)},
		{"previousSigningSecretEndsAt", instantText(s.Previous.EndsAtMs)},
		{"raw", strconv.FormatBool(s.Raw)}, {"dedupeWindowMs", strconv.FormatInt(s.DedupeWindowMs, 10)},
		{"retryDelaysMs", strings.Join(delays, " ")}, {"maxConcurrency", strconv.FormatInt(s.MaxConcurrency, 10)},
		{"maxPerSecond", strconv.FormatInt(s.MaxPerSecond, 10)}, {"dedupe", s.Dedupe.String()}}, slices.Concat(destinationFields(s), routingFields(s))...)
}

// urlText returns a URL with a hash instead of its query, which may contain a secret.
func urlText(url string) string {
	path, query, found := strings.Cut(url, "?")
	if found {
		path += "?" + sealedText(query)
	}
	return shortText(path)
}

func (s *Snapshot) writeSources(w *snapshot.Writer) error {
	for _, t := range s.directory.tenants {
		for _, source := range s.directory.sourcesByTenant[t.ID] {
			b := appendSource(nil, source)
			if s.directory.HasLevel(Level5) {
				b = appendDestination(b, source)
			}
			if s.directory.HasLevel(Level6) {
				b = appendLevel6Source(b, source)
			}
			if s.directory.HasLevel(Level7) {
				b = binary.AppendUvarint(b, uint64(len(source.removed)))
				for _, id := range source.removed {
					b = binary.AppendUvarint(b, uint64(id))
				}
			}
			if err := w.Append(b); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *sectionReader) readSource(d *decoder) error {
	x := d.source()
	if d.version >= Level5 {
		d.destination(&x)
	}
	if d.version >= Level6 {
		d.level6Source(&x)
	}
	if d.version >= Level7 {
		for range d.length(MaxDestinations, "removed destinations") {
			x.removed = append(x.removed, d.sourceID())
		}
	}
	if err := d.finish(); err != nil {
		return err
	}
	dir := s.m.directory
	switch {
	case dir.Tenant(x.Tenant) == nil:
		return fmt.Errorf("%w: source without a tenant", ErrMalformed)
	case x.ID == 0 || x.ID > dir.lastSource || dir.SourceByID(x.ID) != nil:
		return fmt.Errorf("%w: source number %d", ErrMalformed, x.ID)
	}
	switch dir.refuseSource(&x).Outcome {
	case NotFound:
		return fmt.Errorf("%w: destination without a source", ErrMalformed)
	case Conflict:
		return fmt.Errorf("%w: source twice", ErrMalformed)
	case LimitReached:
		return fmt.Errorf("%w: too many sources of a tenant, or destinations of a source", ErrMalformed)
	}
	dir.setSource(&x)
	s.m.noteOverlap(&x, nil)
	return nil
}
