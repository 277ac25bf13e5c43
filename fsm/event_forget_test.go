package fsm

import "testing"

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
		if r := j.apply(0, forget); r.Count != 0 {
			t.Errorf("%s: a queued event was forgotten", name)
		}
		j.attempt(first, DeliverySucceeded)
		if r := j.apply(0, forget); r.Count != 1 || !j.m.Event(1, first.ID).Forgotten {
			t.Errorf("%s: got %+v", name, r)
		}
		if r := j.apply(0, anEvent("e")); r.Event.ID != first.ID {
			t.Errorf("%s: the retried proposal made %+v", name, r.Event)
		}
		meanwhile(j, first)
		if r := j.apply(0, repetition("e")); r.Outcome != EventAccepted || !r.Event.Resent || r.Event.Status != EventQueued {
			t.Errorf("%s: the resend gave %v, %+v", name, r.Outcome, r.Event)
		}
		if r := j.apply(0, forget); r.Count != 0 {
			t.Errorf("%s: the first event let another resend through", name)
		}
		if r := j.apply(0, typed("e", "t", 9)); r.Outcome != EventDuplicate {
			t.Errorf("%s: the second resend gave %v", name, r.Outcome)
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
		t.Errorf("level 5 gave %v", r.Outcome)
	}
	j.apply(0, toLevel6)
	j.apply(0, Audited{ada, forget})
	if entries := entriesOf(j.m); entries[len(entries)-1].Action != "event.forget" {
		t.Errorf("the audit log ends with %+v", entries[len(entries)-1])
	}
	ids := j.m.stored.of(1, j.m.ClockMs())
	if r := j.apply(0, typed("e", "invoice.paid", 2)); r.Outcome != EventAccepted || j.m.stored.of(1, j.m.ClockMs()) != ids {
		t.Errorf("got %v; the ids have %d bytes, and had %d", r.Outcome, j.m.stored.of(1, j.m.ClockMs()), ids)
	}
	j.wantCopies(t, "e", "billing:processed paid:processed paid:queued")
}
