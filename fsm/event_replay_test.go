package fsm

import (
	"fmt"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

const lateDestination SourceID = 4

// lateJournal is fannedJournal at Level6. Its destination late was added after the webhooks.
func lateJournal(t *testing.T, plan Plan, webhooks ...AcceptEvent) *journal {
	j := fannedJournal(t, plan)
	j.apply(0, toLevel6)
	j.apply(0, UpdateTenant{Tenant: 1, SetPayloadPolicy: true, PayloadPolicy: PayloadRawDebugWindow})
	for _, c := range webhooks {
		j.apply(0, c)
	}
	j.apply(0, aDestination("late"))
	return j
}

// replayAllTo returns the replay of all events to a destination.
func (j *journal) replayAllTo(to SourceID, nonce string) ReplayTo {
	c := ReplayTo{Tenant: 1, Destination: to, PayloadBytes: MaxReplayToBytes, Nonce: nonce}
	for _, e := range j.listed(EventQuery{}) {
		c.Events = append(c.Events, e.ID)
	}
	return c
}

func (j *journal) wantChanged(t *testing.T, atMs int64, cmd Command, want int64) {
	t.Helper()
	r := j.apply(atMs, cmd)
	assert.Equal(t, "outcome", r.Outcome, EventsChanged)
	assert.Equal(t, "changed events", r.Count, want)
	assert.Equal(t, "source whose quota stopped the command", r.Source, nil)
}

func TestReplayToGivesOneEvent(t *testing.T) {
	t.Parallel()
	for name, waitMs := range map[string]int64{"within the dedupe window": 1, "after it": DefaultDedupeWindowMs + 1} {
		t.Run(name, func(t *testing.T) {
			j := lateJournal(t, Plan{}, typed("e", "invoice.paid", 1))
			cmd := j.replayAllTo(lateDestination, "first")
			j.wantChanged(t, j.m.ClockMs()+waitMs, cmd, 1)
			j.wantCopies(t, "e", "billing:queued paid:queued late:queued")
			copied := eventBySeq(j.m, 3)
			assert.Equal(t, "payload of the copy", string(copied.Payload), "sealed")
			assert.Equal(t, "ReceivedAtMs of the copy", copied.ReceivedAtMs, eventBySeq(j.m, 1).ReceivedAtMs)
			j.apply(0, report(j, 3, DeliverySucceeded))
			j.wantChanged(t, 0, cmd, 0)
			j.apply(0, typed("e", "invoice.paid", 2))
			late := j.listed(EventQuery{Destination: "late"})
			assert.MustEqual(t, "events of the destination after a resend", len(late), 1)
			assert.MustEqual(t, "duplicates after a resend", late[0].Duplicates, 1)
			assert.MustEqual(t, "status after a resend", late[0].Status, EventProcessed)
			cmd.Nonce = "second"
			j.wantChanged(t, j.m.ClockMs()+waitMs, cmd, 1)
			late = j.listed(EventQuery{Destination: "late"})
			assert.MustEqual(t, "events of the destination after another replay", len(late), 1)
			assert.Equal(t, "status after another replay", late[0].Status, EventQueued)
		})
	}
}

func TestReplayToKeepsDistinctWebhooksApart(t *testing.T) {
	t.Parallel()
	distinct := func(distinction string, nonce uint64) AcceptEvent {
		c := typed("7", "order.made", nonce)
		c.Distinction, c.BodyHash[0] = distinction, distinction[0]
		return c
	}
	j := lateJournal(t, Plan{}, distinct("a", 1), distinct("b", 2))
	j.apply(0, distinct("c", 3)) // its id is 7/c at default, and 7 at late
	j.wantChanged(t, 0, j.replayAllTo(lateDestination, "n"), 2)
	for i, distinction := range []string{"a", "b", "c"} {
		if r := j.apply(0, distinct(distinction, uint64(10+i))); r.Outcome != EventDuplicate {
			t.Errorf("the resend of %s: %+v, want EventDuplicate", distinction, r)
		}
	}
	j.wantCopies(t, "7", "default:queued default:queued default:queued late:queued late:queued late:queued")
	j.wantUsage(t, 3, 3, 0)
}

func TestReplayToUsesTheOwnEvent(t *testing.T) {
	t.Parallel()
	j := lateJournal(t, Plan{}, typed("e", "invoice.paid", 1), typed("unmatched", "other", 2))
	delivered := report(j, 1, DeliverySucceeded)
	delivered.SetPayload, delivered.Form = true, PayloadNone
	j.apply(0, delivered)
	j.wantChanged(t, 0, ReplayTo{Tenant: 1, Destination: 2, Events: []EventID{{1, 1}, {2, 1}}, PayloadBytes: 6, Nonce: "n"}, 1)
	j.wantCopies(t, "e", "billing:queued paid:queued")
	if payload := eventBySeq(j.m, 1).Payload; string(payload) != "sealed" {
		t.Errorf("the event has the payload %q, want the other destination's, %q", payload, "sealed")
	}
	j.wantChanged(t, 0, ReplayTo{Tenant: 1, Destination: 1, Events: []EventID{{3, 2}}, Nonce: "n"}, 1)
	j.wantCopies(t, "unmatched", "default:queued")
}

func TestReplayToKeepsLimits(t *testing.T) {
	t.Parallel()
	var webhooks []AcceptEvent
	for i := range 12 {
		webhooks = append(webhooks, typed(fmt.Sprint("e", i), "order.made", uint64(1+i)))
	}
	j := lateJournal(t, Plan{MaxEvents: 21}, webhooks...)
	cmd := j.replayAllTo(lateDestination, "n")
	small := cmd
	small.PayloadBytes = 2 * int64(len("sealed"))
	j.wantChanged(t, 0, small, 2)
	j.apply(0, report(j, j.listed(EventQuery{Destination: "late"})[0].ID.Seq, DeliveryFailed))
	// The destination may have two thirds of nine events. It has two already, and one of them is the dead letter.
	r := j.apply(0, cmd)
	assert.Equal(t, "replayed events", r.Count, 4)
	if r.Source == nil {
		t.Error("Source = nil, want the destination whose quota stopped the replay")
	}
	assert.Equal(t, "dead letters", len(j.listed(EventQuery{Status: EventFailed})), 1)

	other := aSource()
	other.PublicID, other.Name = "src_other", "other"
	j.apply(0, PutSource{Source: other})
	j.wantChanged(t, 0, j.replayAllTo(lateDestination+1, "n"), 0)
	if r := j.apply(0, j.replayAllTo(99, "n")); r.Outcome != NotFound {
		t.Errorf("an unknown destination: %+v, want NotFound", r)
	}
	largest := ReplayTo{Events: make([]EventID, MaxEventsPerReplayTo), PayloadBytes: MaxReplayToBytes}
	assert.Equal(t, "work of the largest command", j.m.Directory().ExtraWork(largest), MaxEntryWork)
	if MaxReplayToBytes < MaxLargeEventPayloadBytes {
		t.Errorf("MaxReplayToBytes = %d, want at least the largest payload, %d", MaxReplayToBytes, MaxLargeEventPayloadBytes)
	}
}

func TestRerouteSkipsADestinationThatHasACopy(t *testing.T) {
	t.Parallel()
	j := keepingJournal(t, Plan{}, PayloadMetadataOnly)
	j.setPatterns("none")
	opened, closed := j.apply(0, distinct("7", "a", 1)).Event, j.apply(0, distinct("7", "b", 2)).Event
	j.apply(0, aDestination("late"))
	j.wantChanged(t, 0, ReplayTo{Tenant: 1, Destination: 2, Events: []EventID{closed.ID}, PayloadBytes: 99, Nonce: "to"}, 1)
	j.wantChanged(t, 0, ReplayEvents{Tenant: 1, Events: []EventID{opened.ID, closed.ID}, Nonce: "all"}, 1)
	if late := j.listed(EventQuery{Destination: "late"}); len(late) != 2 {
		t.Errorf("the destination has %d events of two webhooks, want 2", len(late))
	}
}

func TestCopyEvictsNoPayload(t *testing.T) {
	t.Parallel()
	j := keepingJournal(t, Plan{MaxEvents: 10}, PayloadReplayWindow)
	bare := report(j, j.send(1, 9).Event.ID.Seq, DeliverySucceeded)
	bare.SetPayload, bare.Form = true, PayloadNone
	j.apply(0, bare)
	var ids []EventID
	for range 9 {
		ids = append(ids, j.attempt(j.send(1, 9).Event, DeliverySucceeded).ID)
	}
	j.apply(0, aDestination("late"))
	r := j.apply(0, ReplayTo{Tenant: 1, Destination: 2, Events: ids[6:], PayloadBytes: MaxReplayToBytes, Nonce: "n"})
	assert.Equal(t, "copies, in place of the event without a payload", r.Count, 1)
	if r.Source == nil {
		t.Error("Source = nil, want the destination whose quota stopped the replay")
	}
	if j.m.EventPayload(1, ids[0]) == nil {
		t.Error("the oldest payload was evicted, want it kept")
	}
}

func TestReplayWorkCountsDestinations(t *testing.T) {
	t.Parallel()
	d := fannedJournal(t, Plan{}).m.Directory()
	for events, want := range map[int]int{10: 30, MaxEventsPerCommand: MaxEntryWork} {
		if got := d.ExtraWork(ReplayEvents{Tenant: 1, Events: make([]EventID, events)}); got != want {
			t.Errorf("%d events have the work %d, want %d", events, got, want)
		}
	}
}

func TestReplayToCountsEventsThatAreGone(t *testing.T) {
	t.Parallel()
	j := lateJournal(t, Plan{}, typed("e", "order.made", 1))
	cmd := j.replayAllTo(lateDestination, "n")
	cmd.Events = append(cmd.Events, EventID{99, 1})
	if r := j.apply(0, cmd); r.Count != 1 || r.Gone != 1 {
		t.Errorf("%d are replayed, and %d are gone, want 1 of each", r.Count, r.Gone)
	}
}

// TestReplayToAfterAResendOfAnUnmatchedEvent: the events of the first request and of the resend have different nonces, so only a
// dedupe record shows that they are one webhook.
func TestReplayToAfterAResendOfAnUnmatchedEvent(t *testing.T) {
	t.Parallel()
	for level, wantQueued := range map[RaiseFeatureLevel]int{toLevel7: 2, toLevel8: 1} { // level 7 is released with the fault
		j := fannedJournal(t, Plan{})
		j.apply(0, level)
		j.apply(0, keepWholePayloads)
		j.apply(0, typed("e", "other", 3)) // no destination matches
		j.apply(0, j.replayAllTo(2, "to billing"))
		j.apply(0, j.edit(3, func(s *Source) { s.EventTypes = nil }))
		j.apply(0, typed("e", "other", 2)) // the third destination gets the resend

		j.apply(0, j.replayAllTo(1, "to default"))

		queued := j.listed(EventQuery{Destination: DefaultDestination, Status: EventQueued})
		assert.Equal(t, "events for the first destination in "+level.Version, len(queued), wantQueued)
	}
}
