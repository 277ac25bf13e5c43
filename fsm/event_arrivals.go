package fsm

import "cmp"

// Arrivals summarizes the events that a source has received from its provider. It is derived from the stored events, and is
// not part of a portable snapshot. No command's outcome depends on it.
type Arrivals struct {
	// LastAtMs is when the provider last sent an event or a duplicate, as a wall-clock time in Unix milliseconds. Synthetic
	// (simulated) events do not count. Removing events does not lower the value, but loading a snapshot recomputes it from
	// the events that are left. It is 0 if no arrival is known.
	LastAtMs int64
	// Mismatched is the number of events that had a duplicate with a different payload.
	Mismatched int64
	// OldestPayloadAtMs is the wall-clock time of arrival of the oldest delivered or ignored event that still has its
	// complete payload. It is 0 if there is no such event, and always 0 below Level7.
	OldestPayloadAtMs int64
	// LastTakenAtMs is when the newest event for this one destination arrived. Unlike the other fields, it ignores the source's
	// other destinations.
	LastTakenAtMs int64

	events     int64 // the number of stored events, without synthetic ones
	sourceGone bool  // the source was deleted
}

// Arrivals returns the Arrivals of a source, over all its destinations. Its running time does not grow with the number of
// events. Several calls may run at once.
func (m *Machine) Arrivals(id SourceID) Arrivals {
	all := m.events.arrivals[id]
	all.LastTakenAtMs = m.events.lastTaken[id]
	source := m.directory.SourceByID(id)
	if source == nil {
		return all
	}

	ids := append([]SourceID{id}, source.removed...)
	for _, s := range m.directory.Destinations(source)[1:] {
		a := m.events.arrivals[s.ID]
		all.LastAtMs = max(all.LastAtMs, a.LastAtMs)
		all.Mismatched += a.Mismatched
		ids = append(ids, s.ID)
	}
	for _, id := range ids {
		if atMs, ok := m.events.firstAtMs(queueOf(kindReplayable, id)); ok {
			all.OldestPayloadAtMs = min(atMs, cmp.Or(all.OldestPayloadAtMs, atMs))
		}
	}
	return all
}

// countArrival adds an event to its source's Arrivals, or with sign -1 takes it away.
func (s *eventStore) countArrival(e *Event, sign int64) {
	if e.Synthetic {
		return
	}
	a := s.arrivals[e.Source]
	a.events += sign
	if e.Mismatch {
		a.Mismatched += sign
	}
	a.LastAtMs = max(a.LastAtMs, e.ReceivedAtMs)
	if n := len(e.KeptDuplicates); n > 0 {
		a.LastAtMs = max(a.LastAtMs, e.KeptDuplicates[n-1])
	}
	s.arrivals[e.Source] = a
	if !e.Unmatched() {
		s.lastTaken[e.Source] = max(s.lastTaken[e.Source], e.ReceivedAtMs)
	}
}

// pruneArrivals forgets a source once it is deleted and has no events left. The parameter `gone` is true if the source has
// just been deleted.
func (s *eventStore) pruneArrivals(id SourceID, gone bool) {
	switch a := s.arrivals[id]; {
	case a.events == 0 && (gone || a.sourceGone):
		delete(s.arrivals, id)
		delete(s.lastTaken, id)
		delete(s.lastDropped, id)
	case gone:
		a.sourceGone = true
		s.arrivals[id] = a
	}
}
