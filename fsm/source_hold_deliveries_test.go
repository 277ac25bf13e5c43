package fsm

import (
	"slices"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

// TestHeldDeliveries: while deliveries are held, no event is due, whatever commands change. A snapshot keeps the hold.
func TestHeldDeliveries(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{})
	j.apply(noon2026, anEvent("before"))
	e := eventBySeq(j.m, 1)
	hold := j.apply(noon2026, Audited{goldenBy, HoldDeliveries{Held: true}})
	wantResult(t, "hold", hold, Result{Outcome: OK, Count: 1})
	j.m = mustRestore(t, written(t, j.m.Snapshot()))
	j.apply(noon2026, anEvent("meanwhile"))
	j.apply(noon2026, IgnoreEvents{Tenant: 1, Events: []EventID{e.ID}})
	j.apply(noon2026, ReplayEvents{Tenant: 1, Events: []EventID{e.ID}, Nonce: "n"})
	all := func(SourceID) int { return 10 }
	if due := j.m.DueEvents(noon2026+dayMs, all); len(due) > 0 {
		t.Errorf("%d events are due while deliveries are held, want none", len(due))
	}
	if dueMs, ok := j.m.NextEventDueMs(); ok {
		t.Errorf("the next event is due at %d while deliveries are held, want none", dueMs)
	}
	assert.Equal(t, "status while deliveries are held", eventBySeq(j.m, 2).StatusIn(j.m.Directory()), EventHeld)
	version := j.m.EventVersion()
	j.apply(noon2026, Audited{goldenBy, HoldDeliveries{}})
	due := j.m.DueEvents(noon2026, all)
	assert.Equal(t, "due events after the release", len(due), j.m.Events(EventQueued))
	if len(due) == 0 {
		t.Error("no event is due after the release, want some")
	}
	if j.m.EventVersion() == version {
		t.Errorf("EventVersion is still %v after the release, want another", version)
	}
	entries, _ := j.m.AuditLog(0, 1_000)
	last := entries[len(entries)-1]
	assert.Equal(t, "actor of the last audit entry", last.By, goldenBy)
	if want := []AuditChange{{"deliveriesHeld", "true", "false"}}; !slices.Equal(last.Changes, want) {
		t.Errorf("changes in the last audit entry = %+v, want %+v", last.Changes, want)
	}
}
