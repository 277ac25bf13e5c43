package fsm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

// TestSweepingIsTheSameAfterARestore has more records expire than one entry removes. A snapshot leaves them out, so a
// restored node has less to remove. It must still remove the same events at the same time, because results show them.
func TestSweepingIsTheSameAfterARestore(t *testing.T) {
	t.Parallel()
	plan := Plan{EventRetentionMs: ttlMs, PayloadRetentionMs: ttlMs / 2}
	j := connectedJournal(t, plan)
	j.apply(noon2026, UpdateTenant{Tenant: 1, SetPayloadPolicy: true, PayloadPolicy: PayloadRawDebugWindow})
	j.apply(noon2026, anEvent("e"))
	e := eventBySeq(j.m, 1)
	j.apply(noon2026, IgnoreEvents{Tenant: 1, Events: []EventID{e.ID}})
	for i := range 4 * MaxReapPerEntry {
		id := recordID(fmt.Sprint("k", i))
		j.apply(noon2026, Claim{ID: id, Owner: "o", Token: tok(1), LeaseMs: leaseMs, TTLMs: ttlMs})
		j.apply(noon2026, Complete{ID: id, Token: tok(1), Status: 200, Headers: []byte("{}"), Body: []byte("1"), TTLMs: 1})
	}
	now := noon2026 + ttlMs/2
	j.advance(now - 1)
	restored := mustRestore(t, written(t, j.m.Snapshot()))
	for _, entry := range [][]Command{
		nil, {ReplayEvents{Tenant: 1, Events: []EventID{e.ID}, Nonce: "n"}}, {repetition("e")},
	} {
		j.index++
		for _, m := range []*Machine{j.m, restored} {
			if _, _, err := m.Apply(j.index, 1, encodeEntry(now, entry...)); err != nil {
				t.Fatal(err)
			}
		}
		if got, want := dumpEvents(restored), dumpEvents(j.m); !slices.Equal(got, want) || restored.Digest() != j.m.Digest() {
			t.Fatalf("after %d entries, digests %x and %x:\nrestored %v\n   other %v", j.index, restored.Digest(), j.m.Digest(), got, want)
		}
	}
}

// TestALargeEventTakesThePlaceOfManySmallOnes: only unsettled events can keep a new event out.
func TestALargeEventTakesThePlaceOfManySmallOnes(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{})
	const settled = 2*MaxEventPayloadBytes/512 + 100
	for i := range settled {
		j.apply(noon2026, anEvent(fmt.Sprint("e", i)))
		j.apply(noon2026, IgnoreEvents{Tenant: 1, Events: []EventID{eventBySeq(j.m, uint64(i+1)).ID}})
	}
	full := j.m.events.tenants[1]
	full.bytes = MaxEventBytesPerTenant // as if there were more besides
	j.m.events.tenants[1] = full
	large := anEvent("large")
	large.Payload = make([]byte, MaxEventPayloadBytes)
	if r := j.apply(noon2026, large); r.Outcome != EventAccepted {
		t.Errorf("a large event beside %d that are settled: %+v", settled, r)
	}
	if eventBySeq(j.m, settled) == nil {
		t.Error("more are dropped than there must")
	}
}

// TestNothingIsDroppedInVain: if a new event cannot fit, no other event is removed for it.
func TestNothingIsDroppedInVain(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{})
	j.apply(noon2026, anEvent("dead letter"))
	j.apply(noon2026, report(j, 1, DeliveryFailed))
	full := j.m.events.tenants[1]
	full.bytes = MaxEventBytesPerTenant // as if others were queued
	j.m.events.tenants[1] = full
	large := anEvent("large")
	large.Payload = make([]byte, MaxEventPayloadBytes)
	if r := j.apply(noon2026, large); r.Outcome != StorageFull || eventBySeq(j.m, 1) == nil {
		t.Errorf("%+v; the dead letter is %+v", r, eventBySeq(j.m, 1))
	}
	if r := j.apply(noon2026, anEvent("small")); r.Outcome != EventAccepted || eventBySeq(j.m, 1) != nil {
		t.Errorf("%+v; the dead letter is %+v", r, eventBySeq(j.m, 1))
	}
}

// TestReportsBelongToTheirReplay: an attempt that began before a replay does not count as the replay's.
func TestReportsBelongToTheirReplay(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{})
	j.apply(noon2026, UpdateTenant{Tenant: 1, SetPayloadPolicy: true, PayloadPolicy: PayloadRawDebugWindow})
	j.apply(noon2026, anEvent("e"))
	late := report(j, 1, DeliverySucceeded)
	ids := []EventID{late.Event}
	j.apply(noon2026, IgnoreEvents{Tenant: 1, Events: ids})
	j.apply(noon2026, ReplayEvents{Tenant: 1, Events: ids, Nonce: "again"})
	stale := j.apply(noon2026, late)
	if assert.Equal(t, "outcome of a report from before the replay", stale.Outcome, Conflict) {
		assert.Equal(t, "status after that report", stale.Event.Status, EventQueued)
		assert.Equal(t, "attempts after that report", stale.Event.Attempts, 0)
	}
	late.Attempt.Replay = "again"
	if r := j.apply(noon2026, late); r.Outcome != AttemptNoted || r.Event.Status != EventProcessed {
		t.Errorf("that of the replay: %+v, %+v", r, r.Event)
	}
}

// TestLiftingASuspensionIsAChange: the dispatcher learns that held events are due.
func TestLiftingASuspensionIsAChange(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{})
	j.apply(noon2026, UpdateTenant{Tenant: 1, SetSuspended: true, Suspended: true})
	before := j.m.EventVersion()
	j.apply(noon2026, UpdateTenant{Tenant: 1, SetSuspended: true})
	if j.m.EventVersion() == before {
		t.Error("the version of events stays")
	}
}

// TestPayloadsEndAsAnnounced: an undelivered payload ends at the same time before and after the warning, and then it is removed.
func TestPayloadsEndAsAnnounced(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{EventRetentionMs: ttlMs, PayloadRetentionMs: ttlMs / 2})
	j.apply(noon2026, anEvent("e"))
	endsAt := func() int64 { return j.m.directory.PayloadEndsAtMs(eventBySeq(j.m, 1)) }
	if got := endsAt(); got != 0 {
		t.Errorf("the payload of a queued event ends at %d", got)
	}
	j.apply(noon2026, report(j, 1, DeliveryFailed))
	ends := endsAt()
	if ends != j.m.clockMs+ttlMs/2 {
		t.Fatalf("the payload ends %d ms after the last attempt", ends-j.m.clockMs)
	}
	now := noon2026 + ends - j.m.clockMs
	j.advance(noon2026 + ttlMs/2*WarnPercent/100)
	if e := eventBySeq(j.m, 1); !e.Expiring || endsAt() != ends {
		t.Errorf("after the warning (%v) it ends at %d, not at %d", e.Expiring, endsAt(), ends)
	}
	j.advance(now - 1)
	if e := eventBySeq(j.m, 1); e.Form == PayloadNone {
		t.Error("it was removed too early")
	}
	j.advance(now)
	if e := eventBySeq(j.m, 1); e.Form != PayloadNone || endsAt() != 0 {
		t.Errorf("it was not removed: %+v", e)
	}
}

func TestAnswersGoWithThePayload(t *testing.T) {
	t.Parallel()
	deliver := func(form PayloadForm) func(*journal) {
		return func(j *journal) {
			c := report(j, 1, DeliverySucceeded)
			c.SetPayload, c.Form = true, form
			j.apply(noon2026, c)
		}
	}
	for name, c := range map[string]struct {
		then func(*journal)
		want string
	}{
		"delivered": {deliver(PayloadNone), ""},
		"redacted":  {deliver(PayloadPartial), "sealed"},
		"failed":    {func(j *journal) { j.apply(noon2026, report(j, 1, DeliveryFailed)) }, "sealed"},
		"ignored":   {func(j *journal) { j.apply(noon2026, IgnoreEvents{Tenant: 1, Events: []EventID{{1, 7}}}) }, "sealed"},
		"expired":   {func(j *journal) { deliver(PayloadWhole)(j); j.advance(noon2026 + DefaultPayloadRetentionMs) }, ""},
	} {
		j := connectedJournal(t, Plan{})
		j.apply(noon2026, anEvent("e"))
		before := j.apply(noon2026, report(j, 1, DeliveryRetry)).Event
		c.then(j)
		if got := eventBySeq(mustRestore(t, written(t, j.m.Snapshot())), 1).Kept[0].Answer; got != c.want {
			t.Errorf("%s: the answer is %q, want %q", name, got, c.want)
		}
		if before.Kept[0].Answer != "sealed" {
			t.Errorf("%s: the event was changed in place", name)
		}
	}
}

// TestAnswersNeedRoom: events that were accepted while there was room must not grow far beyond it.
func TestAnswersNeedRoom(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		plan  Plan
		bytes int64
		want  string
	}{
		"at the bound, as a busy tenant always is": {Plan{}, MaxEventBytesPerTenant, "sealed"},
		"beyond the bound":                         {Plan{}, MaxEventBytesPerTenant + MaxEventPayloadBytes, ""},
		"the plan is full":                         {Plan{MaxStoredBytes: 10_000}, 10_000, ""},
	} {
		j := connectedJournal(t, c.plan)
		j.apply(noon2026, anEvent("e"))
		totals := j.m.events.tenants[1]
		totals.bytes = c.bytes // as if there were more besides
		j.m.events.tenants[1] = totals
		if got := j.apply(noon2026, report(j, 1, DeliveryRetry)).Event.Kept[0].Answer; got != c.want {
			t.Errorf("%s: the answer is %q, want %q", name, got, c.want)
		}
	}
}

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
