package fsm

import "encoding/binary"

// WarnOfOutage is the command that sends the warning "destination.failing" to a tenant, if that warning is due. Normally, a
// failed delivery attempt sends the warning. But no attempts are made while a destination is paused by its Retry-After
// header, so the leader proposes this command during such a pause.
type WarnOfOutage struct {
	Tenant TenantID
	Event  EventID // the event of the destination's last attempt, which has failed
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
	// An internal record tracks the outage, and any successful attempt removes that record. Another attempt may have been in
	// flight when the pause began, and may have succeeded since. The record is then missing although the destination is
	// still paused. In that case, create the record again, as if the outage had begun with this event's failed attempt.
	if s, id := m.outageOf(e); s != nil && !m.records.Has(m.dedupeKey(id), m.clockMs) {
		failingForMs := min(max(m.wallMs()-last.StartedAtMs, 0), OutageMs)
		outage := m.recordOf(statusRemembered, e, "", rewarnMs-failingForMs)
		outage.CreatedAtMs = last.StartedAtMs
		m.keepRecord(id, m.dedupeKey(id), outage)
	}
	m.warnOfOutage(e, last)
	return Result{Outcome: OK}
}
