package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// sharedJournal is at level 5, and its tenant has that many sources.
func sharedJournal(tb testing.TB, plan Plan, sources int) *journal {
	j := connectedJournal(tb, plan)
	j.apply(0, toLevel5)
	plan.Name = "p"
	j.apply(0, PutPlan{plan}) // again, for the limits that need the level
	for range sources - 1 {
		j.addSource()
	}
	return j
}

func (j *journal) addSource() {
	s := aSource()
	s.Name = fmt.Sprint("s", j.m.directory.lastSource+1)
	s.PublicID = "src_" + s.Name
	j.apply(0, PutSource{Source: s})
}

func (j *journal) send(source SourceID, bytes int) Result {
	c := anEvent(fmt.Sprint("e", j.m.Index()))
	c.Source, c.Payload = source, make([]byte, bytes)
	return j.apply(0, c)
}

func (j *journal) attempt(e *Event, v DeliveryResult) *Event {
	return j.apply(0, ReportAttempt{Tenant: 1, Event: e.ID, Number: e.Attempts + 1, Result: v,
		Attempt: Attempt{StatusCode: 500, Answer: strings.Repeat("a", 500)}}).Event
}

// fill sends events until one is refused.
func (j *journal) fill(source SourceID, bytes int) (accepted []*Event, refusal Result) {
	for {
		r := j.send(source, bytes)
		if r.Outcome != EventAccepted {
			return accepted, r
		}
		if accepted = append(accepted, r.Event); int64(len(accepted))*r.Event.size() > 2*MaxEventBytesPerTenant {
			j.tb.Fatal("the room is too large to fill")
		}
	}
}

func TestDeliveredEventsMakeRoom(t *testing.T) {
	t.Parallel()
	const limit = 200_000
	j := connectedJournal(t, Plan{MaxStoredBytes: limit})
	dead := j.attempt(j.send(1, 10).Event, DeliveryFailed)
	for r := j.send(1, 10); r.Outcome == EventAccepted; r = j.send(1, 10) {
		j.attempt(r.Event, DeliverySucceeded)
	}
	put := Complete{ID: recordID("put"), Status: 200, Headers: emptyHeaders, Body: make([]byte, 20_000), TTLMs: ttlMs}
	if r, ok := j.m.ReplayResult(put, 0); !ok || r.Outcome != StoredBytesExceeded {
		t.Fatalf("level 1 predicts %+v", r)
	}
	j.apply(0, toLevel5)
	if r, ok := j.m.ReplayResult(put, 0); ok {
		t.Errorf("level 5 predicts %+v", r)
	}
	for _, c := range []struct {
		cmd  Command
		want Outcome
	}{{claimBy("a", tok(1)), Granted}, {put, Stored}, {anEvent("new"), EventAccepted}} {
		what := fmt.Sprintf("%T", c.cmd)
		assert.Equal(t, what+": outcome", j.apply(0, c.cmd).Outcome, c.want)
		stored := j.m.StoredBytes(1)
		assert.AtMost(t, what+": stored bytes", stored, limit)
		assert.AtLeast(t, what+": stored bytes", stored, limit-2_000)
	}
	assert.NotEqual(t, "the dead letter", j.m.Event(1, dead.ID), nil)
	assert.Equal(t, "the oldest delivered event", eventBySeq(j.m, 2), nil)
	assert.NotEqual(t, "the newest delivered event", eventBySeq(j.m, j.m.acceptedEvents-1), nil)
	_, refusal := j.fill(1, 10)
	assert.Equal(t, "the refusal's outcome", refusal.Outcome, StoredBytesExceeded)
	assert.Equal(t, "the refusal's source", refusal.Source, nil)
	assert.AtLeast(t, "stored bytes at the refusal", j.m.StoredBytes(1), limit)
	assert.Equal(t, "reclaimable bytes at the refusal", j.m.ReclaimableBytes(1), 0)
}

func TestOneCommandMakesBoundedRoom(t *testing.T) {
	t.Parallel()
	j := sharedJournal(t, Plan{}, 1)
	j.setDestination("")
	for range maxEvictedPerEvent + 10 {
		j.send(1, 1)
	}
	j.apply(0, PutPlan{Plan{Name: "p", MaxStoredBytes: j.m.StoredBytes(1) - j.m.ReclaimableBytes(1) + 1}})
	j.apply(0, Complete{ID: recordID("put"), Status: 200, Headers: emptyHeaders, Body: make([]byte, 300_000), TTLMs: ttlMs})
	if left := j.m.Events(EventIgnored); left != 10 {
		t.Errorf("%d events are left", left)
	}
}

func TestASourceUsesOnlyItsShare(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	for name, c := range map[string]struct {
		plan        Plan
		bytes       int
		room, limit int64
		want        Outcome
	}{
		"the tenant's bytes": {smallRoom, 1 << 20, MaxEventBytesPerTenant, MaxEventsPerTenant, StorageFull},
		"the plan's bytes":   {Plan{MaxStoredBytes: 200_000}, 100, 200_000, 200_000, StoredBytesExceeded},
	} {
		j := sharedJournal(t, c.plan, 50)
		dead := j.attempt(j.send(2, c.bytes).Event, DeliveryFailed)
		held := j.attempt(j.send(3, c.bytes).Event, DeliveryDisable)
		queued, r := j.fill(1, c.bytes)
		assert.Equal(t, name+": the refusal's outcome", r.Outcome, c.want)
		assert.Equal(t, name+": the refusal's limit", r.Limit, c.limit)
		if assert.NotEqual(t, name+": the refusal's source", r.Source, nil) {
			assert.Equal(t, name+": the refusal's source id", r.Source.ID, 1)
		}
		assert.Equal(t, name+": the refusal's count", r.Count, int64(len(queued)))
		if got := warningsOf(j.m); got != "events.waiting.80_percent" {
			t.Errorf("%s: warnings are %q", name, got)
		}
		if part := 100 * j.m.events.sources[1].bytes / c.room; part < 60 || part > 66 {
			t.Errorf("%s: the source has %d %%", name, part)
		}
		for _, e := range queued {
			for range 9 {
				e = j.attempt(e, DeliveryRetry)
			}
			j.attempt(e, DeliveryFailed)
		}
		for range 100 {
			if r := j.send(1, c.bytes); r.Outcome == EventAccepted {
				j.attempt(r.Event, DeliveryFailed)
			}
		}
		for i := range 30 {
			if r := j.send(SourceID(2+i%3), c.bytes); r.Outcome != EventAccepted {
				t.Fatalf("%s: another source gets %+v", name, r)
			}
		}
		if j.m.Event(1, dead.ID) == nil || j.m.Event(1, held.ID) == nil {
			t.Errorf("%s: another source has lost an event", name)
		}
		if r := j.apply(0, claimBy("a", tok(1))); r.Outcome != Granted || j.m.StoredBytes(1) > c.room {
			t.Errorf("%s: a claim gets %v at %d bytes", name, r.Outcome, j.m.StoredBytes(1))
		}
	}
}

func TestASourceUsesOnlyItsShareOfTheCount(t *testing.T) {
	t.Parallel()
	j := sharedJournal(t, Plan{}, 2)
	j.m.events.sources[1] = sourceTotals{queued: DefaultMaxEvents/3*2 - 9} // as if they were there
	if queued, r := j.fill(1, 1); len(queued) != 9 || r.Outcome != StorageFull {
		t.Errorf("after %d events: %+v", len(queued), r)
	}
	if r := j.send(2, 1); r.Outcome != EventAccepted {
		t.Errorf("the other source gets %+v", r)
	}
}

func TestASourceBesideOneThatHasAllTheRoom(t *testing.T) {
	t.Parallel()
	const limit = 200_000
	j := sharedJournal(t, Plan{MaxStoredBytes: limit}, 1)
	own := aSource()
	own.PublicID, own.Provider = "src_own", OwnProvider
	j.apply(0, PutSource{Source: own})
	if j.fill(1, 1_000); j.m.StoredBytes(1) < limit {
		t.Errorf("the only source got %d bytes", j.m.StoredBytes(1))
	}
	j.addSource()
	if queued, _ := j.fill(3, 1_000); len(queued) < 20 || j.m.StoredBytes(1) > limit*4/3 {
		t.Errorf("the new source got %d events, the tenant %d bytes", len(queued), j.m.StoredBytes(1))
	}
}

func TestTheLargestSourcePaysWhenNoRoomIsLeft(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	j := sharedJournal(t, smallRoom, 10)
	queued, _ := j.fill(1, 1<<20)
	j.attempt(queued[0], DeliveryFailed)
	j.attempt(queued[1], DeliveryFailed)
	for id := SourceID(2); j.m.Event(1, queued[0].ID) != nil; id++ {
		if got, r := j.fill(id, 1<<20); len(got) == 0 || id == 10 {
			t.Fatalf("source %d gets %+v", id, r)
		}
	}
	if bytes := j.m.events.tenants[1].bytes; bytes > MaxEventBytesPerTenant || bytes < MaxEventBytesPerTenant-4<<20 {
		t.Errorf("a dead letter was dropped at %d bytes", bytes)
	}
}

func TestAWarningReplacesNoEventOfADisabledSource(t *testing.T) {
	t.Parallel()
	j := sharedJournal(t, Plan{MonthlyClaims: 1, MaxEvents: MaxEventsPerTenant}, 1)
	own := aSource()
	own.PublicID, own.Provider = "src_own", OwnProvider
	j.apply(0, PutSource{Source: own})
	held := j.attempt(j.send(1, 1).Event, DeliveryDisable)
	totals := j.m.events.tenants[1]
	totals.count = MaxEventsPerTenant // as if others were queued
	j.m.events.tenants[1] = totals
	if j.apply(0, claimBy("a", tok(1))); j.m.Event(1, held.ID) == nil {
		t.Error("the event is gone")
	}
}

func TestAnOutageCostsASourceWithOldDeadLettersNothing(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	for name, c := range map[string]struct {
		plan  Plan
		bytes int
		room  int64
	}{
		"the tenant's bytes": {smallRoom, 1 << 20, MaxEventBytesPerTenant},
		"the plan's bytes":   {Plan{MaxStoredBytes: 400_000}, 1_000, 400_000},
	} {
		j := sharedJournal(t, c.plan, 3)
		for j.m.events.sources[1].bytes < c.room/2 {
			j.attempt(j.send(1, c.bytes).Event, DeliveryFailed)
		}
		dead := j.m.events.sources[1].failed
		j.advance(j.m.ClockMs() + hourMs)
		queued, _ := j.fill(2, c.bytes)
		for _, e := range queued {
			j.attempt(e, DeliveryFailed)
		}
		before := j.m.events.sources[2].count()
		for range 20 {
			if r := j.send(2, c.bytes); r.Outcome == EventAccepted {
				j.attempt(r.Event, DeliveryFailed)
			}
			r := j.send(1, c.bytes)
			if r.Outcome != EventAccepted {
				t.Fatalf("%s: the source that delivers gets %v", name, r.Outcome)
			}
			j.attempt(r.Event, DeliverySucceeded)
		}
		if got := j.m.events.sources; got[1].failed != dead || got[2].count() > before {
			t.Errorf("%s: %d of %d dead letters are left; the failing source grew from %d to %d", name, got[1].failed, dead, before, got[2].count())
		}
		j.fill(1, c.bytes)
		if r := j.send(3, c.bytes); r.Outcome != EventAccepted || j.m.StoredBytes(1)-j.m.ReclaimableBytes(1) > c.room*9/10 {
			t.Errorf("%s: with two outages the third source gets %v at %d bytes", name, r.Outcome, j.m.StoredBytes(1))
		}
	}
}
