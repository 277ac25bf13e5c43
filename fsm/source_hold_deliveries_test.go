package fsm

import "testing"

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
		t.Errorf("%d events are due while deliveries are held", len(due))
	}
	if _, any := j.m.NextEventDueMs(); any || eventBySeq(j.m, 2).StatusIn(j.m.Directory()) != EventHeld {
		t.Error("an event is not shown as held")
	}
	version := j.m.EventVersion()
	j.apply(noon2026, Audited{goldenBy, HoldDeliveries{}})
	if due := j.m.DueEvents(noon2026, all); len(due) != j.m.Events(EventQueued) || len(due) == 0 || j.m.EventVersion() == version {
		t.Errorf("%d of %d queued events are due after the release", len(due), j.m.Events(EventQueued))
	}
	entries, _ := j.m.AuditLog(0, 1_000)
	last := entries[len(entries)-1]
	if last.By != goldenBy || len(last.Changes) != 1 || last.Changes[0] != (AuditChange{"deliveriesHeld", "true", "false"}) {
		t.Errorf("the last entry of the audit log is %+v", last)
	}
}
