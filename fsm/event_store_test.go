package fsm

import (
	"testing"

	"github.com/syllecta/syllecta/fsm/store"
)

func TestArrivalsOutlastTheirEvents(t *testing.T) {
	t.Parallel()
	s := newEventStore(store.NewRows(nil))
	first := &Event{Tenant: 1, Source: 1, ID: EventID{Seq: 1}, Status: EventQueued, ReceivedAtMs: 10}
	s.put(first, nil)
	again := *first
	again.Mismatch, again.KeptDuplicates, again.duplicateNonces = true, []int64{20}, []uint64{1}
	s.put(&again, first)
	s.put(&Event{Tenant: 1, Source: 1, ID: EventID{Seq: 2}, Status: EventQueued, ReceivedAtMs: 30, Synthetic: true}, nil)
	if got := s.arrivals[1]; got != (Arrivals{LastAtMs: 20, Mismatched: 1, events: 1}) {
		t.Errorf("got %+v", got)
	}
	s.remove(&again)
	if got := s.arrivals[1]; got != (Arrivals{LastAtMs: 20}) {
		t.Errorf("without events: %+v", got)
	}
	s.put(first, nil)
	s.pruneArrivals(1, true)
	if s.remove(first); len(s.arrivals) > 0 {
		t.Errorf("without the source: %+v", s.arrivals)
	}
}
