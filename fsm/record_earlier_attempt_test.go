package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

func TestTakeoversInheritTheEarlierAttempt(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	j.apply(0, toLevel6)
	j.apply(0, SetWallOffset{OffsetMs: dayMs})
	expect := func(what string, afterMs int64, owner string, token byte, want int64) {
		t.Helper()
		if r := j.apply(j.m.ClockMs()+afterMs, claimBy(owner, tok(token))); r.Outcome != Granted || r.EarlierAttemptMs != want {
			t.Errorf("%s: %v, earlier attempt at %d, want %d", what, r.Outcome, r.EarlierAttemptMs, want)
		}
	}
	renew := func(token byte, newAttempt bool) {
		j.apply(j.m.ClockMs()+7, Renew{ID: recordID("k"), Token: tok(token), KeepLease: true, NewAttempt: newAttempt})
	}
	first := noon2026 + dayMs
	expect("the first lock", 0, "a", 1, 0)
	expect("its claim again", 5, "a", 9, 0)
	j.apply(0, SetWallOffset{OffsetMs: 2 * dayMs})
	expect("a takeover after an outage", leaseMs, "b", 2, first)
	expect("its claim again", 5, "b", 9, first)
	renew(2, false)
	renew(1, true) // of a holder that has lost the lock
	j.m = mustRestore(t, written(t, j.m.Snapshot()))
	expect("its claim after a snapshot", 5, "b", 9, first)
	expect("a second takeover", leaseMs, "c", 3, first)

	before := j.m.Snapshot()
	renew(3, true)
	second := j.m.wallMs()
	expect("a takeover after a new attempt", leaseMs, "d", 4, second)
	j.apply(0, Release{ID: recordID("k"), Token: tok(4)})
	expect("after a release", 0, "e", 5, 0)
	expect("after the TTL", 3*dayMs, "f", 6, 0)

	j.m = mustRestore(t, written(t, before))
	expect("in a snapshot from before the new attempt", leaseMs, "d", 4, first)
}

// The date of a lock that is no first attempt may be later than the work, so a takeover must not report it.
func TestEarlierAttemptOfLocksBelowLevel6(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name    string
		level   uint32
		holders int64
		want    int64
	}{
		{"level 1 does not know a first attempt", 1, 1, 0},
		{"a takeover at level 1", 1, 2, 0},
		{"a first attempt at level 5", Level5, 1, noon2026},
		{"a takeover at level 5", Level5, 2, 0},
	} {
		j := newJournal(t)
		j.apply(0, RaiseFeatureLevel{Level: tt.level, Version: "v"})
		for i := range tt.holders {
			if r := j.apply(noon2026+i*leaseMs, claimBy("a", tok(1))); r.Outcome != Granted || r.EarlierAttemptMs != 0 {
				t.Errorf("%s: below level 6, the claim gave %+v, want Granted with EarlierAttemptMs 0", tt.name, r)
			}
		}
		j.apply(j.m.ClockMs()+7, Renew{ID: recordID("k"), Token: tok(1), KeepLease: true, NewAttempt: true})
		j.apply(0, toLevel6)
		for range 2 {
			if r := j.apply(j.m.ClockMs()+leaseMs, claimBy("b", tok(2))); r.Outcome != Granted || r.EarlierAttemptMs != tt.want {
				t.Errorf("%s: %v, earlier attempt at %d, want %d", tt.name, r.Outcome, r.EarlierAttemptMs, tt.want)
			}
		}
	}
}

func TestSoleOwner(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		level        uint32
		below, after string // the owners of the holders below level 6, and at it
		want         bool
	}{
		{Level5, "", "a", false},
		{Level5, "", "aa", true},
		{Level5, "", "aaaa", true},
		{Level5, "", "ab", false},
		{Level5, "", "abb", false},
		{Level5, "", "aba", false},
		{Level5, "a", "a", true},
		{Level5, "aa", "a", false},
		{1, "a", "a", false},
	} {
		j := newJournal(t)
		j.apply(0, RaiseFeatureLevel{Level: tt.level, Version: "v"})
		var last Claim
		var got bool
		for i, owner := range tt.below + tt.after {
			if i == len(tt.below) {
				j.apply(0, toLevel6)
			}
			last = claimBy(string(owner), tok(byte(i+1)))
			got = j.apply(j.m.ClockMs()+leaseMs, last).SoleOwner
			j.m = mustRestore(t, written(t, j.m.Snapshot()))
		}
		again := j.apply(j.m.ClockMs(), last)
		what := fmt.Sprintf("%+v: ", tt)
		assert.Equal(t, what+"SoleOwner of the last claim", got, tt.want)
		assert.Equal(t, what+"SoleOwner of its repetition", again.SoleOwner, tt.want)
		assert.Equal(t, what+"Reentered of its repetition", again.Reentered, true)
	}
}

func TestRecordsNameTheEarlierHolder(t *testing.T) {
	t.Parallel()
	for level, want := range map[uint32]string{Level5: "", Level6: "b"} {
		j := newJournal(t)
		j.apply(0, RaiseFeatureLevel{Level: level, Version: "v"})
		j.apply(noon2026, claimBy("a", tok(1)))
		second := j.apply(noon2026+leaseMs, claimBy("b", tok(2)))
		j.apply(noon2026+2*leaseMs, claimBy("c", tok(3)))
		expect := func(what string, earlier Holder) {
			t.Helper()
			if earlier == "" || want == "" {
				if string(earlier) != want {
					t.Errorf("level %d, %s: the earlier holder is %q, want %q", level, what, earlier, want)
				}
				return
			}
			owner, fence, dateMs := earlier.Fields()
			assert.Equal(t, what+": owner of the earlier holder", owner, want)
			assert.Equal(t, what+": fence of the earlier holder", fence, second.Fence)
			assert.Equal(t, what+": date of the earlier holder", dateMs, noon2026+leaseMs)
		}
		j.m = mustRestore(t, written(t, j.m.Snapshot()))
		expect("the lock", j.m.View(recordID("k")).Earlier)
		j.apply(0, Complete{ID: recordID("k"), Token: tok(3), Status: 200, Headers: []byte("{}"), Body: []byte("1"), TTLMs: dayMs})
		j.m = mustRestore(t, written(t, j.m.Snapshot()))
		expect("the result", j.m.View(recordID("k")).Record.Earlier)
	}
}

func TestATakeoverLearnsOfADecline(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		level uint32
		steps string // after the first claim
		want  bool   // of the last claim
	}{
		{Level7, "takeover", false},
		{Level7, "decline takeover", true},
		{Level6, "decline takeover", false},
		{Level7, "decline renew takeover", true},
		{Level7, "decline begin takeover", false},
		{Level7, "decline reenter takeover", false},
		{Level7, "decline takeover reenter", true},
		{Level7, "decline takeover begin reenter", false},
		{Level7, "decline takeover takeover", false},
		{Level7, "decline takeover decline takeover", true},
		{Level7, "decline expire", false},
	} {
		j, c := newJournal(t), claimBy("a", tok(99))
		j.apply(0, RaiseFeatureLevel{Level: tt.level, Version: "v"})
		last := j.apply(noon2026, c)
		for i, step := range strings.Fields(tt.steps) {
			if after, claims := map[string]int64{"reenter": 0, "takeover": leaseMs, "expire": 3 * dayMs}[step]; claims {
				c.Token = tok(byte(i + 1))
				last = j.apply(j.m.ClockMs()+after, c)
			} else {
				j.apply(0, Renew{ID: c.ID, Token: last.Token, KeepLease: true, Declined: step == "decline", NewAttempt: step == "begin"})
			}
			j.m = mustRestore(t, written(t, j.m.Snapshot()))
		}
		what := fmt.Sprintf("level %d, %s: ", tt.level, tt.steps)
		assert.Equal(t, what+"outcome of the last claim", last.Outcome, Granted)
		assert.Equal(t, what+"EarlierDeclined of the last claim", last.EarlierDeclined, tt.want)
	}
}
