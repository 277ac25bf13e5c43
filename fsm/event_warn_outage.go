package fsm

import "encoding/binary"

// WarnOfOutage sends the warning destination.failing if it is due. The leader proposes it while a Retry-After pauses a destination,
// because otherwise only the next attempt would send the warning.
type WarnOfOutage struct {
	Tenant TenantID
	Event  EventID // of the destination's last attempt, which has failed
}

func (WarnOfOutage) commandType() CommandType { return TypeWarnOfOutage }

// RequiredLevel is the feature level that the command needs.
func (WarnOfOutage) RequiredLevel() uint32 { return Level8 }

func (c WarnOfOutage) appendPayload(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(c.Tenant))
	return appendEventID(b, c.Event)
}

func decodeWarnOfOutage(d *decoder) Command {
	return WarnOfOutage{Tenant: d.tenant(), Event: d.eventID()}
}

// apply treats the event's last attempt as if it had failed again. It changes neither the event nor the usage.
func (c WarnOfOutage) apply(m *Machine) Result {
	e := m.events.find(c.Tenant, c.Event)
	if e == nil {
		return Result{Outcome: NotFound}
	}
	if len(e.Kept) == 0 || e.Status == EventProcessed {
		return Result{Outcome: Conflict}
	}
	last := &e.Kept[len(e.Kept)-1]
	// An attempt that was in flight as the pause began may have succeeded, and so has removed the record of the outage.
	if s, id := m.outageOf(e); s != nil && !m.records.Has(m.dedupeKey(id), m.clockMs) {
		failingForMs := min(max(m.wallMs()-last.StartedAtMs, 0), OutageMs)
		outage := m.recordOf(statusRemembered, e, "", rewarnMs-failingForMs)
		outage.CreatedAtMs = last.StartedAtMs
		m.keepRecord(id, m.dedupeKey(id), outage)
	}
	m.warnOfOutage(e, last)
	return Result{Outcome: OK}
}
