package fsm

import "encoding/binary"

// IgnoreEvents marks queued, held and failed events as ignored, so that they are not delivered. The events can still be
// replayed.
type IgnoreEvents struct {
	Tenant TenantID
	Events []EventID // 1…MaxEventsPerCommand
}

func (IgnoreEvents) commandType() CommandType { return TypeIgnoreEvents }

func (c IgnoreEvents) appendPayload(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(c.Tenant))
	return appendEventIDs(b, c.Events)
}

func decodeIgnoreEvents(d *decoder) Command {
	return IgnoreEvents{Tenant: d.tenant(), Events: d.eventIDs()}
}

func (c IgnoreEvents) apply(m *Machine) Result { return m.ignore(c.Tenant, c.Events) }

func (c IgnoreEvents) audit(before, _ *Directory, r *Result) subject {
	return eventsSubject("event.ignore", before.Tenant(c.Tenant), c.Events, r)
}

func (c IgnoreEvents) ownAudit() (TenantID, int64) { return c.Tenant, MaxOwnAuditBytesPerDay / 2 }
