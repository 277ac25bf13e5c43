package fsm

import "encoding/binary"

// MaxEventsPerErasure limits the number of events in one EraseEvents. For each event, the command has to search for the
// other events that were made from the same webhook.
const MaxEventsPerErasure = 200

// EraseEvents removes the contents of events and of their copies, and ends their delivery. The copies of an event are the
// other events that were made from the same webhook. If the provider sends an erased event again, it still counts as a
// duplicate. The command needs Level6.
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

// apply erases the events and their copies, and counts both. The command does not list the copies, because replaying an
// event may create another copy between proposing the command and applying it. So apply searches for them.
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
