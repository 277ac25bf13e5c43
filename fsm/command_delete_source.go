package fsm

import (
	"encoding/binary"
	"slices"
)

// DeleteSource removes a source that has no unsettled events. Its events stay.
type DeleteSource struct {
	Tenant   TenantID
	PublicID string
}

func (DeleteSource) commandType() CommandType { return TypeDeleteSource }

func (c DeleteSource) appendPayload(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(c.Tenant))
	return appendString(b, c.PublicID)
}

func decodeDeleteSource(d *decoder) Command {
	return DeleteSource{Tenant: d.tenant(), PublicID: d.string(1, MaxNameBytes, "source id")}
}

func (c DeleteSource) apply(m *Machine) Result {
	d := m.directory
	s := d.Source(c.Tenant, c.PublicID)
	if s == nil {
		return Result{Outcome: NotFound}
	}
	if n := m.events.waiting(s.ID); n > 0 {
		return Result{Outcome: Conflict, Source: s, Count: n}
	}
	d = d.clone()
	delete(d.sources, s.ID)
	d.sourcesByTenant[c.Tenant] = slices.DeleteFunc(slices.Clone(d.sourcesByTenant[c.Tenant]),
		func(other *Source) bool { return other.ID == s.ID })
	m.noteOverlap(nil, s)
	m.events.pruneArrivals(s.ID, true)
	delete(m.inflows.bySource, s.ID)
	m.directory = d
	return Result{Outcome: OK, Existed: true, Source: s}
}

func (c DeleteSource) audit(before, _ *Directory, _ *Result) subject {
	return subject{"source.delete", c.PublicID, compare(sourceFields(before, before.Source(c.Tenant, c.PublicID)), nil)}
}

func (c DeleteSource) ownAudit() (TenantID, int64) { return c.Tenant, MaxOwnAuditBytesPerDay }
