package fsm

import (
	"fmt"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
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
		what := fmt.Sprintf("%+v: after the retention, ", c)
		assert.Equal(t, what+"form of the payload", j.m.Event(1, id).Form, PayloadNone)
		assert.Equal(t, what+"awaiting events", j.m.AwaitingEvents(1).Count, 0)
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
		assert.Equal(t, "replayed events before "+name, j.apply(0, replay).Count, 0)
		awaiting := j.m.AwaitingEvents(1)
		if assert.Equal(t, "awaiting events before "+name, awaiting.Count, 2) {
			assert.Equal(t, "newest awaiting event before "+name, awaiting.Newest.ID, e.ID)
		}
		assert.Equal(t, "LastTakenAtMs before "+name, awaiting.LastTakenAtMs, 0)
		fix(j)
		j.apply(0, replay)
		due := j.m.DueEvents(j.m.ClockMs(), upTo(9))
		if len(due) != 1 {
			t.Errorf("after %s: %+v are due, want one event", name, due)
		} else if j.m.directory.SourceByID(due[0].Source).CallbackURL == "" {
			t.Errorf("after %s: the event is due at destination %d, want one that has a URL", name, due[0].Source)
		}
		assert.Equal(t, "awaiting events after "+name, j.m.AwaitingEvents(1).Count, 1)
	}
}

func TestResendBringsBackAnUnmatchedPayload(t *testing.T) {
	t.Parallel()
	j := keepingJournal(t, Plan{}, PayloadMetadataOnly)
	j.setPatterns("none")
	j.apply(0, anEvent("e"))
	if r := j.apply(0, repetition("e")); r.Outcome != EventDuplicate {
		t.Errorf("with the payload: %v, want EventDuplicate", r.Outcome)
	}
	j.advance(j.m.ClockMs() + AwaitingRetentionMs)
	if r := j.apply(0, typed("e", "payment.succeeded", 9)); r.Outcome != EventAccepted || !r.Event.Awaiting() {
		t.Errorf("without the payload: %v, %+v, want EventAccepted and an awaiting event", r.Outcome, r.Event)
	}
}

func TestMetadataOnlyKeepsNoRejectedPayload(t *testing.T) {
	t.Parallel()
	j := keepingJournal(t, Plan{}, PayloadMetadataOnly)
	j.apply(0, toLevel7)
	j.setPatterns("none")
	e := j.apply(0, anEvent("e")).Event
	assert.Equal(t, "Unmatched of the rejected event", e.Unmatched(), true)
	if payload := j.m.EventPayload(1, e.ID); payload != nil {
		t.Errorf("payload of the rejected event = %q, want nil", payload)
	}
	if r := j.apply(0, repetition("e")); r.Outcome != EventDuplicate {
		t.Errorf("a resend that is rejected again: %v, want EventDuplicate", r.Outcome)
	}
	j.setPatterns()
	if r := j.apply(0, typed("e", "payment.succeeded", 9)); r.Outcome != EventAccepted || r.Event.Status != EventQueued {
		t.Errorf("a resend that matches: %v, %+v, want EventAccepted and a queued event", r.Outcome, r.Event)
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
			failed := j.m.Events(EventFailed)
			if failed != len(queued) {
				t.Errorf("%+v, %d sources: %d dead letters are left, want all %d", plan, sources, failed, len(queued))
			}
			if least := len(fits) - int(min(1, plan.MaxStoredBytes)); failed < least {
				t.Errorf("%+v, %d sources: %d dead letters are left, want at least %d", plan, sources, failed, least)
			}
			if n := j.m.AwaitingEvents(1).Count; n > 5 {
				t.Errorf("%+v, %d sources: %d events await a destination, want at most 5", plan, sources, n)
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
		if i == 0 {
			continue // nothing is delivered yet
		}
		if awaiting := j.m.AwaitingEvents(1).Count; awaiting < 4 {
			t.Errorf("awaiting events after flood %d = %d, want at least 4", i, awaiting)
		}
		if delivered := j.m.Events(EventProcessed); delivered < 4 {
			t.Errorf("delivered events after flood %d = %d, want at least 4", i, delivered)
		}
	}
}

func TestPayloadPolicyOfNewTenants(t *testing.T) {
	t.Parallel()
	j := sharedJournal(t, Plan{}, 1)
	if r := j.apply(0, UpdateTenant{Tenant: 1, SetPayloadPolicy: true, PayloadPolicy: PayloadReplayWindow}); r.Outcome == OK {
		t.Error("setting the policy at level 5 gave OK, want a refusal")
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
		t.Errorf("the event is %v, unmatched: %v; want held, false", e.Status, e.Unmatched())
	}
	j.setPatterns("invoices.*")
	if e := j.send(1, 9).Event; e.Status != EventIgnored || !e.Unmatched() {
		t.Errorf("the event of another type is %v, unmatched: %v; want ignored, true", e.Status, e.Unmatched())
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
	assert.Equal(t, "outcome of the resend", r.Outcome, EventAccepted)
	assert.Equal(t, "state of the second destination's record", j.m.View(dedupeID(1, 2, "e")).State, StateCompleted)
}
