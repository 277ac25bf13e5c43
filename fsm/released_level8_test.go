package fsm

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cespare/xxhash/v2"
)

// TestRulesOfLevel8 applies a long history at level 8. Release 1e7d4f0 ran this file and wrote the golden hashes. They include the
// commands, so a changed generator or helper fails the test, too. Each round begins with what the earlier levels have left.
func TestRulesOfLevel8(t *testing.T) {
	t.Parallel()
	const rounds = 24
	parts := []string{"commands", "digest", "results beyond the digest", "snapshots"}
	var got []byte
	effective := make(map[CommandType]bool)
	for round := range uint64(rounds) {
		for _, hash := range level8History(t, round, effective) {
			got = binary.LittleEndian.AppendUint64(got, hash)
		}
	}
	want := golden(t, "history_v8", got)
	if len(got) != len(want) {
		t.Fatalf("the history has %d bytes of hashes, want %d", len(got), len(want))
	}
	for i := range rounds * len(parts) {
		if g, w := got[8*i:][:8], want[8*i:][:8]; !bytes.Equal(g, w) {
			t.Fatalf("round %d: the hash of the %s is %x, want %x; a rule, a format or the generator has changed",
				i/len(parts), parts[i%len(parts)], g, w)
		}
	}
	for _, g := range goldenCommands {
		if RequiredLevel(g.cmd) == Level8 && !effective[Bare(g.cmd).commandType()] {
			t.Errorf("no %T of level 8 has an effect in the history", Bare(g.cmd))
		}
	}
}

// level8History applies one round, and returns its hashes. It notes in effective which commands of level 8 have had an effect.
func level8History(t *testing.T, round uint64, effective map[CommandType]bool) []uint64 {
	const steps = 1200
	random := rand.NewPCG(round, 8)
	pick := func(n int) int { return int(random.Uint64() % uint64(n)) }
	j := connectedJournal(t, Plan{})
	if round == 0 {
		j = afterReplayOfAResend(t)
	}
	sent, results, snapshots := xxhash.New(), xxhash.New(), xxhash.New()
	for step := 1; step <= steps; step++ {
		pauseMs := []int64{0, 1, 1_000, 20_000}[pick(4)]
		if pick(50) == 0 {
			pauseMs = []int64{280_000, 3_600_000, dayMs, 3 * dayMs, 7 * dayMs}[pick(5)]
		}
		cmd := level8Command(j, pick)
		r := j.apply(j.m.ClockMs()+pauseMs, cmd)
		fmt.Fprintf(sent, "%d %s", pauseMs, Encode(cmd))
		fmt.Fprintln(results, r.State, r.Attempt, r.EarlierAttemptMs, r.SoleOwner, r.EarlierDeclined, r.Gone)
		if step%50 == 0 { // the last snapshot alone would miss what has expired or was evicted
			fmt.Fprintln(snapshots, hashOfSections(sectionsOf(t, j.m)))
		}
		if RequiredLevel(cmd) == Level8 && hadEffect(cmd, &r) {
			effective[Bare(cmd).commandType()] = true
		}
	}
	return []uint64{sent.Sum64(), j.m.Digest(), results.Sum64(), snapshots.Sum64()}
}

// afterReplayOfAResend has replayed a resent unmatched webhook to the first destination. Random commands are unlikely to do that.
func afterReplayOfAResend(t *testing.T) *journal {
	j := fannedJournal(t, Plan{})
	j.apply(0, toLevel8)
	j.apply(0, keepWholePayloads)
	j.apply(0, typed("resent", "other", 3))
	j.apply(0, j.replayAllTo(2, "to billing"))
	j.apply(0, j.edit(3, func(s *Source) { s.EventTypes = nil }))
	j.apply(0, typed("resent", "other", 2))
	j.apply(0, j.replayAllTo(1, "to default"))
	return j
}

// level8Command draws the next command. It and the functions that it calls must never change.
func level8Command(j *journal, pick func(int) int) Command {
	if d := j.m.Directory(); !d.HasLevel(Level8) {
		if d.HasLevel(Level7) && pick(100) == 0 {
			return toLevel8
		}
		return level7Command(j, pick)
	}
	switch kind := pick(40); {
	case kind < 8:
		return level8Event(j, pick)
	case kind < 11:
		return level8Warning(j, pick)
	case kind < 14:
		return level8Replay(j, pick)
	case kind == 14: // these limits make the history evict, by its bytes alone or also by its count
		plan := Plan{Name: "p", MaxEvents: int64(pick(2)) * 30, MaxEventBytes: int64(1+pick(3)) * 8_000}
		return Audited{goldenBy, PutPlan{plan}}
	case kind == 15:
		return EvictPayloads{Tenant: 1, Bytes: []int64{1, 2_000, 1 << 30}[pick(3)]}
	default:
		return level7Command(j, pick)
	}
}

// level8Event has few ids, so that duplicates come in other API versions. Its payload may outweigh the rest of the event.
func level8Event(j *journal, pick func(int) int) Command {
	c := typed(fmt.Sprint("v", pick(12)), []string{"invoice.paid", "order.sent", "unwanted"}[pick(3)], uint64(1+pick(40)))
	c.APIVersion = []string{"", "2025-09-30.clover", "2026-03-25.dahlia"}[pick(3)]
	c.Payload = bytes.Repeat([]byte("sealed"), 1+pick(3)*200)
	c.Refused = [][]FilterID{nil, {1, 2}}[pick(2)]
	return withFilterVersion(j, pick, c)
}

// level8Warning prefers an event whose attempt has failed.
func level8Warning(j *journal, pick func(int) int) Command {
	for back := range min(j.m.acceptedEvents, 12) {
		e := eventBySeq(j.m, j.m.acceptedEvents-back)
		if e != nil && (e.Attempts > 0 || pick(12) == 0) {
			return WarnOfOutage{Tenant: e.Tenant, Event: e.ID}
		}
	}
	return WarnOfOutage{Tenant: 1, Event: EventID{Seq: j.m.acceptedEvents + 1}}
}

// level8Replay replays the latest events to the first destination. Some of them are unmatched.
func level8Replay(j *journal, pick func(int) int) Command {
	c := ReplayTo{Tenant: 1, Destination: 1, PayloadBytes: 20_000, Nonce: fmt.Sprint(pick(9))}
	for back := range min(j.m.acceptedEvents, 6) {
		if e := eventBySeq(j.m, j.m.acceptedEvents-back); e != nil && e.Tenant == 1 {
			c.Events = append(c.Events, e.ID)
		}
	}
	if len(c.Events) == 0 {
		return level8Event(j, pick)
	}
	return withFilterVersion(j, pick, c)
}

// TestLimitsOfLevel8 pins the limits that decide a result, but that the history is too small or too coarse to reach.
func TestLimitsOfLevel8(t *testing.T) {
	t.Parallel()
	got := fmt.Appendln(nil, MaxAPIVersionBytes, mixedVersionsMs, eventFixedBytes, rewarnMs)
	for _, plan := range []Plan{{}, {MaxEventBytes: 1 << 40}, {MaxEvents: 300_000}} {
		j := connectedJournal(t, plan)
		j.apply(0, toLevel8)
		d := j.m.Directory()
		limits := d.EventLimits(d.Tenant(1))
		for _, count := range []int{MaxEventsPerTenant + 1, DefaultMaxEvents + 1} {
			got = fmt.Appendln(got, limits.exceededBy(eventTotals{count: count, settledCount: count}))
		}
	}
	if want := golden(t, "limits_v8", got); !bytes.Equal(got, want) {
		t.Errorf("the limits are\n%swant\n%s", got, want)
	}
}
