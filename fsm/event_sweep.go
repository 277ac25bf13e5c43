package fsm

// maxSweptPerEntry limits what one entry removes after its retention: events and payloads together, and as many
// previous signing secrets.
const maxSweptPerEntry = 64

// maxEvictedPerEvent limits how many events a new event removes to make room. It is enough for the largest event to
// replace the smallest ones.
const maxEvictedPerEvent = 2 * MaxEventPayloadBytes / eventFixedBytes

// retentionMs is how long an ended event stays unchanged: until its payload is removed or, without one, until it is
// removed itself.
func (d *Directory) retentionMs(e *Event) int64 {
	plan := d.PlanOf(d.Tenant(e.Tenant))
	keep := plan.EventRetentionMs
	if keep == 0 {
		keep = DefaultEventRetentionMs
	}
	if e.Form == PayloadNone {
		return keep
	}
	payload := plan.PayloadRetentionMs
	if payload == 0 {
		payload = DefaultPayloadRetentionMs
	}
	return min(keep, payload, policyRetentionMs(d.Tenant(e.Tenant).PayloadPolicy, e))
}

// afterWarningMs is how long the payload of an undelivered event is kept after the warning.
func (d *Directory) afterWarningMs(e *Event) int64 {
	return max(1, d.retentionMs(e)*(100-WarnPercent)/100)
}

// PayloadEndsAtMs returns when the payload of an event is removed, on the cluster clock. It returns 0 for a queued event, and if no
// payload is stored.
func (d *Directory) PayloadEndsAtMs(e *Event) int64 {
	switch {
	case e.Status == EventQueued || e.Form == PayloadNone:
		return 0
	case e.undelivered() && !e.Expiring:
		return e.SweepAtMs + d.afterWarningMs(e)
	default:
		return e.SweepAtMs
	}
}

// scheduleSweep sets when an ended event next changes.
func (m *Machine) scheduleSweep(e *Event) {
	keep := m.directory.retentionMs(e)
	if e.undelivered() {
		keep = keep * WarnPercent / 100
	}
	e.SweepAtMs, e.byAge = e.EndedAtMs+keep, m.directory.HasLevel(Level7)
}

// sweepEvents removes payloads and events after their retention, earliest first. If an event was never delivered, it
// first warns the tenant, who then has the last fifth of the retention to replay it.
func (m *Machine) sweepEvents(limit int) {
	for ; limit > 0; limit-- {
		if atMs, ok := m.events.firstAtMs(sweepQueue); !ok || atMs > m.clockMs {
			return
		}
		e := m.events.first(sweepQueue)
		next := *e
		switch {
		case m.directory.IsDeleted(e.Tenant): // a warning would be a new event
			m.events.remove(e)
		case e.undelivered() && !e.Expiring:
			next.Expiring, next.SweepAtMs = true, m.clockMs+m.directory.afterWarningMs(e)
			m.events.put(&next, e)
			m.warnOfExpiry(&next)
		case e.Form == PayloadNone:
			m.removeEvent(e)
		default:
			m.removePayload(e)
		}
	}
}

// makeRoomAtLevel1 is makeRoom below Level5.
func (m *Machine) makeRoomAtLevel1(e *Event) bool {
	t := m.events.tenants[e.Tenant]
	count, bytes := t.count+1-MaxEventsPerTenant, t.bytes+e.size()-MaxEventBytesPerTenant
	var dropped []*Event
	for old := range m.expendable(e) {
		if count <= 0 && bytes <= 0 || len(dropped) == maxEvictedPerEvent {
			break
		}
		dropped = append(dropped, old)
		count--
		bytes -= old.size()
	}
	enough := count <= 0 && bytes <= 0
	if !enough && len(dropped) < maxEvictedPerEvent {
		return false
	}
	for _, old := range dropped {
		m.removeEvent(old)
	}
	return enough
}

// expendable yields the events that a new one may replace, in that order: first ended events, then queued events of
// disabled sources. A new event of a disabled source replaces only ended ones; if it is refused, its provider sends it
// again.
func (m *Machine) expendable(e *Event) func(yield func(*Event) bool) {
	return func(yield func(*Event) bool) {
		more := m.events.each(queueOf(kindSettled, e.Tenant), yield) && m.events.each(queueOf(kindUnsettled, e.Tenant), yield)
		if own := m.directory.SourceByID(e.Source); own == nil || own.Disabled {
			return
		}
		for _, s := range m.directory.Sources(e.Tenant) {
			if more && s.Disabled {
				more = m.events.each(queueOf(kindDue, s.ID), yield)
			}
		}
	}
}
