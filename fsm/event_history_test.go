package fsm

import (
	"fmt"
	"slices"
	"testing"
)

// historyJournal has a new tenant with one source and a plan. The source takes only payments.
func historyJournal(tb testing.TB, plan Plan, level RaiseFeatureLevel) *journal {
	j := cachingJournal(tb, plan)
	j.apply(0, level)
	j.setPatterns("payment.*")
	return j
}

// missLarge accepts an event of 100 KB that no destination takes.
func (j *journal) missLarge() EventID {
	c := typed(fmt.Sprint(j.m.Index()), "other", 1)
	c.Payload = make([]byte, 100_000)
	return j.apply(j.m.ClockMs()+1_000, c).Event.ID
}

func TestDeliveredAndUnmatchedPayloadsGoByAge(t *testing.T) {
	t.Parallel()
	for level, want := range map[RaiseFeatureLevel]string{toLevel7: "-PeeePPeeePPePP", toLevel8: "eeeeeeeePPPPPPP"} {
		j := historyJournal(t, Plan{MaxEventBytes: 750_000}, level)
		var ids []EventID
		for range 3 {
			ids = append(ids, j.missLarge(), j.missLarge())
			ids = append(ids, j.deliverLarge(3)...)
		}
		j.wantKept(t, ids, want)
	}
}

func TestOnlyBytesLimitTheHistoryOfADefaultTenant(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		plan  Plan
		level RaiseFeatureLevel
		want  string
	}{
		{Plan{}, toLevel7, "--PP"},
		{Plan{}, toLevel8, "PPPP"},
		{Plan{MaxEvents: MaxEventsPerTenant + 1}, toLevel8, "---P"},
	} {
		j := historyJournal(t, c.plan, c.level)
		j.pretend(eventTotals{count: MaxEventsPerTenant, settledCount: MaxEventsPerTenant - 1})
		j.wantKept(t, j.deliverLarge(4), c.want)
	}
}

func TestSmallEventsLeaveTheNewestTheirPayloads(t *testing.T) {
	t.Parallel()
	j := historyJournal(t, Plan{MaxEventBytes: 40_000}, toLevel8)
	var ids []EventID
	for range 200 {
		j.advance(j.m.ClockMs() + 1_000)
		ids = append(ids, j.attempt(j.send(1, 2_000).Event, DeliverySucceeded).ID)
	}
	j.wantKept(t, ids[195:], "PPPPP")
	kept := slices.IndexFunc(ids, func(id EventID) bool { return j.m.Event(1, id) != nil })
	if n := len(ids) - kept; n < 30 {
		t.Errorf("the history has %d events, want at least 30", n)
	}
	if got, want := j.m.HistorySinceMs(1), j.m.Event(1, ids[kept]).ReceivedAtMs; got != want {
		t.Errorf("the history begins at %d, want %d", got, want)
	}
}

func TestLowDiskEvictsNoUnmatchedPayload(t *testing.T) {
	t.Parallel()
	j := historyJournal(t, Plan{}, toLevel8)
	ids := []EventID{j.missLarge(), j.missLarge(), j.missLarge()}
	ids = append(ids, j.deliverLarge(2)...)
	j.pretend(eventTotals{bytes: MaxEventBytesPerTenant, settledBytes: MaxEventBytesPerTenant}) // as after a large backlog
	j.apply(0, EvictPayloads{j.m.LargestCache(), 1 << 40})
	j.wantKept(t, ids, "PPP--")
	if tenant := j.m.LargestCache(); tenant != 0 {
		t.Errorf("the leader would go on with tenant %d", tenant)
	}
}

func TestEachDuplicateIsOneWebhook(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		level       RaiseFeatureLevel
		destination string
		want        int64
	}{{toLevel7, "", 4}, {toLevel8, "", 2}, {toLevel8, "second", 2}} {
		j := historyJournal(t, Plan{}, c.level)
		j.must(aDestination("second"))
		for nonce := range uint64(3) {
			j.apply(0, typed("thrice", "payment.succeeded", 1+nonce))
		}
		j.m = mustRestore(t, written(t, j.m.Snapshot()))
		log := j.m.EventLog()
		counts := log.Count(EventQuery{Tenant: 1, Destination: c.destination})
		log.Close()
		if len(counts) != 1 || counts[0].DuplicateWebhooks != c.want {
			t.Errorf("level %d, destination %q: the counts are %+v, want %d duplicate webhooks", c.level.Level, c.destination, counts, c.want)
		}
	}
}

func TestDuplicateInAnotherAPIVersionIsNoted(t *testing.T) {
	t.Parallel()
	j := historyJournal(t, Plan{}, toLevel8)
	source, nonce := j.m.directory.SourceByID(1), uint64(0)
	send := func(id, version string, want ...string) {
		t.Helper()
		nonce++
		c := typed(id, "payment.succeeded", nonce)
		c.APIVersion = version
		j.apply(0, c)
		if got := j.m.MixedVersions(source); !slices.Equal(got, want) {
			t.Errorf("after %s in version %q the versions are %q, want %q", id, version, got, want)
		}
	}
	send("a", "old")
	send("a", "old")
	send("a", "")
	send("b", "")
	send("b", "new")
	send("c", "new")
	send("a", "new", "old", "new")
	before := j.m.StoredBytes(1)
	send("c", "old", "new", "old")
	if grown := j.m.StoredBytes(1) - before; grown != 16 { // the date of the duplicate
		t.Errorf("the second note has cost %d bytes, want 16", grown)
	}
	j.advance(j.m.ClockMs() + mixedVersionsMs)
	send("d", "new")
}

func TestWarningOfAnOutageWithoutAnAttempt(t *testing.T) {
	t.Parallel()
	const kind = "destination.failing"
	j := historyJournal(t, Plan{}, toLevel8)
	j.addWarningsSource()
	warn := WarnOfOutage{Tenant: 1, Event: j.attempt(j.send(1, 9).Event, DeliveryRetry).ID}
	j.apply(j.m.ClockMs()+OutageMs-1, warn)
	j.wantWarned(t, kind)
	j.apply(j.m.ClockMs()+1, warn)
	j.apply(0, warn)
	j.wantWarned(t, kind, "default")

	// An attempt that was in flight succeeds after the failure that has paused the destination.
	warn.Event = j.attempt(j.send(1, 9).Event, DeliveryRetry).ID
	j.attempt(j.send(1, 9).Event, DeliverySucceeded)
	j.apply(j.m.ClockMs()+OutageMs, warn)
	j.apply(0, warn)
	j.wantWarned(t, kind, "default", "default")
	if r := j.apply(0, WarnOfOutage{Tenant: 1, Event: j.send(1, 9).Event.ID}); r.Outcome != Conflict {
		t.Errorf("an event without an attempt gives %v, want a conflict", r.Outcome)
	}
}
