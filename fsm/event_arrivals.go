package fsm

import "cmp"

// Arrivals is what the stored events of a source tell about its provider. It is derived from them, is in no snapshot, and
// decides no result.
type Arrivals struct {
	// LastAtMs is when the provider last sent an event or a duplicate, as a date. Synthetic events do not count. It stays when the
	// events are removed, until a snapshot is loaded. It is 0 if none is known.
	LastAtMs int64
	// Mismatched is the number of events of which a duplicate had another payload.
	Mismatched int64
	// OldestPayloadAtMs is the date of the oldest delivered or ignored event with a complete payload. It is 0 for none, and below Level7.
	OldestPayloadAtMs int64

	events     int64
	sourceGone bool
}

// Arrivals covers all destinations of a source. It takes a time that does not grow with the number of events. Several calls may run
// at once.
func (m *Machine) Arrivals(id SourceID) Arrivals {
	all := m.events.arrivals[id]
	if source := m.directory.SourceByID(id); source != nil {
		ids := append([]SourceID{id}, source.removed...)
		for _, s := range m.directory.Destinations(source)[1:] {
			a := m.events.arrivals[s.ID]
			all.LastAtMs, all.Mismatched = max(all.LastAtMs, a.LastAtMs), all.Mismatched+a.Mismatched
			ids = append(ids, s.ID)
		}
		for _, id := range ids {
			if atMs, ok := m.events.firstAtMs(queueOf(kindReplayable, id)); ok {
				all.OldestPayloadAtMs = min(atMs, cmp.Or(all.OldestPayloadAtMs, atMs))
			}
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

// pruneArrivals forgets a source once it is deleted and has no events left. gone says that it has just been deleted.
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
