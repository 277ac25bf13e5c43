package fsm

import "encoding/binary"

// MaxEventsPerErasure bounds the events that one EraseEvents names. Each costs a search for its copies.
const MaxEventsPerErasure = 200

// EraseEvents removes the contents of events and of their copies, and ends their delivery. The provider's resends stay duplicates.
// It needs Level6.
type EraseEvents struct {
	Tenant TenantID
	Events []EventID // 1…MaxEventsPerErasure
}

func (EraseEvents) commandType() CommandType { return TypeEraseEvents }

// RequiredLevel is the feature level that the command needs.
func (EraseEvents) RequiredLevel() uint32 { return Level6 }

func (c EraseEvents) appendPayload(b []byte) []byte {
	return appendEventIDs(binary.AppendUvarint(b, uint64(c.Tenant)), c.Events)
}

func decodeEraseEvents(d *decoder) Command {
	c := EraseEvents{Tenant: d.tenant(), Events: d.eventIDs()}
	if len(c.Events) > MaxEventsPerErasure {
		d.fail("events")
	}
	return c
}

// apply counts the events that it erases, copies included. It finds the copies itself, because a replay may make one after the
// proposer has looked.
func (c EraseEvents) apply(m *Machine) Result {
	if !m.directory.HasLevel(Level6) {
		return Result{Outcome: NotFound}
	}
	r := Result{Outcome: EventsChanged}
	for _, id := range c.Events {
		if e := m.events.find(c.Tenant, id); e != nil && !e.Erased() {
			r.Count += m.changeEvents(c.Tenant, append(m.copiesOf(e), id), m.erase).Count
		}
	}
	return r
}

func (c EraseEvents) audit(before, _ *Directory, r *Result) subject {
	return eventsSubject("event.erase", before.Tenant(c.Tenant), c.Events, r)
}

func (c EraseEvents) ownAudit() (TenantID, int64) { return c.Tenant, MaxOwnAuditBytesPerDay / 2 }
