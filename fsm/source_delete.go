package fsm

import "encoding/binary"

// DeleteSource removes a source with all its destinations. If PublicID names one of a source's additional destinations, it
// removes only that destination. The outcome is Conflict if a destination to be removed still has events that were neither
// delivered nor ignored. Delivered and ignored events stay after the removal.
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
	waiting := int64(len(d.TemporaryDestinations(s))) // the proposer removes these first
	for _, one := range d.Destinations(s) {
		waiting += m.events.waiting(one.ID)
	}
	if waiting > 0 {
		return Result{Outcome: Conflict, Source: s, Count: waiting}
	}
	m.removeSource(s)
	return Result{Outcome: OK, Existed: true, Source: s}
}

func (c DeleteSource) audit(before, _ *Directory, r *Result) subject {
	deleted := sourceFields(before, before.Source(c.Tenant, c.PublicID))
	return subject{r.Source.auditKind() + ".delete", c.PublicID, compare(deleted, nil)}
}

func (c DeleteSource) ownAudit() (TenantID, int64) { return c.Tenant, MaxOwnAuditBytesPerDay }
