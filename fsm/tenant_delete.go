package fsm

import (
	"encoding/binary"
	"slices"
)

// ActionDeleteTenant is the action of the entry that says that a tenant was deleted.
const ActionDeleteTenant = "tenant.delete"

// DeleteTenant begins the deletion of a suspended tenant; any other is a Conflict. The tenant loses its API keys, sessions, sources,
// data key and usage at once. Each DeletionStep then removes some of the rest. The outcome is Deleted, with the deletion's number in
// Count. It needs Level6.
type DeleteTenant struct{ Tenant TenantID }

func (DeleteTenant) commandType() CommandType { return TypeDeleteTenant }

// RequiredLevel is the feature level that the command needs.
func (DeleteTenant) RequiredLevel() uint32 { return Level6 }

func (c DeleteTenant) appendPayload(b []byte) []byte {
	return binary.AppendUvarint(b, uint64(c.Tenant))
}

func decodeDeleteTenant(d *decoder) Command { return DeleteTenant{d.tenant()} }

func (c DeleteTenant) apply(m *Machine) Result {
	t := m.directory.Tenant(c.Tenant)
	switch {
	case t == nil || m.directory.IsDeleted(t.ID) || !m.directory.HasLevel(Level6):
		return Result{Outcome: NotFound}
	case !t.Suspended:
		return Result{Outcome: Conflict}
	case len(m.deletions.running) >= MaxDeletions:
		return Result{Outcome: LimitReached, Limit: MaxDeletions}
	}
	x := m.newDeletion(Deletion{Tenant: t.ID, Whole: true})
	own := func(other Deletion) bool { return other.Tenant == t.ID }
	m.deletions = deletions{append(slices.DeleteFunc(m.deletions.running, own), x), slices.DeleteFunc(m.deletions.ended, own)}

	d := m.directory.clone()
	d.setTenant(&Tenant{ID: t.ID, PublicID: t.PublicID, Slug: t.Slug, Suspended: true})
	d.deleted = slices.Sorted(slices.Values(append(slices.Clip(d.deleted), t.ID)))
	for _, k := range d.byTen[t.ID] {
		delete(d.keys, k.Hash)
	}
	delete(d.byTen, t.ID)
	for _, s := range d.sourcesByTenant[t.ID] {
		delete(d.further, s.ID)
		m.dropSource(d, s)
	}
	delete(d.sourcesByTenant, t.ID)
	d.usedLinks = slices.DeleteFunc(slices.Clone(d.usedLinks), func(l usedLink) bool { return l.tenant == t.ID })
	d.sessions = slices.DeleteFunc(slices.Clone(d.sessions), func(list []keptSession) bool { return list[0].Tenant == t.ID })
	m.directory = d

	*m.usage.of(t.ID), *m.usage.tenant(t.ID), *m.usage.hoursOf(t.ID) = usage{}, dayCounter{}, hourCounter{}
	m.events.changes++
	m.cleanAudit = cleanAudit{} // it may have entries of this tenant
	return Result{Outcome: Deleted, Count: x.Number}
}

func (c DeleteTenant) audit(_, after *Directory, _ *Result) subject {
	return subject{ActionDeleteTenant, after.Tenant(c.Tenant).PublicID, []AuditChange{{"status", "suspended", "deleted"}}}
}
