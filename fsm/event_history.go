package fsm

// From feature level 8 on, a tenant's delivered, ignored and unmatched events together form its history. When the tenant
// reaches a limit, the state machine evicts from the oldest end of the history. As long as payloads make up most of the
// history's bytes, it evicts only the oldest payloads, and keeps the events themselves.

// nextOfHistory returns the event to evict next; it implements nextEviction from Level8 on. If `whole` is true, the event
// itself must go, and otherwise only its payload.
//
// An event that was ignored on arrival may keep its payload so that it can be replayed later (see [Event.Awaiting]). If
// keepAwaiting is true, nextOfHistory skips such events, and returns nil if there are no other events.
func (m *Machine) nextOfHistory(tenant TenantID, more eventTotals, keepAwaiting bool) (e *Event, whole bool) {
	withPayload := []byte{kindSettled, kindCached, kindAwaiting}
	if keepAwaiting {
		withPayload = []byte{kindSettled, kindCached}
	}
	if !m.evictsWholeEvents(tenant, more) {
		if e := m.events.oldestIn(tenant, withPayload...); e != nil {
			return e, e.Form == PayloadNone
		}
	}
	return m.events.oldestIn(tenant, append(withPayload, kindBare)...), true
}

// evictsWholeEvents reports whether the next eviction removes the oldest event of a tenant's history, rather than only the
// oldest payload.
func (m *Machine) evictsWholeEvents(tenant TenantID, more eventTotals) bool {
	t := m.events.tenants[tenant]
	tooMany := m.hasTooManyEvents(tenant, more)
	mostlyMetadata := 2*int64(t.settledCount)*eventFixedBytes > t.settledBytes
	bareSinceMs, hasBare := m.events.firstAtMs(queueOf(kindBare, tenant))
	outlivedPayloads := hasBare && m.wallMs()-bareSinceMs >= ReplayWindowMs
	return tooMany || mostlyMetadata || outlivedPayloads
}

// HistorySinceMs returns when a tenant's oldest delivered, ignored or unmatched event was received, as a wall-clock time in
// Unix milliseconds. It returns 0 if there is no such event. Several calls may run at once.
func (m *Machine) HistorySinceMs(tenant TenantID) int64 {
	if e := m.events.oldestIn(tenant, kindSettled, kindCached, kindAwaiting, kindBare); e != nil {
		return e.ReceivedAtMs
	}
	return 0
}
