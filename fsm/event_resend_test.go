package fsm

import (
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

func (j *journal) setDestination(url string) {
	s := *j.m.Directory().SourceByID(1)
	s.CallbackURL = url
	j.apply(0, PutSource{Source: s, IfRevision: s.Revision})
}

// TestEventsThatAreSentAgain: each story happens to event 1 at level 5 and, if it leaves the event in place, before an upgrade.
func TestEventsThatAreSentAgain(t *testing.T) {
	t.Parallel()
	ids := []EventID{{1, 7}}
	type part = func(*journal)
	arrive := func(j *journal) { j.apply(0, anEvent("e")) }
	early := func(j *journal) { j.setDestination(""); arrive(j); j.setDestination("https://example.com/") }
	suspended := func(j *journal) {
		j.apply(0, UpdateTenant{Tenant: 1, SetSuspended: true, Suspended: true})
		arrive(j)
		j.apply(0, UpdateTenant{Tenant: 1, SetSuspended: true})
	}
	keepAll := func(j *journal) {
		j.apply(0, UpdateTenant{Tenant: 1, SetPayloadPolicy: true, PayloadPolicy: PayloadRawDebugWindow})
	}
	fail := func(j *journal) { j.apply(0, report(j, 1, DeliveryFailed)) }
	deliver := func(j *journal) { j.apply(0, report(j, 1, DeliverySucceeded)) }
	ignore := func(j *journal) { j.apply(0, IgnoreEvents{Tenant: 1, Events: ids}) }
	replay := func(j *journal) { j.apply(0, ReplayEvents{Tenant: 1, Events: ids, Nonce: "n"}) }
	sweepUntil := func(done func(*Event) bool) part {
		return func(j *journal) {
			for e := eventBySeq(j.m, 1); !done(e); e = eventBySeq(j.m, 1) {
				j.advance(e.SweepAtMs)
			}
		}
	}
	expire := sweepUntil(func(e *Event) bool { return e.Form == PayloadNone })
	vanish := sweepUntil(func(e *Event) bool { return e == nil })
	evict := func(j *journal) {
		j.apply(0, PutPlan{Plan{Name: "p", MaxEvents: MaxEventsPerTenant, EventRetentionMs: 2 * hourMs, PayloadRetentionMs: hourMs}})
		totals := j.m.events.tenants[1]
		totals.count = MaxEventsPerTenant // as if others were queued
		j.m.events.tenants[1] = totals
		if j.apply(0, anEvent("other")); eventBySeq(j.m, 1) != nil {
			j.tb.Fatal("the event made no room")
		}
	}
	for name, c := range map[string]struct {
		story    []part
		upgrades bool
		want     Outcome
	}{
		"no destination":                 {[]part{early}, true, EventAccepted},
		"no destination, payload kept":   {[]part{keepAll, early}, false, EventAccepted},
		"no destination, removed":        {[]part{early, vanish}, false, EventAccepted},
		"no destination, then delivered": {[]part{keepAll, early, replay, deliver, expire}, true, EventDuplicate},
		"suspended":                      {[]part{suspended}, true, EventAccepted},
		"queued":                         {[]part{arrive}, true, EventDuplicate},
		"dead letter":                    {[]part{arrive, fail}, true, EventDuplicate},
		"dead letter, expired":           {[]part{arrive, fail, expire}, true, EventAccepted},
		"dead letter, removed":           {[]part{arrive, fail, vanish}, false, EventAccepted},
		"dead letter, evicted":           {[]part{arrive, fail, evict}, false, EventAccepted},
		"ignored":                        {[]part{arrive, ignore}, true, EventDuplicate},
		"ignored, expired":               {[]part{arrive, ignore, expire}, false, EventDuplicate},
		"ignored, evicted":               {[]part{arrive, ignore, evict}, false, EventDuplicate},
		"ignored, replayed in vain":      {[]part{arrive, ignore, replay, fail, expire}, true, EventAccepted},
		"delivered, expired":             {[]part{arrive, deliver, expire}, true, EventDuplicate},
		"delivered, evicted":             {[]part{arrive, deliver, evict}, false, EventDuplicate},
		"delivered, replayed in vain":    {[]part{arrive, deliver, replay, fail, evict}, false, EventDuplicate},
	} {
		for _, upgrade := range []bool{false, c.upgrades} {
			j := connectedJournal(t, Plan{EventRetentionMs: 2 * hourMs, PayloadRetentionMs: hourMs})
			if !upgrade {
				j.apply(0, toLevel5)
			}
			for _, happen := range c.story {
				happen(j)
			}
			if upgrade {
				if r := j.apply(0, AcceptEvent{Tenant: 1, Source: 1, Nonce: 6, ProviderID: "e"}); r.Outcome != EventDuplicate {
					t.Errorf("%s: at level 1 it is %v, want EventDuplicate", name, r.Outcome)
				}
				j.apply(0, toLevel5)
			}
			j.m = mustRestore(t, written(t, j.m.Snapshot()))
			r := j.apply(0, repetition("e"))
			if r.Outcome != c.want {
				t.Errorf("%s, upgrade %v: outcome %v, want %v", name, upgrade, r.Outcome, c.want)
			}
			if r.Outcome != EventAccepted {
				continue
			}
			assert.Equal(t, name+": status of the new event", r.Event.Status, EventQueued)
			if old := eventBySeq(j.m, 1); old != nil && old.hasFullPayload() {
				t.Errorf("%s: the old event is %+v, want it without its full payload", name, old)
			}
			j.advance(j.m.ClockMs() + 3*hourMs) // the old event is removed
			if again := j.apply(0, anEvent("e")); again.Outcome != EventDuplicate || again.Event.ID != r.Event.ID {
				t.Errorf("%s: the third request gives %v, %+v, want EventDuplicate of %v", name, again.Outcome, again.Event, r.Event.ID)
			}
		}
	}
}

func TestRetriedProposalSupersedesNothing(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{})
	j.apply(0, toLevel5)
	j.setDestination("")
	first := j.apply(0, anEvent("e"))
	stored := j.m.StoredBytes(1)
	if r := j.apply(0, anEvent("e")); !sameEvent(r.Event, first.Event) {
		t.Errorf("the retry gives %+v, want %+v", r.Event, first.Event)
	}
	j.wantStored("after the retry", stored)
	j.apply(0, repetition("e"))
	j.wantStored("two events and one id", stored+first.Event.size())
}

func TestADeliveryBeforeTheUpgradeIsNotForgotten(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{EventRetentionMs: 2 * hourMs, PayloadRetentionMs: hourMs})
	id := j.apply(0, anEvent("e")).Event.ID
	j.apply(0, ReportAttempt{Tenant: 1, Event: id, Number: 1, Result: DeliverySucceeded, Attempt: Attempt{StatusCode: 204}})
	j.apply(0, ReplayEvents{Tenant: 1, Events: []EventID{id}, Nonce: "n"})
	j.apply(0, ReportAttempt{Tenant: 1, Event: id, Number: 2, Result: DeliveryFailed, Attempt: Attempt{StatusCode: 500, Replay: "n"}})
	j.apply(0, toLevel5)
	for e := j.m.Event(1, id); e != nil; e = j.m.Event(1, id) {
		j.advance(e.SweepAtMs)
	}
	if r := j.apply(0, repetition("e")); r.Outcome != EventDuplicate {
		t.Errorf("outcome of the resend = %v, want EventDuplicate", r.Outcome)
	}
}

func TestForgetEventLetsOneResendThrough(t *testing.T) {
	t.Parallel()
	for name, meanwhile := range map[string]func(*journal, *Event){
		"at once":              func(*journal, *Event) {},
		"the event is gone":    func(j *journal, e *Event) { j.m.removeEvent(j.m.events.find(1, e.ID)) },
		"the window has ended": func(j *journal, e *Event) { j.apply(j.m.ClockMs()+8*dayMs, ForgetEvent{1, e.ID}) },
		"a resend was evicted": func(j *journal, _ *Event) { j.m.removeEvent(j.apply(0, typed("e", "t", 20)).Event) },
		"the tenant was suspended for a resend": func(j *journal, _ *Event) {
			j.setSuspended(true)
			j.apply(0, typed("e", "t", 20))
			j.setSuspended(false)
		},
	} {
		j := keepingJournal(t, Plan{}, PayloadMetadataOnly)
		first := j.apply(0, anEvent("e")).Event
		forget := ForgetEvent{1, first.ID}
		assert.Equal(t, name+": forgotten events while the event is queued", j.apply(0, forget).Count, 0)
		j.attempt(first, DeliverySucceeded)
		assert.Equal(t, name+": forgotten events after the delivery", j.apply(0, forget).Count, 1)
		assert.Equal(t, name+": Forgotten of the delivered event", j.m.Event(1, first.ID).Forgotten, true)
		if r := j.apply(0, anEvent("e")); r.Event.ID != first.ID {
			t.Errorf("%s: the retried proposal made %+v, want the event %v", name, r.Event, first.ID)
		}
		meanwhile(j, first)
		resend := j.apply(0, repetition("e"))
		if assert.Equal(t, name+": outcome of the resend", resend.Outcome, EventAccepted) {
			assert.Equal(t, name+": Resent of the new event", resend.Event.Resent, true)
			assert.Equal(t, name+": status of the new event", resend.Event.Status, EventQueued)
		}
		assert.Equal(t, name+": forgotten events after the resend", j.apply(0, forget).Count, 0)
		if r := j.apply(0, typed("e", "t", 9)); r.Outcome != EventDuplicate {
			t.Errorf("%s: the second resend gave %v, want EventDuplicate", name, r.Outcome)
		}
	}
}

func TestForgetEventConcernsOneDestination(t *testing.T) {
	t.Parallel()
	j := fannedJournal(t, Plan{})
	j.apply(0, typed("e", "invoice.paid", 1))
	for _, e := range j.listed(EventQuery{}) {
		j.attempt(e, DeliverySucceeded)
	}
	forget := ForgetEvent{1, j.listed(EventQuery{Destination: "paid"})[0].ID}
	if r := j.apply(0, forget); r.Outcome != NotFound {
		t.Errorf("level 5 gave %v, want NotFound", r.Outcome)
	}
	j.apply(0, toLevel6)
	j.apply(0, Audited{ada, forget})
	if entries := entriesOf(j.m); entries[len(entries)-1].Action != "event.forget" {
		t.Errorf("the audit log ends with %+v, want the action event.forget", entries[len(entries)-1])
	}
	ids := j.m.stored.of(1, j.m.ClockMs())
	assert.Equal(t, "outcome of the resend", j.apply(0, typed("e", "invoice.paid", 2)).Outcome, EventAccepted)
	assert.Equal(t, "bytes of the ids after the resend", j.m.stored.of(1, j.m.ClockMs()), ids)
	j.wantCopies(t, "e", "billing:processed paid:processed paid:queued")
}
