package fsm

import "encoding/binary"

// DeliveryResult says what one attempt to deliver an event leads to. Values are part of the log format.
type DeliveryResult uint8

// The results of an attempt.
const (
	DeliverySucceeded DeliveryResult = iota + 1
	// DeliveryRetry schedules another attempt at NextAtMs.
	DeliveryRetry
	// DeliveryFailed gives up: the event becomes a dead letter.
	DeliveryFailed
	// DeliveryDisable disables the source, because its destination asked for it. The event waits.
	DeliveryDisable

	deliveryResultEnd
)

// ReportAttempt records an attempt to deliver an event. Number counts all attempts of the event, from 1. The report
// changes nothing if that attempt was reported before, if the event is no longer queued, or if it was replayed since
// the attempt began.
type ReportAttempt struct {
	Tenant  TenantID
	Event   EventID
	Number  uint32
	Attempt Attempt
	Result  DeliveryResult
	// NextAtMs is when the next attempt is due; for DeliveryRetry.
	NextAtMs int64
	// SetPayload replaces the payload of a delivered event, as the tenant's payload policy demands.
	SetPayload bool
	Form       PayloadForm
	Payload    []byte
	// Excused blames the destination for a DeliveryRetry: the event keeps its place in the queue and in its schedule.
	Excused bool
}

// RequiredLevel is Level7 for an excused attempt.
func (c ReportAttempt) RequiredLevel() uint32 {
	if c.Excused {
		return Level7
	}
	return 1
}

func (ReportAttempt) commandType() CommandType { return TypeReportAttempt }

func (c ReportAttempt) appendPayload(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(c.Tenant))
	b = appendEventID(b, c.Event)
	b = binary.AppendUvarint(b, uint64(c.Number))
	b = appendAttempt(b, &c.Attempt)
	b = append(b, byte(c.Result))
	b = binary.AppendVarint(b, c.NextAtMs)
	b = appendBool(b, c.SetPayload)
	b = append(b, byte(c.Form))
	return appendString(b, c.Payload)
}

func decodeReportAttempt(d *decoder) Command {
	return ReportAttempt{
		Tenant:     d.tenant(),
		Event:      d.eventID(),
		Number:     uint32(min(d.uvarint("attempt"), 1<<32-1)),
		Attempt:    d.attempt(),
		Result:     DeliveryResult(d.small(byte(DeliverySucceeded), byte(deliveryResultEnd), "result")),
		NextAtMs:   d.integer(0, maxInstantMs, "next attempt"),
		SetPayload: d.bool("set payload"),
		Form:       PayloadForm(d.small(0, byte(payloadFormsEnd), "form")),
		Payload:    d.kept(0, MaxEventPayloadBytes, "payload"),
		Excused:    d.version >= Level7, // only an excused attempt has that version
	}
}

// goneReason is why a source is disabled when its destination responds with 410.
const goneReason = "the destination answered 410 Gone"

// apply records an attempt. Its number ensures that no report counts twice, and that a former leader's late report
// changes nothing. Its nonce ensures that an attempt from before a replay does not count as one of the replay's.
func (c ReportAttempt) apply(m *Machine) Result {
	old := m.events.get(c.Tenant, c.Event)
	switch {
	case old == nil:
		return Result{Outcome: NotFound}
	case old.Status != EventQueued || c.Number != old.Attempts+1 || c.Attempt.Replay != old.Replay:
		return Result{Outcome: Conflict, Event: old}
	}
	keep := MaxKeptAttempts
	if c.Result != DeliverySucceeded && m.beyondShare(old, c.Attempt.size()) {
		// Attempts would let the events of a failing source grow into the room of the others.
		keep, c.Attempt.Answer = max(1, len(old.Kept)), ""
	}
	if c.Attempt.Answer != "" && !m.hasRoomForAnswers(c.Tenant) {
		c.Attempt.Answer = ""
	}
	e := *old
	e.Attempts++
	e.ScheduleAttempts++
	e.Kept = appendNewest(old.Kept, c.Attempt, keep)
	warning := ""
	switch c.Result {
	case DeliverySucceeded:
		if c.SetPayload {
			e.Payload, e.Form = c.Payload, c.Form
		}
		m.end(&e, EventProcessed)
	case DeliveryFailed:
		m.end(&e, EventFailed)
		warning = "events.delivery_failed"
	case DeliveryRetry:
		if e.NextAtMs = max(c.NextAtMs, m.clockMs); c.Excused {
			e.NextAtMs, e.ScheduleAttempts = old.NextAtMs, old.ScheduleAttempts
		}
	case DeliveryDisable:
		e.NextAtMs = m.clockMs
		if m.disableSource(e.Source, goneReason) {
			warning = "destination.disabled"
		}
	}
	if e.Form == PayloadNone {
		e.dropPayload()
	}
	m.events.put(&e, old)
	if c.Result == DeliverySucceeded {
		m.count(c.Tenant, MeterDeliveries, 1)
	} else {
		m.count(c.Tenant, MeterDeliveryFailures, 1)
	}
	if warning != "" {
		m.warnOfFailure(&e, warning, &c.Attempt)
	}
	m.warnOfOutage(&e, &c.Attempt)
	return Result{Outcome: AttemptNoted, Event: &e}
}

// maxAnswerExcessBytes is by how much answers may exceed a tenant's EventLimits. A busy tenant is always at that bound, and
// its next event makes room again.
const maxAnswerExcessBytes = MaxEventPayloadBytes / 2

// hasRoomForAnswers bounds what answers add to accepted events: twenty of them are many times as large as a small event.
func (m *Machine) hasRoomForAnswers(id TenantID) bool {
	t, kept := m.directory.Tenant(id), m.events.tenants[id]
	limits, bytes := m.directory.EventLimits(t), kept.bytes
	if limits.settledApart {
		bytes -= kept.settledBytes
	}
	_, full := m.full(t)
	return !full && bytes < limits.Bytes+maxAnswerExcessBytes
}

// disableSource disables a source, and reports whether it was enabled. The audit log names the cluster as the actor.
func (m *Machine) disableSource(id SourceID, reason string) bool {
	old := m.directory.SourceByID(id)
	if old == nil || old.Disabled {
		return false
	}
	s := *old
	s.Disabled, s.DisabledReason = true, reason
	m.control(PutSource{Source: s, IfRevision: old.Revision})
	return true
}
