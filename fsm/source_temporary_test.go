package fsm

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/syllecta/syllecta/internal/assert"
)

func aTemporary(name string, patterns ...string) PutSource {
	put := aDestination(TemporaryPrefix+name, patterns...)
	put.Source.CallbackURL = ListenerURL
	return put
}

// listeningJournal is a fannedJournal at level 9, with a source for warnings.
func listeningJournal(tb testing.TB, plan Plan) *journal {
	j := warnedJournal(tb, plan)
	j.must(toLevel7, toLevel8, toLevel9)
	return j
}

func (j *journal) eventsWhere(isTemporary bool) (found []*Event) {
	eachEvent(j.m.rows, func(e *Event) bool {
		if e.Temporary() == isTemporary {
			found = append(found, e)
		}
		return true
	})
	return found
}

// production describes all that a temporary destination must not change.
func (j *journal) production() (lines []string) {
	for _, e := range j.eventsWhere(false) {
		id := e.ProviderID
		if e.Provider == OwnProvider {
			id = "" // it may name an event's number
		}
		lines = append(lines, fmt.Sprintln(id, e.Type, e.Destination, e.Status, e.PayloadBytes(), e.Duplicates))
	}
	return append(lines, fmt.Sprintln(j.m.events.tenants, j.m.UsageDays(1, 0, 1<<30)[0].Count(MeterEvents)))
}

// Two machines get the same webhooks under tight limits. Whatever happens to the temporary destinations of one, their providers get
// the same responses, and their other destinations have the same events and warnings.
func TestTemporaryDestinationsChangeNothingElse(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		plan := Plan{MaxEventBytes: 40_000, MaxEvents: 30, MonthlyEvents: 45, HoldEvents: true, EventRetentionMs: 3 * dayMs}
		plain, listened := listeningJournal(t, plan), listeningJournal(t, plan)
		if rapid.Bool().Draw(rt, "level 10") {
			plain.must(raiseToLevel10)
			listened.must(raiseToLevel10)
		}
		listened.must(aTemporary("a"))

		for step := range rapid.IntRange(1, 120).Draw(rt, "steps") {
			now := plain.m.ClockMs() + rapid.SampledFrom([]int64{0, 1, 1, 5_000, 5_000, dayMs}).Draw(rt, "later")
			plain.advance(now)
			listened.advance(now)
			listened.apply(now, drawTemporaryCommand(rt, listened))

			if replay, ok := drawReplayToTemporary(rt, listened); ok {
				listened.apply(now, replay)
			}

			commandOf := drawProductionCommand(rt, uint64(step+1))
			want, got := plain.apply(now, commandOf(plain)), listened.apply(now, commandOf(listened))
			if got.Outcome != want.Outcome {
				rt.Fatalf("step %d: the outcome is %v, want %v", step, got.Outcome, want.Outcome)
			}
			if got, want := listened.production(), plain.production(); !slices.Equal(got, want) {
				rt.Fatalf("step %d: production has\n%s\nwant\n%s", step, got, want)
			}
		}

		checkEventIndexes(rt, listened.m)
		restored := mustRestore(t, written(t, listened.m.Snapshot()))
		if got, want := dump(restored), dump(listened.m); got != want {
			rt.Fatalf("restored\n%s\nwant\n%s", diff(got, want), diff(want, got))
		}
		checkEventIndexes(rt, restored)
	})
}

func drawProductionCommand(rt *rapid.T, nonce uint64) func(*journal) Command {
	webhook := typed(fmt.Sprint(rapid.IntRange(0, 60).Draw(rt, "id")),
		rapid.SampledFrom([]string{"order.made", "invoice.paid", "unwanted"}).Draw(rt, "type"), nonce)
	webhook.Payload = make([]byte, rapid.SampledFrom([]int{10, 3_000}).Draw(rt, "bytes"))
	isReport := rapid.IntRange(0, 2).Draw(rt, "kind") == 0
	which := rapid.IntRange(0, 99).Draw(rt, "event")
	result := drawResult(rt)
	return func(j *journal) Command {
		if events := j.eventsWhere(false); isReport && len(events) > 0 {
			return reportOf(j, events[which%len(events)], result)
		}
		return webhook
	}
}

var raiseToLevel10 = RaiseFeatureLevel{Level: Level10, Version: "0.10.0"}

func replayToTemporary(j *journal, e *Event, nonce string) ReplayTo {
	to := j.m.Directory().TemporaryDestinations(nil)[0]
	return ReplayTo{Tenant: 1, Destination: to.ID, Events: []EventID{e.ID}, PayloadBytes: MaxReplayToBytes, Nonce: nonce}
}

func drawReplayToTemporary(rt *rapid.T, j *journal) (_ ReplayTo, ok bool) {
	events := j.eventsWhere(false)
	if len(events) == 0 || len(j.m.Directory().TemporaryDestinations(nil)) == 0 || !j.m.Directory().HasLevel(Level10) {
		return ReplayTo{}, false
	}
	return replayToTemporary(j, rapid.SampledFrom(events).Draw(rt, "replayed"), fmt.Sprint(j.index)), true
}

func TestReplayToTemporaryDestination(t *testing.T) {
	t.Parallel()
	j := listeningJournal(t, Plan{})
	j.must(raiseToLevel10)
	yesterday := j.apply(0, typed("e", "order.made", 1)).Event
	j.must(aTemporary("a"))

	assert.Equal(t, "replayed", j.apply(0, replayToTemporary(j, yesterday, "first")).Count, 1)
	copied := j.eventsWhere(true)[0]
	assert.Equal(t, "the size of the copy's payload", copied.PayloadBytes(), yesterday.PayloadBytes())
	delivered := reportOf(j, copied, DeliverySucceeded)
	delivered.Attempt.Replay = copied.Replay
	assert.Equal(t, "the delivery", j.apply(0, delivered).Outcome, AttemptNoted)
	assert.Equal(t, "replayed by the same request", j.apply(0, replayToTemporary(j, yesterday, "first")).Count, 0)
	assert.Equal(t, "replayed by another request", j.apply(0, replayToTemporary(j, yesterday, "second")).Count, 1)
	assert.Equal(t, "copies", len(j.eventsWhere(true)), 1)
	assert.Equal(t, "the copy's status", j.eventsWhere(true)[0].Status, EventQueued)

	j.erase(yesterday)
	assert.Equal(t, "the copy is erased", j.eventsWhere(true)[0].Erased(), true)
}

func drawResult(rt *rapid.T) DeliveryResult {
	return DeliveryResult(rapid.IntRange(1, int(deliveryResultEnd)-1).Draw(rt, "result"))
}

func reportOf(j *journal, e *Event, result DeliveryResult) ReportAttempt {
	return ReportAttempt{Tenant: 1, Event: e.ID, Number: e.Attempts + 1, Result: result, NextAtMs: j.m.ClockMs() + 5_000}
}

func drawTemporaryCommand(rt *rapid.T, j *journal) Command {
	put := aTemporary(rapid.SampledFrom([]string{"a", "b"}).Draw(rt, "name"))
	existing := j.m.Directory().Source(1, put.Source.PublicID)
	events := j.eventsWhere(true)
	if existing == nil || len(events) == 0 {
		return put
	}
	e := rapid.SampledFrom(events).Draw(rt, "copy")
	switch rapid.IntRange(0, 14).Draw(rt, "temporary kind") {
	case 0:
		return RemoveTemporary{Tenant: 1, PublicID: put.Source.PublicID}
	case 1:
		return j.edit(existing.ID, func(s *Source) { s.Disabled = !s.Disabled })
	case 2:
		return ReplayEvents{Tenant: 1, Events: []EventID{e.ID}, Nonce: fmt.Sprint(j.index)}
	case 3:
		return IgnoreEvents{Tenant: 1, Events: []EventID{e.ID}}
	case 5:
		return ForgetEvent{Tenant: 1, Event: e.ID}
	case 6:
		return WarnOfOutage{Tenant: 1, Event: e.ID}
	case 7:
		own := typed(e.ProviderID, "order.made", j.index)
		own.To, own.Synthetic = existing.ID, true
		return own
	default:
		return reportOf(j, e, drawResult(rt))
	}
}

func TestTemporaryDestinationGetsEachNewWebhookOnce(t *testing.T) {
	t.Parallel()
	j := listeningJournal(t, Plan{})
	j.apply(0, typed("before", "order.made", 1))
	j.must(aTemporary("all"), aTemporary("invoices", "invoice.*"))
	for nonce, id := range []string{"before", "new", "new"} {
		j.apply(0, typed(id, "order.made", uint64(2+nonce)))
	}
	j.apply(0, typed("unwanted", "invoice-like", 5))

	var got []string
	for _, e := range j.eventsWhere(true) {
		got = append(got, e.ProviderID+" "+e.Destination)
	}
	if want := []string{"new listen_all", "unwanted listen_all"}; !slices.Equal(got, want) {
		t.Errorf("the copies are %q, want %q", got, want)
	}
	j.wantCopies(t, "unwanted", "*:ignored listen_all:queued")
}

func TestTemporaryDestinationDropsItsOldestEvents(t *testing.T) {
	t.Parallel()
	j := listeningJournal(t, Plan{})
	j.must(aTemporary("a"))
	own := anEvent("")
	own.To, own.Payload = j.m.directory.lastSource, make([]byte, 1<<20)
	for own.Nonce = 1; own.Nonce <= 40; own.Nonce++ {
		own.ProviderID = fmt.Sprint(own.Nonce)
		assert.Equal(t, "outcome", j.apply(0, own).Outcome, EventAccepted)
	}
	kept := j.eventsWhere(true)
	assert.Equal(t, "events", len(kept), MaxTemporaryBytes>>20-1)
	assert.Equal(t, "the newest event", kept[len(kept)-1].ProviderID, "40")
}

func TestTemporaryDestinationGoesWithItsEvents(t *testing.T) {
	t.Parallel()
	j := listeningJournal(t, Plan{})
	put := aTemporary("a")
	j.must(put)
	for range MaxEventsPerCommand + 1 {
		j.send(1, 1)
	}
	j.attempt(j.eventsWhere(true)[0], DeliverySucceeded)

	remove := RemoveTemporary{Tenant: 1, PublicID: put.Source.PublicID}
	assert.Equal(t, "the first step", j.apply(0, remove).Outcome, EventsChanged)
	assert.Equal(t, "the second step", j.apply(0, remove).Outcome, OK)
	assert.Equal(t, "copies", len(j.eventsWhere(true)), 0)
	assert.Equal(t, "destinations", len(j.m.Directory().TemporaryDestinations(nil)), 0)
	assert.Equal(t, "the index of the last erasure", j.m.ErasedIndex(), 0)
}

func TestTemporaryDestinationsHaveTheirOwnLimit(t *testing.T) {
	t.Parallel()
	j := listeningJournal(t, Plan{})
	for i := range MaxTemporaryDestinations {
		j.must(aTemporary(fmt.Sprint(i)))
	}
	assert.Equal(t, "one more", j.apply(0, aTemporary("more")).Outcome, LimitReached)
	j.must(aDestination("lasting"))
}

func TestEventForOneDestination(t *testing.T) {
	t.Parallel()
	j := listeningJournal(t, Plan{})
	j.must(aTemporary("a"))
	own := typed("own", "order.made", 1)
	own.To, own.Synthetic = j.m.Directory().Source(1, "dst_billing").ID, true
	j.apply(0, own)
	j.wantCopies(t, "own", "billing:queued")

	own.To = j.m.Directory().Source(1, "src_own").ID
	assert.Equal(t, "for another source", j.apply(0, own).Outcome, NotFound)
}

func TestErasureReachesTemporaryCopies(t *testing.T) {
	t.Parallel()
	j := listeningJournal(t, Plan{})
	j.must(aTemporary("a"))
	j.erase(j.apply(0, typed("e", "order.made", 1)).Event)
	assert.Equal(t, "the copy is erased", j.eventsWhere(true)[0].Erased(), true)
}

func TestCountsLeaveTemporaryEventsOut(t *testing.T) {
	t.Parallel()
	j := listeningJournal(t, Plan{})
	j.must(aTemporary("a"))
	j.apply(0, typed("e", "order.made", 1))
	log := j.m.EventLog()
	defer log.Close()
	for _, destination := range []string{"", "listen_a"} {
		counts := log.Count(EventQuery{Tenant: 1, Destination: destination})
		if len(counts) != 1 || counts[0].Events != 1 {
			t.Errorf("the counts for the destination %q are %+v, want one event", destination, counts)
		}
	}
	assert.Equal(t, "listed events", len(j.listed(EventQuery{})), 2)
	assert.Equal(t, "listed events without copies", len(j.listed(EventQuery{OnlyLasting: true})), 1)
}
