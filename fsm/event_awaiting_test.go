package fsm

import (
	"fmt"
	"testing"
)

// keepingJournal has a tenant with one source, a plan and a payload policy, at Level6.
func keepingJournal(tb testing.TB, plan Plan, policy PayloadPolicy) *journal {
	j := sharedJournal(tb, plan, 1)
	j.apply(0, toLevel6)
	j.apply(0, UpdateTenant{Tenant: 1, SetPayloadPolicy: true, PayloadPolicy: policy})
	return j
}

func (j *journal) setPatterns(patterns ...string) {
	j.apply(0, j.edit(1, func(s *Source) { s.EventTypes = patterns }))
}

func (j *journal) setSuspended(suspended bool) {
	j.apply(0, UpdateTenant{Tenant: 1, SetSuspended: true, Suspended: suspended})
}

func TestHowLongAPayloadIsKept(t *testing.T) {
	t.Parallel()
	ends := map[string]func(*journal) *Event{
		"unmatched": func(j *journal) *Event { j.setPatterns("invoices.*"); return j.send(1, 9).Event },
		"no URL":    func(j *journal) *Event { j.setDestination(""); return j.send(1, 9).Event },
		"suspended": func(j *journal) *Event { j.setSuspended(true); return j.send(1, 9).Event },
		"delivered": func(j *journal) *Event { return j.attempt(j.send(1, 9).Event, DeliverySucceeded) },
		"ignored": func(j *journal) *Event {
			e := j.send(1, 9).Event
			j.apply(0, IgnoreEvents{Tenant: 1, Events: []EventID{e.ID}})
			return e
		},
	}
	for _, c := range []struct {
		end            string
		policy         PayloadPolicy
		planDays, days int64
	}{
		{"unmatched", PayloadMetadataOnly, 0, 3}, {"no URL", PayloadMetadataOnly, 0, 3}, {"suspended", PayloadMetadataOnly, 0, 3},
		{"unmatched", PayloadRedacted, 60, 3}, {"unmatched", PayloadReplayWindow, 0, 7}, {"unmatched", PayloadRawDebugWindow, 0, 30},
		{"unmatched", PayloadMetadataOnly, 1, 1}, {"delivered", PayloadReplayWindow, 0, 7}, {"delivered", PayloadReplayWindow, 2, 2},
		{"delivered", PayloadReplayWindow, 60, 7}, {"delivered", PayloadRawDebugWindow, 60, 60}, {"ignored", PayloadReplayWindow, 0, 30},
	} {
		j := keepingJournal(t, Plan{PayloadRetentionMs: c.planDays * dayMs}, c.policy)
		id := ends[c.end](j).ID
		j.advance(j.m.ClockMs() + c.days*dayMs - 1)
		if j.m.EventPayload(1, id) == nil {
			t.Errorf("%+v: the payload is gone early", c)
		}
		j.advance(j.m.ClockMs() + 1)
		if j.m.Event(1, id).Form != PayloadNone || j.m.AwaitingEvents(1).Count != 0 {
			t.Errorf("%+v: the payload stays", c)
		}
	}
}

func TestAwaitingEventIsReplayedOnceADestinationTakesIt(t *testing.T) {
	t.Parallel()
	for name, fix := range map[string]func(*journal){
		"the source gets a URL":  func(j *journal) { j.setDestination("https://example.com") },
		"a destination is added": func(j *journal) { j.apply(0, aDestination("billing")) },
	} {
		j := keepingJournal(t, Plan{}, PayloadMetadataOnly)
		j.setDestination("")
		j.send(1, 9)
		e := j.send(1, 9).Event
		replay := ReplayEvents{Tenant: 1, Events: []EventID{e.ID}, Nonce: "rpl"}
		if r, a := j.apply(0, replay), j.m.AwaitingEvents(1); r.Count != 0 || a.Count != 2 || a.Newest.ID != e.ID || a.LastTakenAtMs != 0 {
			t.Errorf("before %s: %d replayed, %+v", name, r.Count, a)
		}
		fix(j)
		j.apply(0, replay)
		due := j.m.DueEvents(j.m.ClockMs(), upTo(9))
		if len(due) != 1 || j.m.directory.SourceByID(due[0].Source).CallbackURL == "" || j.m.AwaitingEvents(1).Count != 1 {
			t.Errorf("after %s: %+v are due", name, due)
		}
	}
}

func TestResendBringsBackAnUnmatchedPayload(t *testing.T) {
	t.Parallel()
	j := keepingJournal(t, Plan{}, PayloadMetadataOnly)
	j.setPatterns("none")
	j.apply(0, anEvent("e"))
	if r := j.apply(0, repetition("e")); r.Outcome != EventDuplicate {
		t.Errorf("with the payload: %v", r.Outcome)
	}
	j.advance(j.m.ClockMs() + AwaitingRetentionMs)
	if r := j.apply(0, typed("e", "payment.succeeded", 9)); r.Outcome != EventAccepted || !r.Event.Awaiting() {
		t.Errorf("without the payload: %v", r.Outcome)
	}
}

func TestMetadataOnlyKeepsNoRejectedPayload(t *testing.T) {
	t.Parallel()
	j := keepingJournal(t, Plan{}, PayloadMetadataOnly)
	j.apply(0, toLevel7)
	j.setPatterns("none")
	if e := j.apply(0, anEvent("e")).Event; !e.Unmatched() || j.m.EventPayload(1, e.ID) != nil {
		t.Errorf("got %+v", e)
	}
	if r := j.apply(0, repetition("e")); r.Outcome != EventDuplicate {
		t.Errorf("a resend that is rejected again: %v", r.Outcome)
	}
	j.setPatterns()
	if r := j.apply(0, typed("e", "payment.succeeded", 9)); r.Outcome != EventAccepted || r.Event.Status != EventQueued {
		t.Errorf("a resend that matches: %v", r.Outcome)
	}
	if j.setDestination(""); !j.send(1, 9).Event.Awaiting() {
		t.Error("an event that lacks only a URL has lost its payload")
	}
	j.apply(0, UpdateTenant{Tenant: 1, SetPayloadPolicy: true, PayloadPolicy: PayloadReplayWindow})
	if j.setPatterns("none"); !j.send(1, 9).Event.Awaiting() {
		t.Error("the default policy has lost a payload")
	}
}

func TestAwaitingEventsCostNoUndeliveredEvent(t *testing.T) {
	t.Parallel()
	for _, plan := range []Plan{{MaxEvents: 10}, {MaxEventBytes: 20_000}, {MaxStoredBytes: 40_000}} {
		for sources := 1; sources <= 2; sources++ {
			fits, _ := sharedJournal(t, plan, sources).fill(1, 1_000)
			j := sharedJournal(t, plan, sources)
			j.apply(0, toLevel6)
			j.setPatterns("payment.*")
			flood := func() {
				for range 12 {
					c := typed(fmt.Sprint(j.m.Index()), "other", 1)
					c.Payload = make([]byte, 4_000)
					j.apply(0, c)
				}
			}
			flood()
			queued, _ := j.fill(1, 1_000)
			for _, e := range queued {
				j.apply(0, ReportAttempt{Tenant: 1, Event: e.ID, Number: 1, Result: DeliveryFailed})
			}
			flood()
			// The ids of the flood count against MaxStoredBytes, as all ids do.
			if failed := j.m.Events(EventFailed); failed != len(queued) || failed < len(fits)-int(min(1, plan.MaxStoredBytes)) {
				t.Errorf("%+v, %d sources: %d of %d dead letters are left, and %d fit", plan, sources, failed, len(queued), len(fits))
			}
			if n := j.m.AwaitingEvents(1).Count; n > 5 {
				t.Errorf("%+v, %d sources: %d events await a destination", plan, sources, n)
			}
		}
	}
}

func TestDeliveredAndAwaitingEventsLeaveEachOtherHalf(t *testing.T) {
	t.Parallel()
	j := keepingJournal(t, Plan{MaxEvents: 10}, PayloadReplayWindow)
	j.setPatterns("payment.*")
	deliver := func() { j.attempt(j.send(1, 9).Event, DeliverySucceeded) }
	miss := func() { j.apply(0, typed(fmt.Sprint(j.m.Index()), "other", 1)) }
	for i, flood := range []func(){miss, deliver, miss} {
		for range 30 {
			flood()
		}
		if awaiting, delivered := j.m.AwaitingEvents(1).Count, j.m.Events(EventProcessed); i > 0 && (awaiting < 4 || delivered < 4) {
			t.Errorf("after flood %d: %d await a destination, %d are delivered", i, awaiting, delivered)
		}
	}
}

func TestPayloadPolicyOfNewTenants(t *testing.T) {
	t.Parallel()
	j := sharedJournal(t, Plan{}, 1)
	if r := j.apply(0, UpdateTenant{Tenant: 1, SetPayloadPolicy: true, PayloadPolicy: PayloadReplayWindow}); r.Outcome == OK {
		t.Error("level 5 has the policy")
	}
	j.apply(0, CreateTenant{PublicID: "ten_old", Slug: "old"})
	j.apply(0, toLevel6)
	j.apply(0, CreateTenant{PublicID: "ten_new", Slug: "new"})
	j.apply(0, CreateTenant{PublicID: "ten_own", Slug: "own", SetPayloadPolicy: true})
	d := mustRestore(t, written(t, j.m.Snapshot())).Directory()
	for slug, want := range map[string]PayloadPolicy{"old": PayloadMetadataOnly, "new": PayloadReplayWindow, "own": PayloadMetadataOnly} {
		if got := d.TenantByName(slug).PayloadPolicy; got != want {
			t.Errorf("%s has %v, want %v", slug, got, want)
		}
	}
}

func TestAwaitingEventsAreCountedAfterACheckpoint(t *testing.T) {
	t.Parallel()
	j := keepingJournal(t, Plan{}, PayloadMetadataOnly)
	j.setPatterns("payment.*")
	j.send(1, 9)
	j.apply(0, typed("a", "other", 1))
	state := func() string {
		a := j.m.AwaitingEvents(1)
		return fmt.Sprint(a.Count, a.LastTakenAtMs, a.Newest.ID, j.m.events.tenants, j.m.nextEvictionBySeq(1).ID)
	}
	want := state()
	if reopen(t, j); state() != want {
		t.Errorf("got %s, want %s", state(), want)
	}
}

func TestEventBeyondThePlanIsHeldAlsoWithoutAURL(t *testing.T) {
	t.Parallel()
	j := keepingJournal(t, Plan{MonthlyEvents: 1, HoldEvents: true}, PayloadMetadataOnly)
	j.setDestination("")
	j.send(1, 9)
	if e := j.send(1, 9).Event; e.Status != EventHeld || e.Unmatched() {
		t.Errorf("the event is %v, unmatched: %v", e.Status, e.Unmatched())
	}
	j.setPatterns("invoices.*")
	if e := j.send(1, 9).Event; e.Status != EventIgnored || !e.Unmatched() {
		t.Errorf("the event of another type is %v, unmatched: %v", e.Status, e.Unmatched())
	}
}

// The unmatched event takes over the record of the first destination, so that is the event which it must supersede.
func TestUnmatchedResendSupersedesTheFirstDestinationsEvent(t *testing.T) {
	t.Parallel()
	j := keepingJournal(t, Plan{PayloadRetentionMs: hourMs}, PayloadMetadataOnly)
	j.apply(0, aDestination("billing"))
	j.apply(0, anEvent("e"))
	for seq := uint64(1); seq <= 2; seq++ {
		j.apply(0, report(j, seq, DeliveryFailed))
		j.apply(0, j.edit(SourceID(seq), func(s *Source) { s.EventTypes = []string{"none"} }))
	}
	for e := eventBySeq(j.m, 2); e.Form != PayloadNone; e = eventBySeq(j.m, 2) {
		j.advance(e.SweepAtMs)
	}
	r := j.apply(0, repetition("e"))
	if other := j.m.View(dedupeID(1, 2, "e")); r.Outcome != EventAccepted || other.State != StateCompleted {
		t.Errorf("%v, and the record of the second destination is %v", r.Outcome, other.State)
	}
}
