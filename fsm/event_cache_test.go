package fsm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// cachingJournal has a new tenant with one source and a plan, at Level7.
func cachingJournal(tb testing.TB, plan Plan) *journal {
	j := keepingJournal(tb, plan, PayloadReplayWindow)
	j.apply(0, toLevel7)
	return j
}

// deliverLarge delivers events of 100 KB, a second apart.
func (j *journal) deliverLarge(n int) (ids []EventID) {
	for range n {
		j.advance(j.m.ClockMs() + 1_000)
		ids = append(ids, j.attempt(j.send(1, 100_000).Event, DeliverySucceeded).ID)
	}
	return ids
}

// wantKept checks what is left of each event: P with its payload, e without it, and - for nothing.
func (j *journal) wantKept(t *testing.T, ids []EventID, want string) {
	t.Helper()
	got := []byte(strings.Repeat("-", len(ids)))
	for i, id := range ids {
		if e := j.m.Event(1, id); e != nil {
			got[i] = "eP"[min(1, len(e.Payload))]
		}
	}
	if string(got) != want {
		t.Errorf("the events are %s, want %s", got, want)
	}
}

// eachByteLimit runs a test for each limit of bytes, with a tenant that has room for five large payloads.
func eachByteLimit(t *testing.T, test func(*testing.T, *journal)) {
	const room = 550_000
	for name, plan := range map[string]Plan{"default": {}, "maxEventBytes": {MaxEventBytes: room}, "maxStoredBytes": {MaxStoredBytes: room}} {
		t.Run(name, func(t *testing.T) {
			j := cachingJournal(t, plan)
			if used := int64(MaxEventBytesPerTenant - room + 100_000); name == "default" { // a delivery may exceed that limit
				j.pretend(eventTotals{bytes: used, settledBytes: used})
			}
			test(t, j)
		})
	}
}

func TestPayloadGoesBeforeItsEvent(t *testing.T) {
	t.Parallel()
	eachByteLimit(t, func(t *testing.T, j *journal) {
		ids := j.deliverLarge(8)
		j.wantKept(t, ids, "eeePPPPP")
		if got, want := j.m.Arrivals(1).OldestPayloadAtMs, j.m.Event(1, ids[3]).ReceivedAtMs; got != want {
			t.Errorf("the oldest payload is of %d, want %d", got, want)
		}
		j.wantChanged(t, 0, ForgetEvent{Tenant: 1, Event: ids[0]}, 1)
		j.advance(j.m.ClockMs() + ReplayWindowMs)
		j.wantKept(t, append(ids, j.deliverLarge(6)...), "--------ePPPPP")
	})
}

func TestLimitOfEventsRemovesWholeEvents(t *testing.T) {
	t.Parallel()
	j := cachingJournal(t, Plan{MaxEvents: 4, MaxEventBytes: 350_000})
	j.wantKept(t, j.deliverLarge(7), "---ePPP")
}

func TestFullTenantReplaysAllToANewDestination(t *testing.T) {
	t.Parallel()
	eachByteLimit(t, func(t *testing.T, j *journal) {
		kept := j.deliverLarge(8)[3:]
		j.apply(0, aDestination("late"))
		before := j.m.StoredBytes(1)
		for page := range slices.Chunk(kept, 2) {
			j.wantChanged(t, 0, ReplayTo{Tenant: 1, Destination: 2, Events: page, PayloadBytes: MaxReplayToBytes, Nonce: "n"}, int64(len(page)))
			for _, e := range j.listed(EventQuery{Status: EventQueued}) {
				j.apply(0, report(j, e.ID.Seq, DeliverySucceeded))
			}
			j.apply(0, typed(fmt.Sprint("live", j.m.Index()), "order.made", 1))
		}
		j.advance(j.m.ClockMs() + trimAfterMs + trimEveryMs)
		if grown := j.m.StoredBytes(1) - before; grown > 50_000 {
			t.Errorf("the tenant has grown by %d bytes", grown)
		}
	})
}

func TestReplayLeavesRoomForLiveWebhooks(t *testing.T) {
	t.Parallel()
	j := cachingJournal(t, Plan{MaxEventBytes: 1_250_000})
	ids := j.deliverLarge(12)
	j.apply(0, aDestination("late"))
	slices.Reverse(ids) // no order costs a payload that is not copied yet
	if r := j.apply(0, ReplayTo{Tenant: 1, Destination: 2, Events: ids, PayloadBytes: MaxReplayToBytes, Nonce: "n"}); r.Source == nil {
		t.Errorf("%d copies do not reach the quota", r.Count)
	}
	j.wantKept(t, ids, "eeeeeePPPPPP")
	if r := j.send(1, 100_000); r.Outcome != EventAccepted {
		t.Errorf("a live webhook gets %v", r.Outcome)
	}
}

func TestDeliveredPayloadsGiveWayToUnmatchedOnes(t *testing.T) {
	t.Parallel()
	j := cachingJournal(t, Plan{MaxEventBytes: 650_000})
	ids := j.deliverLarge(20)[14:]
	j.setPatterns("none")
	for range 5 {
		ids = append(ids, j.send(1, 100_000).Event.ID)
	}
	j.wantKept(t, ids, "eeeeePPPPPP")
}

func TestEventsOfLevel6JoinTheCache(t *testing.T) {
	t.Parallel()
	j := keepingJournal(t, Plan{MaxEventBytes: 350_000}, PayloadReplayWindow)
	ids := j.deliverLarge(4)
	reopen(t, j)
	j.apply(0, toLevel7)
	j.send(1, 100_000) // before any event is sorted
	j.wantKept(t, ids, "-ePP")
	dueMs, _ := j.m.ReapDueMs()
	j.advance(dueMs)
	if got, want := j.m.Arrivals(1).OldestPayloadAtMs, j.m.Event(1, ids[2]).ReceivedAtMs; got != want {
		t.Errorf("the oldest payload is of %d, want %d", got, want)
	}
}

func TestEvictPayloadsSparesUndeliveredEvents(t *testing.T) {
	t.Parallel()
	j := cachingJournal(t, Plan{})
	ids := append([]EventID{j.send(1, 9).Event.ID, j.attempt(j.send(1, 9).Event, DeliveryFailed).ID}, j.deliverLarge(4)...)
	j.setPatterns("none")
	ids = append(ids, j.send(1, 9).Event.ID)
	if r := j.apply(0, EvictPayloads{j.m.LargestCache(), 150_000}); r.Count != 2*100_500 {
		t.Errorf("%d bytes are freed, want two payloads and their answers", r.Count)
	}
	j.wantKept(t, ids, "PPeePPP")
	j.apply(0, EvictPayloads{1, 1 << 40})
	if j.wantKept(t, ids, "PPeeeeP"); j.m.LargestCache() != 0 {
		t.Error("the leader would go on")
	}
	j.pretend(eventTotals{count: MaxEventsPerTenant - 3, settledCount: MaxEventsPerTenant - 3})
	j.apply(0, EvictPayloads{j.m.LargestCache(), 1 << 40})
	j.wantKept(t, ids, "PP--eeP")
}

// TestCacheIsTheSameAfterARestore: a machine that is restored or restarted again and again evicts like one that never stops.
func TestCacheIsTheSameAfterARestore(t *testing.T) {
	t.Parallel()
	for seed := range uint64(12) {
		pick := rand.New(rand.NewPCG(seed, 7)).IntN
		plan := []Plan{{MaxEvents: 15}, {MaxEventBytes: 25_000}, {MaxStoredBytes: 25_000}}[seed%3]
		steady, restored := lateJournal(t, plan), lateJournal(t, plan)
		for step := range 550 {
			cmd := cacheCommand(steady, pick)
			if step == 100 {
				cmd = toLevel7
			} else if step == 400 {
				cmd = toLevel8
			} else if !steady.m.directory.HasLevel(RequiredLevel(cmd)) {
				continue
			}
			atMs := steady.m.ClockMs() + []int64{0, 0, 1, 1, 4 * hourMs}[pick(5)]
			steady.apply(atMs, cmd)
			switch restored.apply(atMs, cmd); step % 20 {
			case 0:
				restored.m = mustRestore(t, written(t, restored.m.Snapshot()))
			case 10:
				reopen(t, restored)
			}
		}
		state := func(m *Machine) string {
			return fmt.Sprintln(m.Digest(), m.events.tenants, dump(m), indexKeys(m.events))
		}
		if got, want := state(restored.m), state(steady.m); got != want {
			t.Fatalf("seed %d: %s", seed, diff(got, want))
		}
	}
}

func cacheCommand(j *journal, pick func(int) int) Command {
	switch kind, due := pick(40), j.m.DueEvents(j.m.ClockMs(), upTo(1)); {
	case kind == 0:
		return EvictPayloads{1, int64(1 + pick(4_000))}
	case kind == 1:
		return ForceDelete{1, "dst_late"}
	case kind == 2:
		return aDestination("late", "invoice.*")
	case kind < 20 && len(due) > 0:
		return report(j, due[pick(len(due))].ID.Seq, DeliverySucceeded)
	}
	cmd := level6EventCommand(j, pick)
	if c, ok := cmd.(AcceptEvent); ok {
		c.Payload = make([]byte, 1+pick(1_500))
		if j.m.directory.HasLevel(Level8) {
			c.APIVersion = []string{"", "old", "new"}[pick(3)]
		}
		return c
	}
	return cmd
}
