package fsm

// maxSweptPerEntry limits the cleanup that happens while one log entry is applied: at most that many events and payloads are
// removed because their retention has ended. The same limit applies separately to the removal of previous signing secrets.
const maxSweptPerEntry = 64

// maxEvictedPerEvent limits how many events a new event evicts. It is high enough that an event of the largest size fits
// even if all evicted events have the smallest size.
const maxEvictedPerEvent = 2 * MaxEventPayloadBytes / eventFixedBytes

// retentionMs returns how long an event stays unchanged, counted from the time at which it stopped being queued. After that
// period its payload is removed. If it has no payload, the event itself is removed.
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

// afterWarningMs is how long the payload of an undelivered event is still kept after the tenant was warned of its removal.
func (d *Directory) afterWarningMs(e *Event) int64 {
	return max(1, d.retentionMs(e)*(100-WarnPercent)/100)
}

// PayloadEndsAtMs returns when the payload of an event is removed, on the cluster clock. It returns 0 for a queued event,
// and if no payload is stored.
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

// scheduleSweep sets the time at which sweepEvents next handles an event that is not queued any more.
func (m *Machine) scheduleSweep(e *Event) {
	keep := m.directory.retentionMs(e)
	if e.undelivered() {
		keep = keep * WarnPercent / 100
	}
	e.SweepAtMs = e.EndedAtMs + keep
	e.byAge = m.directory.HasLevel(Level7)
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
		case m.directory.IsDeleted(e.Tenant): // Send no warning, which would be a new event of the deleted tenant.
			m.events.remove(e)
		case e.undelivered() && !e.Expiring:
			next.Expiring = true
			next.SweepAtMs = m.clockMs + m.directory.afterWarningMs(e)
			m.events.put(&next, e)
			if !e.Temporary() {
				m.warnOfExpiry(&next)
			}
		case e.Form == PayloadNone:
			m.removeEvent(e)
		default:
			m.removePayload(e)
		}
	}
}

// evictToFitAtLevel1 implements evictToFit below Level5.
func (m *Machine) evictToFitAtLevel1(e *Event) bool {
	t := m.events.tenants[e.Tenant]
	excessCount := t.count + 1 - MaxEventsPerTenant
	excessBytes := t.bytes + e.size() - MaxEventBytesPerTenant
	fits := func() bool { return excessCount <= 0 && excessBytes <= 0 }

	var dropped []*Event
	for old := range m.expendable(e) {
		if fits() || len(dropped) == maxEvictedPerEvent {
			break
		}
		dropped = append(dropped, old)
		excessCount--
		excessBytes -= old.size()
	}

	// The search may have stopped at maxEvictedPerEvent before it has freed enough space. In that case the events that it
	// found are still evicted, although the new event is refused.
	enough := fits()
	if !enough && len(dropped) < maxEvictedPerEvent {
		return false
	}
	for _, old := range dropped {
		m.removeEvent(old)
	}
	return enough
}

// expendable yields the events that the new event e may evict, in this order: first the events that are not queued any more,
// then the queued events of disabled sources. If the source of e is disabled too, e may evict no queued events. e may then
// be refused, but it is not lost, because its provider sends it again.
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
