package fsm

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/syllecta/syllecta/snapshot"
)

// Identity is what a cluster keeps when a backup replaces its records.
type Identity struct {
	ClusterID      string
	Epoch          uint64
	FeatureLevel   uint32
	FeatureVersion string
	DeliveriesHeld bool
	Members        []*Member // as returned by Directory.Members
	// RevokedKeys maps the public ids of revoked API keys to the dates of revocation. They stay revoked.
	RevokedKeys map[string]int64
	revocations []AuditEntry // their entries in the audit log, in order
	deletions   []AuditEntry // the entries about deleted data, in order
	lostTenants []AuditEntry // those about tenants that were deleted since the backup, see UndoDeletions
	// RestoredBy is who restores the backup, and RestoredAtMs the date, for the audit log. Without a name there is no
	// entry.
	RestoredBy   Actor
	RestoredAtMs int64
}

// Identity returns the cluster's identity as of the last entry applied.
func (m *Machine) Identity() Identity {
	d := m.directory
	// The audit log has all revocations and deletions. The rest of the state forgets old ones.
	revoked, revocations := make(map[string]int64), m.auditEntries(ActionRevokeKey)
	for _, e := range revocations {
		revoked[e.Target] = e.AtMs
	}
	return Identity{
		ClusterID:      d.ClusterID,
		Epoch:          m.epoch,
		FeatureLevel:   d.FeatureLevel,
		FeatureVersion: d.FeatureVersion,
		DeliveriesHeld: d.DeliveriesHeld,
		Members:        d.Members(),
		RevokedKeys:    revoked,
		revocations:    revocations,
		deletions:      m.auditEntries(ActionDeleteTenant, "records.delete", "record.delete", "event.erase", "source.delete", "destination.delete"),
	}
}

// UndoDeletions returns the audit entries of the deletions that a backup with the directory held undoes, those of tenants first. It
// adds the API keys of those tenants to RevokedKeys, and makes Rebase end their sessions.
//
// A deletion is newer than the backup if the backup's audit log lacks it. Dates and indexes could not tell that after another restore.
func (id *Identity) UndoDeletions(backup Identity, held *Directory) []AuditEntry {
	name := func(e AuditEntry) string {
		e.Seq, e.Index = 0, 0 // writeRestored changes them
		return string(appendAuditEntry(nil, &e))
	}
	known := make(map[string]bool)
	for _, e := range backup.deletions {
		known[name(e)] = true
	}
	var tenants, others []AuditEntry
	for _, e := range id.deletions {
		switch t := held.TenantByName(cmp.Or(e.Tenant, e.Target)); {
		case known[name(e)]:
		case e.Action == ActionDeleteTenant:
			if id.lostTenants = append(id.lostTenants, e); t == nil {
				continue
			}
			tenants = append(tenants, e)
			for _, k := range held.Keys(t.ID) {
				id.RevokedKeys[k.PublicID] = cmp.Or(id.RevokedKeys[k.PublicID], e.AtMs)
			}
		case t != nil:
			others = append(others, e)
		}
	}
	return append(tenants, others...)
}

// Rebase copies a backup from r to w, as the state of the cluster to at (index, term). It returns a summary of what it
// wrote.
//
// The cluster keeps its id and members, and API keys that it revoked stay revoked. Everything else comes from the
// backup: tenants, keys and their hash secret, plans, usage, the audit log, locks, records, clock and digest. Rebase
// adds entries about the restore and the revoked keys to the audit log. The new epoch is above both old ones, so that
// no fence is used twice. The feature level is the higher of both, because the records may need it. Foreign sections
// are dropped.
//
// If there ever was a source, deliveries are held: the queued events were delivered after the backup, or another
// cluster delivers them.
//
// Rebase needs as little memory as Inspect, and returns the same errors. It also refuses a cluster or backup without a
// cluster id, and an epoch above the maximum. It never closes w. After an error the caller must not close w either, so
// that nobody can read the incomplete copy.
func Rebase(w *snapshot.Writer, r *snapshot.Reader, to Identity, index, term uint64) (Summary, error) {
	return newRebase(w, to, index, term).run(r)
}

// rebase is one run of Rebase. out decodes every changed record that is written, so that Rebase writes nothing that
// Restore would refuse.
type rebase struct {
	w           *snapshot.Writer
	in, out     *counter
	to          Identity
	index, term uint64
	unlogged    map[string]int64 // revoked keys that the backup's audit log does not mention
}

func newRebase(w *snapshot.Writer, to Identity, index, term uint64) *rebase {
	return &rebase{w: w, in: newCounter(), out: newCounter(), to: to, index: index, term: term,
		unlogged: maps.Clone(to.RevokedKeys)}
}

func (x *rebase) run(r *snapshot.Reader) (Summary, error) {
	if err := x.copySections(r); err != nil {
		return Summary{}, fmt.Errorf("rebase: %w", err)
	}
	return x.summary(), nil
}

func (x *rebase) copySections(r *snapshot.Reader) error {
	return x.in.eachSection(r, func(section snapshot.Section) error {
		switch section.ID {
		case sectionState:
			return eachRecord(r, func(b []byte) error {
				if err := x.in.read(section, b); err != nil {
					return err
				}
				return x.writeState()
			})
		case sectionMembers:
			if err := eachRecord(r, func(b []byte) error { return x.in.read(section, b) }); err != nil {
				return err
			}
			return x.writeMembers()
		}
		if err := x.w.Begin(section.ID, section.Version); err != nil {
			return err
		}
		err := eachRecord(r, func(b []byte) error {
			if err := x.in.read(section, b); err != nil {
				return err
			}
			switch section.ID {
			case sectionSessions:
				return nil // writeSessions needs all of them
			case sectionKeys:
				b = x.revoke(b, section.Version)
			case sectionAudit:
				if e, err := decodeAuditEntry(b); err == nil && e.Action == ActionRevokeKey {
					delete(x.unlogged, e.Target)
				}
			}
			return x.w.Append(b)
		})
		if err == nil && section.ID == sectionAudit {
			err = x.writeRestored()
		} else if err == nil && section.ID == sectionSessions {
			err = x.writeSessions()
		}
		return err
	})
}

// revoke returns an encoded key, revoked if the cluster has revoked it since the backup.
func (x *rebase) revoke(b []byte, version uint16) []byte {
	d := decoder{b: b, version: version}
	k := d.apiKey()
	at := x.to.RevokedKeys[k.PublicID]
	if at == 0 || k.RevokedAtMs != 0 {
		return b
	}
	k.RevokedAtMs = at
	return encodeKey(k)
}

// writeSessions writes the backup's sessions, but ends all sessions and links of the tenants that were deleted since.
func (x *rebase) writeSessions() error {
	d := x.in.m.directory
	for _, e := range x.to.lostTenants {
		if t := d.TenantByName(e.Target); t != nil {
			i, found := d.sessions.search(t.ID)
			if !found {
				d.sessions = slices.Insert(d.sessions, i, nil)
			}
			d.sessions[i] = []keptSession{{Session{Tenant: t.ID, State: SignedOut, MadeAtMs: x.to.RestoredAtMs}, x.to.RestoredAtMs}}
		}
	}
	return (&Snapshot{directory: d}).writeSessions(x.w)
}

// writeRestored adds entries to the backup's audit log: one about the restore, and one for each key that the cluster revoked, and
// each tenant that it deleted, since. Those that the backup does not have are included, because a backup that is restored later may
// have them.
func (x *rebase) writeRestored() error {
	in := x.in.m
	log := auditLog{total: in.audit.total, last: in.audit.last}
	if x.to.RestoredBy.Name != "" {
		log.append(AuditEntry{
			Index: x.index, AtMs: x.to.RestoredAtMs, By: x.to.RestoredBy, Action: "cluster.restore", Target: x.to.ClusterID,
			Changes: []AuditChange{
				{Member: "cluster", After: in.directory.ClusterID},
				{Member: "index", After: strconv.FormatUint(in.index, 10)},
			},
		})
	}
	for _, e := range x.to.revocations {
		if _, untold := x.unlogged[e.Target]; untold {
			delete(x.unlogged, e.Target)
			e.Index = x.index
			log.append(e)
		}
	}
	for _, e := range x.to.lostTenants {
		e.Index = x.index
		log.append(e)
	}
	for _, e := range log.entries {
		if _, err := decodeAuditEntry(e); err != nil { // no node could load the result
			return fmt.Errorf("audit entry of the restore: %w", err)
		}
		if err := x.w.Append(e); err != nil {
			return err
		}
	}
	return nil
}

// writeState writes the cluster's state, with what it takes from the backup's.
func (x *rebase) writeState() error {
	p, d := x.in.m.progress, x.in.m.directory.clone()
	switch {
	case d.ClusterID == "":
		return fmt.Errorf("%w: the backup has no cluster id", ErrMalformed)
	case x.to.ClusterID == "":
		return errors.New("the cluster has no id yet")
	}
	p.index, p.term = x.index, x.term
	p.epoch, p.grants = max(p.epoch, x.to.Epoch)+1, 0
	if p.epoch > maxEpoch {
		return fmt.Errorf("epoch %d is above the maximum of %d", p.epoch, maxEpoch)
	}
	d.ClusterID = x.to.ClusterID
	if x.to.FeatureLevel >= d.FeatureLevel {
		d.FeatureLevel, d.FeatureVersion = x.to.FeatureLevel, x.to.FeatureVersion
	}
	d.DeliveriesHeld = d.DeliveriesHeld || x.to.DeliveriesHeld || d.lastSource > 0
	d.members = x.to.Members
	section, err := x.begin(sectionState, d.FeatureLevel)
	if err != nil {
		return err
	}
	b := encodeState(p, d)
	if err := x.out.read(section, b); err != nil {
		return err
	}
	return x.w.Append(b)
}

// begin begins a section that is encoded anew, in the form of a level. Copied sections keep the backup's form.
func (x *rebase) begin(id snapshot.SectionID, level uint32) (snapshot.Section, error) {
	section := snapshot.Section{ID: id, Version: sections[id].versions.at(level)}
	return section, x.w.Begin(id, section.Version)
}

// writeMembers writes the cluster's members instead of the backup's.
func (x *rebase) writeMembers() error {
	section, err := x.begin(sectionMembers, x.out.m.directory.FeatureLevel)
	if err != nil {
		return err
	}
	for _, member := range x.to.Members {
		b := encodeMember(member)
		if err := x.out.read(section, b); err != nil {
			return err
		}
		if err := x.w.Append(b); err != nil {
			return err
		}
	}
	return nil
}

// summary describes the result: the cluster's identity with the backup's contents.
func (x *rebase) summary() Summary {
	s, in := x.out.summary(), x.in.summary()
	s.Tenants, s.Keys = in.Tenants, in.Keys
	s.Locks, s.Records, s.RecordBytes = in.Locks, in.Records, in.RecordBytes
	return s
}
