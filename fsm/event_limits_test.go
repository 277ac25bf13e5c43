package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

// smallRoom is a room that a test can fill.
var smallRoom = Plan{MaxEvents: MaxEventsPerTenant, MaxEventBytes: MaxEventBytesPerTenant}

// pretend adds to the totals of tenant 1 and of its source 1, as if such events were stored.
func (j *journal) pretend(more eventTotals) {
	t := j.m.events.tenants[1]
	j.m.events.tenants[1] = eventTotals{count: t.count + more.count, bytes: t.bytes + more.bytes,
		settledCount: t.settledCount + more.settledCount, settledBytes: t.settledBytes + more.settledBytes}
	count, bytes := more.unsettled()
	j.m.events.addToSource(1, sourceTotals{queued: count, bytes: bytes, queuedBytes: bytes})
}

func (j *journal) deliver(n int) (delivered []*Event) {
	for range n {
		delivered = append(delivered, j.attempt(j.send(1, 2_000).Event, DeliverySucceeded))
	}
	return delivered
}

func TestAWeekendFitsWithoutASetting(t *testing.T) {
	t.Parallel()
	const orderBytes = 8_300
	for _, sources := range []int{1, 3} {
		j := sharedJournal(t, Plan{}, sources)
		history := j.deliver(1)[0]
		j.pretend(eventTotals{count: 2_500_000, bytes: 2_500_000 * orderBytes})
		r := j.send(1, orderBytes)
		if r.Outcome != EventAccepted || j.attempt(r.Event, DeliveryRetry).Kept[0].Answer == "" {
			t.Errorf("%d sources: %+v", sources, r)
		}
		j.pretend(eventTotals{count: 2_500_000})
		if r := j.send(1, 1); r.Outcome != StorageFull || r.Limit != DefaultMaxEvents {
			t.Errorf("%d sources, beyond the default: %+v", sources, r)
		}
		if j.advance(j.m.ClockMs() + dayMs); j.m.Event(1, history.ID) == nil {
			t.Errorf("%d sources: the backlog has replaced a delivered event", sources)
		}
	}
}

func TestDeliveredEventsStayWithinTheirOwnRoom(t *testing.T) {
	t.Parallel()
	for name, full := range map[string]eventTotals{
		"count": {count: MaxEventsPerTenant, settledCount: MaxEventsPerTenant},
		"bytes": {bytes: MaxEventBytesPerTenant, settledBytes: MaxEventBytesPerTenant},
	} {
		for plan, want := range map[Plan]int{{}: 5, {MaxEvents: 1 << 20}: 25, {MaxEventBytes: 1 << 30}: 25} {
			j := sharedJournal(t, plan, 1)
			j.deliver(5)
			j.pretend(full)
			j.deliver(20)
			what := fmt.Sprintf("%s, %+v: kept events", name, plan)
			got := j.m.Events(EventProcessed)
			if want == 25 {
				assert.Equal(t, what, got, want)
			} else {
				assert.AtMost(t, what, got, want)
			}
		}
	}
}

func TestADrainedBacklogGivesItsRoomBackSlowly(t *testing.T) {
	t.Parallel()
	const backlog, kept = maxTrimmed + 50, 10
	j := sharedJournal(t, Plan{}, 1)
	j.advance(noon2026 + dayMs)
	delivered := j.deliver(backlog)
	j.pretend(eventTotals{count: MaxEventsPerTenant - kept, settledCount: MaxEventsPerTenant - kept})
	j.send(1, 1)
	for _, step := range []struct {
		afterMs int64
		want    int
	}{{trimAfterMs - 1, backlog - 1}, {1, 49}, {trimEveryMs - 1, 49}, {1, kept}} {
		if due, ok := j.m.ReapDueMs(); !ok || due > j.m.ClockMs()+trimEveryMs {
			t.Errorf("an idle leader commits no entry before %d", due)
		}
		if j.advance(j.m.ClockMs() + step.afterMs); j.m.Events(EventProcessed) != step.want {
			t.Errorf("%+v: %d events are kept", step, j.m.Events(EventProcessed))
		}
	}
	if _, due := j.m.trimDueMs(); due || j.m.Event(1, delivered[backlog-kept].ID) == nil {
		t.Errorf("another step is due (%t), or the newest events are gone", due)
	}
}

func TestAPlanLimitsAllEvents(t *testing.T) {
	t.Parallel()
	for _, plan := range []Plan{{MaxEvents: 20}, {MaxEventBytes: 20 * 2_550}} {
		j := sharedJournal(t, plan, 1)
		j.deliver(30)
		queued, r := j.fill(1, 2_000)
		what := fmt.Sprintf("%+v", plan)
		assert.MustEqual(t, what+": queued events", len(queued), 20)
		assert.MustEqual(t, what+": outcome", r.Outcome, StorageFull)
		assert.MustEqual(t, what+": delivered events", j.m.Events(EventProcessed), 0)
		for _, e := range queued {
			j.attempt(e, DeliveryFailed)
		}
		j.apply(0, PutPlan{Plan{Name: "p", MaxEvents: plan.MaxEvents / 4, MaxEventBytes: plan.MaxEventBytes / 4}})
		if r := j.send(1, 2_000); r.Outcome != EventAccepted || j.m.Events(EventFailed) != 19 {
			t.Errorf("%+v, lowered: %v, and %d dead letters are left", plan, r.Outcome, j.m.Events(EventFailed))
		}
	}
}

func TestTheWarningNamesThePlansLimit(t *testing.T) {
	t.Parallel()
	j := sharedJournal(t, Plan{MaxEvents: 10}, 1)
	for range 8 {
		if got := warningsOf(j.m); got != "" {
			t.Fatalf("too early: %s", got)
		}
		j.send(1, 1)
	}
	if e := eventBySeq(j.m, 9); e == nil || !strings.HasPrefix(e.Detail, `{"count":8,"limit":10,`) {
		t.Errorf("the warning is %+v", e)
	}
}

func TestLimitsOfEventsNeedLevel5(t *testing.T) {
	t.Parallel()
	assert.Equal(t, "level for MaxEvents", RequiredLevel(PutPlan{Plan{MaxEvents: 1}}), Level5)
	assert.Equal(t, "level for MaxEventBytes", RequiredLevel(PutPlan{Plan{MaxEventBytes: 1}}), Level5)
	assert.Equal(t, "level for MaxStoredBytes", RequiredLevel(PutPlan{Plan{MaxStoredBytes: 1}}), 1)
}
