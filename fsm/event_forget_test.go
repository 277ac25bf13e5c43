package fsm

import (
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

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
