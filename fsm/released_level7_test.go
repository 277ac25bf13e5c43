package fsm

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cespare/xxhash/v2"
)

// TestRulesOfLevel7 applies a long history at level 7. Release 1dc4285 ran this file and wrote the golden hashes. They include the
// commands, so a changed generator or helper fails the test, too. Each round begins with what the earlier levels have left.
func TestRulesOfLevel7(t *testing.T) {
	t.Parallel()
	const rounds = 24
	parts := []string{"commands", "digest", "results beyond the digest", "snapshots"}
	var got []byte
	effective := make(map[CommandType]bool)
	for round := range uint64(rounds) {
		for _, hash := range level7History(t, round, effective) {
			got = binary.LittleEndian.AppendUint64(got, hash)
		}
	}
	want := golden(t, "history_v7", got)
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
		if RequiredLevel(g.cmd) == Level7 && !effective[Bare(g.cmd).commandType()] {
			t.Errorf("no %T of level 7 has an effect in the history", Bare(g.cmd))
		}
	}
}

// level7History applies one round, and returns its hashes. It notes in effective which commands of level 7 have had an effect.
func level7History(t *testing.T, round uint64, effective map[CommandType]bool) []uint64 {
	const steps = 900
	random := rand.NewPCG(round, 7)
	pick := func(n int) int { return int(random.Uint64() % uint64(n)) }
	j := connectedJournal(t, Plan{})
	sent, results, snapshots := xxhash.New(), xxhash.New(), xxhash.New()
	for step := 1; step <= steps; step++ {
		pauseMs := []int64{0, 1, 1_000, 20_000}[pick(4)]
		if pick(50) == 0 {
			pauseMs = []int64{280_000, 3_600_000, dayMs, 3 * dayMs, 7 * dayMs}[pick(5)]
		}
		cmd := level7Command(j, pick)
		r := j.apply(j.m.ClockMs()+pauseMs, cmd)
		fmt.Fprintf(sent, "%d %s", pauseMs, Encode(cmd))
		fmt.Fprintln(results, r.State, r.Attempt, r.EarlierAttemptMs, r.SoleOwner, r.EarlierDeclined, r.Gone)
		if step%100 == 0 { // the last snapshot alone would miss what has expired or was evicted
			fmt.Fprintln(snapshots, hashOfSections(sectionsOf(t, j.m)))
		}
		if RequiredLevel(cmd) == Level7 && hadEffectAtLevel7(cmd, &r) {
			effective[Bare(cmd).commandType()] = true
		}
	}
	return []uint64{sent.Sum64(), j.m.Digest(), results.Sum64(), snapshots.Sum64()}
}

func hadEffectAtLevel7(cmd Command, r *Result) bool {
	if _, evicts := cmd.(EvictPayloads); evicts {
		return r.Count > 0
	}
	return r.Outcome == AttemptNoted || hadEffect(cmd, r)
}

// level7Command draws the next command. It and the functions that it calls must never change.
func level7Command(j *journal, pick func(int) int) Command {
	if d := j.m.Directory(); !d.HasLevel(Level7) {
		if d.HasLevel(Level6) && pick(80) == 0 {
			return toLevel7
		}
		return level6Command(j, pick)
	}
	switch kind := pick(40); {
	case kind < 4:
		return level7RecordCommand(pick)
	case kind < 6:
		return level6SourceCommand(j, pick)
	case kind == 6:
		return EvictPayloads{Tenant: TenantID(1 + pick(8)/7), Bytes: []int64{1, 2_000, 1 << 30}[pick(3)]}
	case kind == 7:
		return Audited{goldenBy, ForceDelete{Tenant: 1, PublicID: []string{"src_1", "dst_defaultd0", "dst_defaultd1"}[pick(3)]}}
	case kind < 18:
		return level7Report(j, pick)
	case kind < 28:
		return withFilterVersion(j, pick, level6EventCommand(j, pick))
	default:
		return withFilterVersion(j, pick, level6Command(j, pick))
	}
}

// level7RecordCommand has short leases, so that claims take declined locks over.
func level7RecordCommand(pick func(int) int) Command {
	id, token := recordID("declined"), tok(byte(pick(2)))
	switch kind := pick(8); {
	case kind < 4:
		return Claim{ID: id, Owner: fmt.Sprint(pick(2)), Token: token, LeaseMs: 30_000, TTLMs: dayMs}
	case kind < 7:
		return Renew{ID: id, Token: token, LeaseMs: 1_000, Declined: true, NewAttempt: pick(6) == 0}
	default:
		return Renew{ID: id, Token: token, KeepLease: true, NewAttempt: true}
	}
}

// level7Report prefers a queued event, so that the cache of payloads fills, and outages begin and end.
func level7Report(j *journal, pick func(int) int) Command {
	for back := range min(j.m.acceptedEvents, 12) {
		e := eventBySeq(j.m, j.m.acceptedEvents-back)
		if e == nil || e.Status != EventQueued {
			continue
		}
		if pick(2) == 0 {
			return report(j, e.ID.Seq, DeliverySucceeded)
		}
		c := report(j, e.ID.Seq, DeliveryRetry)
		c.Excused = pick(3) > 0
		return c
	}
	return withFilterVersion(j, pick, level6EventCommand(j, pick))
}

// withFilterVersion gives a command the version of the filters that a proposer would have seen. One version in ten is outdated.
func withFilterVersion(j *journal, pick func(int) int, cmd Command) Command {
	d, outdated := j.m.Directory(), uint64(pick(10)/9)
	switch c := Bare(cmd).(type) {
	case AcceptEvent:
		if source := d.SourceByID(c.Source); source != nil {
			c.Filters = d.FilterVersion(d.Destinations(source)...) + outdated
		}
		return c
	case ReplayEvents:
		c.Filters = d.FilterVersion(d.Sources(c.Tenant)...) + outdated
		return Audited{goldenBy, c}
	case ReplayTo:
		if to := d.SourceByID(c.Destination); to != nil {
			c.Filters = d.FilterVersion(to) + outdated
		}
		return Audited{goldenBy, c}
	default:
		return cmd
	}
}

// TestLimitsOfLevel7 pins the limits that decide a result, but that the history is too small or too coarse to reach.
func TestLimitsOfLevel7(t *testing.T) {
	t.Parallel()
	got := fmt.Appendln(nil, OutageMs, ReplayWindowMs, MaxEventsPerCommand, MaxDestinations)
	if want := golden(t, "limits_v7", got); !bytes.Equal(got, want) {
		t.Errorf("the limits are\n%swant\n%s", got, want)
	}
}
