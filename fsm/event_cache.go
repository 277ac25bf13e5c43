package fsm

import "cmp"

// From Level7 on, the payloads of settled events (those that were delivered or ignored) are treated as a cache. When a tenant
// reaches a limit of bytes, the state machine evicts in this order:
//
//   - events without a payload that are older than ReplayWindowMs,
//   - the oldest payloads,
//   - the other settled events.
//
// A replay can queue a copy of an event for another destination, and storing the copy may cause an eviction. For eviction,
// the copy counts as being as old as the original webhook. A replay that begins with the oldest webhook still needs only the
// payloads of webhooks that are newer than its copies. The oldest payloads are evicted first, so such a replay never evicts
// a payload that it still needs.
//
// event_history.go describes the order from Level8 on.

// newerThan orders events by the arrival of their webhooks.
func (e *Event) newerThan(other *Event) bool {
	return cmp.Or(cmp.Compare(e.ReceivedAtMs, other.ReceivedAtMs), cmp.Compare(e.ID.Seq, other.ID.Seq)) > 0
}

// oldestIn looks at the first event in each of a tenant's queues of the given kinds, and returns the oldest of these events.
// It returns nil if all these queues are empty.
func (s *eventStore) oldestIn(tenant TenantID, kinds ...byte) (oldest *Event) {
	for _, kind := range kinds {
		if e := s.first(queueOf(kind, tenant)); e != nil && (oldest == nil || oldest.newerThan(e)) {
			oldest = e
		}
	}
	return oldest
}

// nextEviction returns the settled event to evict next. The tenant must have at least one settled event. If `whole` is true,
// the entire event must be removed, and otherwise only its payload. The parameter `more` counts the events that are about to
// be stored.
func (m *Machine) nextEviction(tenant TenantID, more eventTotals) (e *Event, whole bool) {
	if m.directory.HasLevel(Level8) {
		return m.nextOfHistory(tenant, more, false)
	}
	s := m.events
	t := m.events.tenants[tenant]
	if !m.directory.HasLevel(Level7) || t.mostlyAwaiting() {
		return m.nextEvictionBySeq(tenant), true
	}

	// This is the order of Level7.
	tooMany := m.hasTooManyEvents(tenant, more)
	bareSinceMs, hasBare := s.firstAtMs(queueOf(kindBare, tenant))
	outlivedPayloads := hasBare && m.wallMs()-bareSinceMs >= ReplayWindowMs
	if !tooMany && !outlivedPayloads {
		e = s.oldestIn(tenant, kindSettled, kindCached)
	}
	if e == nil {
		e = s.oldestIn(tenant, kindSettled, kindCached, kindBare)
	}
	return e, tooMany || e.Form == PayloadNone
}

// hasTooManyEvents reports whether a tenant would exceed its limit on the number of events if the events that `more` counts
// were added.
func (m *Machine) hasTooManyEvents(tenant TenantID, more eventTotals) bool {
	t := m.events.tenants[tenant]
	limits := m.directory.EventLimits(m.directory.Tenant(tenant))
	return limits.exceededBy(eventTotals{count: t.count + more.count, settledCount: t.settledCount + more.settledCount})
}

// evict removes a settled event, or only its payload.
func (m *Machine) evict(e *Event, whole bool) {
	if whole {
		m.removeEvent(e)
	} else {
		m.removePayload(e)
	}
}

// evictUntil evicts in the order of nextEviction until the function `enough` returns true, or no settled event is left. It
// returns the number of evictions, which is at most maxEvictedPerEvent.
func (m *Machine) evictUntil(tenant TenantID, more eventTotals, enough func() bool) (steps int) {
	for ; steps < maxEvictedPerEvent && m.events.tenants[tenant].settledCount > 0 && !enough(); steps++ {
		m.evict(m.nextEviction(tenant, more))
	}
	return steps
}

// removePayload removes the payload of an event that is no longer queued for delivery.
func (m *Machine) removePayload(old *Event) {
	e := *old
	e.dropPayload()
	m.scheduleSweep(&e)
	m.events.put(&e, old)
}

// needsSorting reports whether a tenant has events that were settled before the cluster reached Level7, and that are not yet
// in the queues that are ordered by arrival time.
func (m *Machine) needsSorting(t *Tenant) bool {
	if m.events.tenants[t.ID].settledCount <= 0 || !m.directory.HasLevel(Level7) {
		return false
	}
	return m.events.queues.first(queueOf(kindSettled, t.ID)) != nil
}

// sortOldest takes the oldest event that was settled before the cluster reached Level7, and moves it into the queues that
// are ordered by arrival time. Call it only if needsSorting is true.
func (m *Machine) sortOldest(t *Tenant) {
	old := m.events.first(queueOf(kindSettled, t.ID))
	e := *old
	e.byAge = true
	m.events.put(&e, old)
}
