package fsm

import "cmp"

// From Level7 on, the payloads of settled events are a cache. A tenant at a limit of bytes loses, in this order: the events without a
// payload that are older than ReplayWindowMs, the oldest payloads, and the other events. A copy is as old as its webhook, so a replay
// that begins with the oldest webhook never evicts a payload that it still needs. event_history.go has the order from Level8 on.

// newerThan orders events by the arrival of their webhooks.
func (e *Event) newerThan(other *Event) bool {
	return cmp.Or(cmp.Compare(e.ReceivedAtMs, other.ReceivedAtMs), cmp.Compare(e.ID.Seq, other.ID.Seq)) > 0
}

// oldestIn returns the oldest event at the front of a tenant's queues, or nil.
func (s *eventStore) oldestIn(tenant TenantID, kinds ...byte) (oldest *Event) {
	for _, kind := range kinds {
		if e := s.first(queueOf(kind, tenant)); e != nil && (oldest == nil || oldest.newerThan(e)) {
			oldest = e
		}
	}
	return oldest
}

// nextEviction returns the settled event that a tenant, which has one, gives up next, and whether more than its payload must go.
// more counts the events that are about to be stored.
func (m *Machine) nextEviction(tenant TenantID, more eventTotals) (e *Event, whole bool) {
	if m.directory.HasLevel(Level8) {
		return m.nextOfHistory(tenant, more, false)
	}
	s, t := m.events, m.events.tenants[tenant]
	if !m.directory.HasLevel(Level7) || t.mostlyAwaiting() {
		return m.nextEvicted(tenant), true
	}
	tooMany := m.directory.EventLimits(m.directory.Tenant(tenant)).exceededBy(
		eventTotals{count: t.count + more.count, settledCount: t.settledCount + more.settledCount})
	if atMs, ok := s.firstAtMs(queueOf(kindBare, tenant)); !tooMany && (!ok || m.wallMs()-atMs < ReplayWindowMs) {
		e = s.oldestIn(tenant, kindSettled, kindCached)
	}
	if e == nil {
		e = s.oldestIn(tenant, kindSettled, kindCached, kindBare)
	}
	return e, tooMany || e.Form == PayloadNone
}

// evict removes a settled event, or only its payload.
func (m *Machine) evict(e *Event, whole bool) {
	if whole {
		m.removeEvent(e)
	} else {
		m.removePayload(e)
	}
}

// evictUntil evicts what nextEviction names until enough returns true. It returns the number of steps, at most maxEvictedPerEvent.
func (m *Machine) evictUntil(tenant TenantID, more eventTotals, enough func() bool) (steps int) {
	for ; steps < maxEvictedPerEvent && m.events.tenants[tenant].settledCount > 0 && !enough(); steps++ {
		m.evict(m.nextEviction(tenant, more))
	}
	return steps
}

// removePayload removes the payload of an ended event.
func (m *Machine) removePayload(old *Event) {
	e := *old
	e.dropPayload()
	m.scheduleSweep(&e)
	m.events.put(&e, old)
}

// needsSorting reports whether a tenant has events that were settled below Level7, and are not yet in the queues by age.
func (m *Machine) needsSorting(t *Tenant) bool {
	return m.events.tenants[t.ID].settledCount > 0 && m.directory.HasLevel(Level7) && m.events.queues.first(queueOf(kindSettled, t.ID)) != nil
}

// sortOldest moves the first of those events into the queues by age.
func (m *Machine) sortOldest(t *Tenant) {
	old := m.events.first(queueOf(kindSettled, t.ID))
	e := *old
	e.byAge = true
	m.events.put(&e, old)
}
