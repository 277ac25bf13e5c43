package fsm

// From Level6 on, an event that cannot be delivered on arrival keeps its payload: no destination takes it, or its tenant is suspended.
// Such an event is settled, so it never uses the quota of undelivered events.

// How long a payload is kept that no attempt needs, unless the plan's retention is shorter.
const (
	// AwaitingRetentionMs is the least time for an event that awaits a destination.
	AwaitingRetentionMs = 3 * dayMs
	// ReplayWindowMs is the time under PayloadReplayWindow.
	ReplayWindowMs = 7 * dayMs
)

// Awaiting reports whether an event was ignored on arrival, and keeps its payload for a first replay.
func (e *Event) Awaiting() bool {
	return e.keptOnArrival && e.Status == EventIgnored && e.Form == PayloadWhole && e.Replays == 0
}

// skip settles a new event that cannot be delivered. Below Level6 it removes the payload, unless the tenant is active and keeps all
// payloads.
func (m *Machine) skip(t *Tenant, e *Event) {
	switch {
	case e.Unmatched() && !m.keepsUnmatched(e):
		e.dropPayload()
		if !e.Synthetic {
			m.events.lastDropped[e.Source] = e.ReceivedAtMs
		}
	case m.directory.HasLevel(Level6):
		e.keptOnArrival = true
	case t.Suspended || t.PayloadPolicy != PayloadRawDebugWindow:
		e.dropPayload()
	}
	m.end(e, EventIgnored)
	m.notePast(e, pastSkipped)
}

// keepsUnmatched reports whether an event that no destination takes may keep its payload. From Level7 on, PayloadMetadataOnly keeps no
// payload that patterns or filters have rejected.
func (m *Machine) keepsUnmatched(e *Event) bool {
	d := m.directory
	return !d.HasLevel(Level7) || d.Tenant(e.Tenant).PayloadPolicy != PayloadMetadataOnly || m.lacksOnlyURL(d.SourceByID(e.Source), e)
}

// policyRetentionMs returns the longest time for which a tenant's payload policy keeps the payload of an ended event.
func policyRetentionMs(policy PayloadPolicy, e *Event) int64 {
	switch {
	case policy == PayloadReplayWindow && (e.Status == EventProcessed || e.Awaiting()):
		return ReplayWindowMs
	case policy != PayloadRawDebugWindow && e.Awaiting():
		return AwaitingRetentionMs
	default:
		return MaxRetentionMs
	}
}

// nextEvicted is nextEviction without the queues by age. It returns the oldest of the settled events that await a destination, or the
// oldest of the others, whichever are more. So a flood of either kind cannot evict all of the other.
func (m *Machine) nextEvicted(tenant TenantID) *Event {
	if m.events.tenants[tenant].mostlyAwaiting() {
		return m.events.first(queueOf(kindAwaiting, tenant))
	}
	return m.events.first(queueOf(kindSettled, tenant))
}

func (t eventTotals) mostlyAwaiting() bool { return 2*t.awaitingCount > t.settledCount }

// endAwaiting notes that a destination has got the webhook of an unmatched event. The payload stays for other destinations.
func (m *Machine) endAwaiting(tenant TenantID, id EventID) {
	m.changeEvents(tenant, []EventID{id}, func(e *Event) bool {
		awaited := e.Awaiting() && e.Unmatched()
		e.keptOnArrival, e.byAge = false, true
		return awaited
	})
}

// countAwaiting adds an event to the counts of those that await a destination, or with sign -1 takes it away.
func (s *eventStore) countAwaiting(e *Event, t *eventTotals, sign int) {
	if !e.Awaiting() {
		return
	}
	t.awaitingCount += sign
	if s.awaiting[e.Source] += int64(sign); s.awaiting[e.Source] == 0 {
		delete(s.awaiting, e.Source)
	}
}

// AwaitingEvents describes the events of a source that await a destination.
type AwaitingEvents struct {
	Count int64
	// Newest lacks its payload. It is nil if Count is 0.
	Newest *Event
	// LastTakenAtMs is the date of the newest event that a destination has taken; 0 if none is known.
	LastTakenAtMs int64
	// LastDroppedAtMs is the date of the newest unmatched event whose payload the policy did not keep; 0 if none is known.
	LastDroppedAtMs int64
}

// AwaitingEvents covers all destinations of a source. It takes a time that does not grow with the number of events. Several calls may
// run at once.
func (m *Machine) AwaitingEvents(id SourceID) (a AwaitingEvents) {
	source := m.directory.SourceByID(id)
	if source == nil {
		return a
	}
	a.LastDroppedAtMs = m.events.lastDropped[id]
	for _, s := range m.directory.Destinations(source) {
		a.Count += m.events.awaiting[s.ID]
		a.LastTakenAtMs = max(a.LastTakenAtMs, m.events.lastTaken[s.ID])
		if e := m.events.first(queueOf(kindLastAwaiting, s.ID)); e != nil && (a.Newest == nil || e.ID.Seq > a.Newest.ID.Seq) {
			a.Newest = e
		}
	}
	return a
}
