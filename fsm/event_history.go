package fsm

// From Level8 on, a tenant's delivered, ignored and unmatched events are one history, whose oldest part goes first at a limit. The
// oldest payloads go before their events, for as long as the history consists mostly of payloads.

// nextOfHistory is nextEviction from Level8 on. With spareAwaiting it returns nil if all settled events await a destination.
func (m *Machine) nextOfHistory(tenant TenantID, more eventTotals, spareAwaiting bool) (e *Event, whole bool) {
	withPayload := []byte{kindSettled, kindCached, kindAwaiting}
	if spareAwaiting {
		withPayload = []byte{kindSettled, kindCached}
	}
	if !m.evictsWholeEvents(tenant, more) {
		if e := m.events.oldestIn(tenant, withPayload...); e != nil {
			return e, e.Form == PayloadNone
		}
	}
	return m.events.oldestIn(tenant, append(withPayload, kindBare)...), true
}

// evictsWholeEvents reports whether the oldest event of a tenant's history goes next, rather than the oldest payload.
func (m *Machine) evictsWholeEvents(tenant TenantID, more eventTotals) bool {
	t := m.events.tenants[tenant]
	limits := m.directory.EventLimits(m.directory.Tenant(tenant))
	tooMany := limits.exceededBy(eventTotals{count: t.count + more.count, settledCount: t.settledCount + more.settledCount})
	mostlyMetadata := 2*int64(t.settledCount)*eventFixedBytes > t.settledBytes
	bareSinceMs, hasBare := m.events.firstAtMs(queueOf(kindBare, tenant))
	outlivedPayloads := hasBare && m.wallMs()-bareSinceMs >= ReplayWindowMs
	return tooMany || mostlyMetadata || outlivedPayloads
}

// HistorySinceMs returns the date of a tenant's oldest delivered, ignored or unmatched event, or 0. Several calls may run at once.
func (m *Machine) HistorySinceMs(tenant TenantID) int64 {
	if e := m.events.oldestIn(tenant, kindSettled, kindCached, kindAwaiting, kindBare); e != nil {
		return e.ReceivedAtMs
	}
	return 0
}
