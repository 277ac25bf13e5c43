package fsm

import (
	"strings"
	"testing"
	"unicode/utf8"

	"pgregory.net/rapid"

	"github.com/syllecta/syllecta/internal/assert"
)

func distinct(id, distinction string, nonce uint64) AcceptEvent {
	c := anEvent(id)
	c.Distinction, c.Nonce = distinction, nonce
	return c
}

func TestDistinctions(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{})
	expect := func(what string, atMs int64, c AcceptEvent, outcome Outcome, id string) {
		t.Helper()
		if r := j.apply(atMs, c); r.Outcome != outcome || r.Event.ProviderID != id {
			t.Errorf("%s: got %v, %+v, want %v, %q", what, r.Outcome, r.Event, outcome, id)
		}
	}
	expect("at level 1", 0, distinct("old", "", 1), EventAccepted, "old")
	j.apply(0, toLevel5)
	expect("a retry across the upgrade", 0, distinct("old", "a", 2), EventDuplicate, "old")
	expect("the first", 0, distinct("e", "a", 3), EventAccepted, "e")
	expect("another", noon2026+dayMs, distinct("e", "b", 4), EventAccepted, "e/b")
	expect("the proposer's retry", 0, distinct("e", "b", 4), EventAccepted, "e/b")
	j.m = mustRestore(t, written(t, j.m.Snapshot()))
	expect("the first again", 0, distinct("e", "a", 5), EventDuplicate, "e")
	expect("a third", 0, distinct("e", "c", 6), EventAccepted, "e/c")
	expect("after the first is forgotten", noon2026+DefaultDedupeWindowMs, distinct("e", "b", 7), EventDuplicate, "e/b")

	long := strings.Repeat("é", MaxKeyBytes/2)
	expect("the longest id", 0, distinct(long, "aa", 8), EventAccepted, long)
	r := j.apply(0, distinct(long, "bb", 9))
	assert.MustEqual(t, "outcome of another event with the longest id", r.Outcome, EventAccepted)
	id := r.Event.ProviderID
	if len(id) > MaxKeyBytes {
		t.Errorf("the stored id has %d bytes, want at most %d", len(id), MaxKeyBytes)
	}
	if !utf8.ValidString(id) {
		t.Errorf("the stored id is %q, want valid UTF-8", id)
	}
	if !strings.HasSuffix(id, "/bb") {
		t.Errorf("the stored id is %q, want the suffix /bb", id)
	}
}

// TestDistinctionsProperty compares the machine with a model: an event is a duplicate while its id and distinction are
// remembered, or its id without one.
func TestDistinctionsProperty(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		j := connectedJournal(t, Plan{})
		untilMs := map[[2]string]int64{}
		upgradeAt := rapid.IntRange(0, 5).Draw(rt, "upgrade")
		for i := range rapid.IntRange(1, 40).Draw(rt, "events") {
			id, distinction := rapid.SampledFrom([]string{"x", "y"}).Draw(rt, "id"), ""
			if i == upgradeAt {
				j.apply(0, toLevel5)
			}
			if i >= upgradeAt {
				distinction = rapid.SampledFrom([]string{"a", "b", "c"}).Draw(rt, "distinction")
			}
			now := j.m.ClockMs() + rapid.SampledFrom([]int64{0, 1, dayMs, 3 * dayMs}).Draw(rt, "later")
			want := EventDuplicate
			if now >= max(untilMs[[2]string{id, distinction}], untilMs[[2]string{id, ""}]) {
				want, untilMs[[2]string{id, distinction}] = EventAccepted, now+DefaultDedupeWindowMs
			}
			if r := j.apply(now, distinct(id, distinction, uint64(i+1))); r.Outcome != want {
				rt.Fatalf("%s with %q: got %v, want %v", id, distinction, r.Outcome, want)
			}
		}
	})
}

// TestPartsOfDistinctionsProperty compares the machine with a model while the number of parts changes, as it does with a source's
// setting: an event is a duplicate while one is remembered that agrees with it in all parts that both have.
func TestPartsOfDistinctionsProperty(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		j := connectedJournal(t, Plan{})
		j.apply(0, toLevel5)
		j.apply(0, toLevel6)
		untilMs, most := map[string]int64{}, 0
		for i := range rapid.IntRange(1, 30).Draw(rt, "events") {
			most = rapid.IntRange(most, 3).Draw(rt, "parts")
			parts := rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b"}), most, most).Draw(rt, "distinction")
			now := j.m.ClockMs() + rapid.SampledFrom([]int64{0, 1, dayMs, 3 * dayMs}).Draw(rt, "later")
			want, distinction := EventAccepted, strings.Join(parts, DistinctionSeparator)
			for other, ms := range untilMs {
				if now < ms && strings.HasPrefix(distinction, other) {
					want = EventDuplicate
				}
			}
			if want == EventAccepted {
				untilMs[distinction] = now + DefaultDedupeWindowMs
			}
			if r := j.apply(now, distinct("x", distinction, uint64(i+1))); r.Outcome != want {
				rt.Fatalf("%q: got %v, want %v", distinction, r.Outcome, want)
			}
		}
	})
}

func TestRepeats(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{})
	j.apply(noon2026, toLevel5)
	j.apply(0, toLevel6)
	for i, step := range []struct {
		id, distinction string
		repeats         Repeats
		body            byte
		nonce           uint64
		outcome         Outcome
		stored          string
	}{
		{"e", "a.a", RepeatsID, 0, 1, EventAccepted, "e"},
		{"e", "b.a", RepeatsID, 0, 2, EventAccepted, "e/b"},
		{"e", "b.b", RepeatsID, 0, 3, EventAccepted, "e/b.b"},
		{"e", "a", RepeatsID, 0, 4, EventDuplicate, "e"},
		{"e", "b", RepeatsID, 0, 5, EventDuplicate, "e/b"},
		{"old", "", RepeatsID, 1, 6, EventAccepted, "old"},
		{"old", "a", RepeatsID, 2, 7, EventDuplicate, "old"},
		{"old", "a", RepeatsBody, 1, 8, EventDuplicate, "old"},
		{"old", "b", RepeatsBody, 2, 9, EventAccepted, "old/b"},
		{"e", "", RepeatsNever, 0, 10, EventAccepted, "e/000000000000000a"},
		{"e", "", RepeatsNever, 0, 10, EventAccepted, "e/000000000000000a"},
		{"e", "", RepeatsNever, 0, 11, EventAccepted, "e/000000000000000b"},
	} {
		c := distinct(step.id, step.distinction, step.nonce)
		c.Repeats, c.BodyHash[0] = step.repeats, step.body
		if r := j.apply(0, c); r.Outcome != step.outcome || r.Event.ProviderID != step.stored {
			t.Errorf("step %d: got %v, %q, want %v, %q", i, r.Outcome, r.Event.ProviderID, step.outcome, step.stored)
		}
	}
	for former, want := range map[FormerID]string{{"e", "b.b"}: "e/b.b", {"e", "c"}: "renamed"} {
		c := distinct("renamed", "", 12)
		c.Former = former
		if got := j.apply(0, c).Event.ProviderID; got != want {
			t.Errorf("with the former id %v, the event is %q, want %q", former, got, want)
		}
	}
	if j.m.acceptedEvents != 8 {
		t.Errorf("%d events were accepted, want 8", j.m.acceptedEvents)
	}
	later := j.m.ClockMs() + proposerRetryMs
	if state := j.m.ViewAt(dedupeID(1, 1, "e/000000000000000a"), later).State; state == StateCompleted {
		t.Errorf("the record of an event that is never repeated is %v, want it forgotten early", state)
	}
	assert.Equal(t, "state of another event's record", j.m.ViewAt(dedupeID(1, 1, "e"), later).State, StateCompleted)
}

func TestResendUnderTheFormerIDIsRememberedByIt(t *testing.T) {
	t.Parallel()
	for name, story := range map[string]func(*journal){
		"unmatched": func(j *journal) {
			j.setPatterns("none")
			j.apply(0, distinct("hash", "old", 1))
			j.setPatterns()
		},
		"forgotten": func(j *journal) {
			e := j.attempt(j.apply(0, distinct("hash", "old", 1)).Event, DeliverySucceeded)
			j.apply(0, ForgetEvent{Tenant: 1, Event: e.ID})
		},
	} {
		j := keepingJournal(t, Plan{}, PayloadMetadataOnly)
		story(j)
		for i, want := range []Outcome{EventAccepted, EventDuplicate} {
			c := distinct("header", "new", uint64(2+i))
			c.Former = FormerID{"hash", "old"}
			if r := j.apply(0, c); r.Outcome != want {
				t.Errorf("%s: resend %d is %v, want %v", name, i, r.Outcome, want)
			}
		}
	}
}
