package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

func granted(t Token, fence uint64, endMs int64) Result {
	return Result{Outcome: Granted, Token: t, Fence: 1<<40 + fence, LeaseMs: leaseMs, LeaseEndMs: endMs, Attempt: 1}
}

func takenOver(t Token, fence uint64, endMs int64) Result {
	r := granted(t, fence, endMs)
	r.Attempt = 2
	return r
}

func inProgress(retryMs, remainingMs, endMs int64) Result {
	return Result{Outcome: InProgress, RetryAfterMs: retryMs, LeaseRemainingMs: remainingMs, LeaseEndMs: endMs}
}

func TestClaimOnAbsentGrants(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	wantView(t, "before", j.m.View(recordID("k")), View{})
	got := j.apply(noon2026+5, claimBy("a", tok(1)))
	wantResult(t, "first claim", got, granted(tok(1), 1, noon2026+5+leaseMs))
	wantView(t, "after", j.m.View(recordID("k")), View{
		State: StateLocked, Owner: "a", Fence: 1<<40 + 1, LeaseRemainingMs: leaseMs, LeaseEndMs: noon2026 + 5 + leaseMs,
		ExpiresAtMs: noon2026 + 5 + ttlMs, ChangesAtMs: noon2026 + 5 + leaseMs,
	})
}

// TestClaimByAnotherAtLeaseEnd claims a lock at every time around the end of its lease.
func TestClaimByAnotherAtLeaseEnd(t *testing.T) {
	t.Parallel()
	end := noon2026 + leaseMs
	tests := []struct {
		name        string
		timestampMs int64
		want        Result
	}{
		{"same instant", noon2026, inProgress(1500, leaseMs, end)},
		{"timestamp behind the clock", noon2026 - 10*leaseMs, inProgress(1500, leaseMs, end)},
		{"1501 left", end - 1501, inProgress(1500, 1501, end)},
		{"1500 left", end - 1500, inProgress(1500, 1500, end)},
		{"1499 left", end - 1499, inProgress(1499, 1499, end)},
		{"2 left", end - 2, inProgress(2, 2, end)},
		{"1 left", end - 1, inProgress(1, 1, end)},
		{"at the end", end, takenOver(tok(2), 2, end+leaseMs)},
		{"after the end", end + 1, takenOver(tok(2), 2, end+1+leaseMs)},
		{"last instant of the lapsed lock", noon2026 + ttlMs - 1, takenOver(tok(2), 2, noon2026+ttlMs-1+leaseMs)},
		{"after the lock expired", noon2026 + ttlMs, granted(tok(2), 2, noon2026+ttlMs+leaseMs)},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			j := newJournal(t)
			j.apply(noon2026, claimBy("a", tok(1)))
			wantResult(t, tt.name, j.apply(tt.timestampMs, claimBy("b", tok(2))), tt.want)
		})
	}
}

func TestLockLapsesAndExpires(t *testing.T) {
	t.Parallel()
	end, gone := noon2026+leaseMs, noon2026+ttlMs
	lapsed := View{State: StateLapsed, Owner: "a", Fence: 1<<40 + 1, LeaseEndMs: end, ExpiresAtMs: gone, ChangesAtMs: gone}
	tests := []struct {
		name        string
		timestampMs int64
		want        View
	}{
		{"live to the last", end - 1, View{
			State: StateLocked, Owner: "a", Fence: 1<<40 + 1, LeaseRemainingMs: 1, LeaseEndMs: end, ExpiresAtMs: gone, ChangesAtMs: end,
		}},
		{"lapsed at the end", end, lapsed},
		{"lapsed to the last", gone - 1, lapsed},
		{"absent at expiry", gone, View{}},
		{"absent after", gone + 1, View{}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			j := newJournal(t)
			j.apply(noon2026, claimBy("a", tok(1)))
			j.advance(tt.timestampMs)
			wantView(t, tt.name, j.m.View(recordID("k")), tt.want)
		})
	}
}

// TestLiveLeaseIsNotCutShortByTTL: a lock with a TTL shorter than its lease is kept until the lease ends.
func TestLiveLeaseIsNotCutShortByTTL(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	c := claimBy("a", tok(1))
	c.TTLMs = 1_000
	j.apply(noon2026, c)
	end := noon2026 + leaseMs
	j.advance(end - 1)
	wantView(t, "last instant", j.m.View(c.ID), View{
		State: StateLocked, Owner: "a", Fence: 1<<40 + 1, LeaseRemainingMs: 1, LeaseEndMs: end, ExpiresAtMs: end + minLapsedMs, ChangesAtMs: end,
	})
	j.advance(end + minLapsedMs - 1)
	wantView(t, "end of lease", j.m.View(c.ID), View{
		State: StateLapsed, Owner: "a", Fence: 1<<40 + 1, LeaseEndMs: end, ExpiresAtMs: end + minLapsedMs, ChangesAtMs: end + minLapsedMs,
	})
	j.advance(end + minLapsedMs)
	wantView(t, "forgotten", j.m.View(c.ID), View{})
}

func TestReentry(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	j.apply(noon2026, claimBy("a", tok(1)))
	again := claimBy("a", tok(2))
	again.LeaseMs, again.TTLMs = 5*leaseMs, 5*ttlMs
	end := noon2026 + leaseMs
	want := Result{Outcome: Granted, Reentered: true, Token: tok(1), Fence: 1<<40 + 1, LeaseMs: 1, LeaseEndMs: end}
	wantResult(t, "live lock", j.apply(end-1, again), want)
	if _, claims := j.m.Usage(1); claims != 1 {
		t.Errorf("%d claims counted, want 1: a re-entry is no new grant", claims)
	}
	want = Result{Outcome: Granted, Token: tok(2), Fence: 1<<40 + 2, LeaseMs: 5 * leaseMs, LeaseEndMs: end + 5*leaseMs, Attempt: 2}
	wantResult(t, "lapsed lock", j.apply(end, again), want)
	if _, claims := j.m.Usage(1); claims != 2 {
		t.Errorf("%d claims counted, want 2: the lock had lapsed", claims)
	}
	got := j.apply(end, Renew{ID: again.ID, Token: tok(1), KeepLease: true})
	wantResult(t, "the old token", got, Result{Outcome: LockLost})
}

func TestClaimOnCompleted(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	j.apply(noon2026, claimBy("a", tok(1)))
	j.apply(noon2026+7, completeWith(tok(1), `1.50`))
	expires := noon2026 + 7 + 2*ttlMs
	record := Record{
		Status: 201, Headers: []byte(`{"a":"b"}`), Body: []byte(`1.50`), CreatedAtMs: noon2026 + 7, ExpiresAtMs: expires,
	}
	for _, owner := range []string{"a", "b"} {
		got := j.apply(expires-1, claimBy(owner, tok(2)))
		wantResult(t, "last instant, "+owner, got, Result{Outcome: Cached, Record: record})
	}
	wantView(t, "last instant", j.m.View(recordID("k")), View{
		State: StateCompleted, Record: record, ExpiresAtMs: expires, ChangesAtMs: expires,
	})
	wantResult(t, "at expiry", j.apply(expires, claimBy("b", tok(3))), granted(tok(3), 2, expires+leaseMs))
}

// TestLeaseZero: a lock with lease 0 never lapses and never expires, but its holder can complete, renew and release it.
func TestLeaseZero(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	c := claimBy("a", tok(1))
	c.LeaseMs, c.TTLMs = NeverMs, 1_000
	want := Result{Outcome: Granted, Token: tok(1), Fence: 1<<40 + 1, Attempt: 1}
	wantResult(t, "grant", j.apply(noon2026, c), want)
	century := noon2026 + 100*366*ttlMs
	wantResult(t, "another, after a century", j.apply(century, claimBy("b", tok(2))), inProgress(1500, NeverMs, NeverMs))
	wantView(t, "view", j.m.View(c.ID), View{State: StateLocked, Owner: "a", Fence: 1<<40 + 1})
	want.Reentered, want.Attempt = true, 0 // level 1 does not store it
	wantResult(t, "the same owner", j.apply(century, c), want)
	j.apply(century, StartTerm{GraceMs: 5_000})
	wantView(t, "after a leader change", j.m.View(c.ID), View{State: StateLocked, Owner: "a", Fence: 1<<40 + 1})

	renewed := Result{Outcome: Renewed, LeaseMs: 2_000, LeaseEndMs: century + 2_000}
	wantResult(t, "renewed to an end", j.apply(century, Renew{ID: c.ID, Token: tok(1), LeaseMs: 2_000}), renewed)
	wantResult(t, "then taken over", j.apply(century+2_000, claimBy("b", tok(3))), takenOver(tok(3), 2, century+62_000))
	wantResult(t, "and made endless", j.apply(century+2_000, Renew{ID: c.ID, Token: tok(3)}), Result{Outcome: Renewed})
	j.advance(2 * century)
	wantView(t, "endless", j.m.View(c.ID), View{State: StateLocked, Owner: "b", Fence: 1<<40 + 2})
	wantResult(t, "released", j.apply(century, Release{ID: c.ID, Token: tok(3)}), Result{Outcome: OK, Existed: true})
	wantView(t, "gone", j.m.View(c.ID), View{})
}

func TestFingerprint(t *testing.T) {
	t.Parallel()
	states := []struct {
		name  string
		reach func(j *journal)
	}{
		{"locked", func(*journal) {}},
		{"lapsed", func(j *journal) { j.advance(noon2026 + leaseMs) }},
		{"completed", func(j *journal) { j.apply(noon2026, completeWith(tok(1), `1`)) }},
	}
	tests := []struct {
		recorded, given string
		mismatch        bool
	}{
		{"", "", false}, {"f", "", false}, {"", "f", false}, {"f", "f", false}, {"f", "g", true}, {"f", "ff", true},
	}
	for _, state := range states {
		for _, tt := range tests {
			t.Run(state.name+"/"+tt.recorded+"-"+tt.given, func(t *testing.T) {
				t.Parallel()
				j := newJournal(t)
				c := claimBy("a", tok(1))
				c.Fingerprint = tt.recorded
				j.apply(noon2026, c)
				state.reach(j)
				before := dumpRecords(j.m)
				c.Token, c.Fingerprint = tok(2), tt.given
				got := j.apply(noon2026, c)
				if !tt.mismatch {
					if got.Outcome == FingerprintMismatch {
						t.Errorf("the fingerprints %q and %q gave FingerprintMismatch, want a match", tt.recorded, tt.given)
					}
					return
				}
				want, _ := ParseState(state.name)
				wantResult(t, "claim", got, Result{Outcome: FingerprintMismatch, State: want, Fingerprint: tt.recorded})
				j.m.usage.days[0].today.counts[MeterConflicts-1]-- // all that it may change
				if after := dumpRecords(j.m); after != before {
					t.Errorf("a refused claim changed the state from\n%s\nto\n%s", before, after)
				}
			})
		}
	}
}

func TestFingerprintIsAnswered(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	c := claimBy("a", tok(1))
	c.Fingerprint = "f"
	outcomes := []struct {
		name string
		got  Result
		want Outcome
	}{
		{"grant", j.apply(noon2026, c), Granted},
		{"re-entry without one", j.apply(noon2026, claimBy("a", tok(2))), Granted},
		{"in progress", j.apply(noon2026, claimBy("b", tok(2))), InProgress},
		{"lapsed take-over without one", j.apply(noon2026+leaseMs, claimBy("b", tok(3))), Granted},
		{"stored", j.apply(noon2026, completeWith(tok(3), `1`)), Stored},
		{"stored again", j.apply(noon2026, completeWith(tok(3), `1`)), Stored},
		{"already completed", j.apply(noon2026, completeWith(tok(3), `2`)), AlreadyCompleted},
	}
	for _, o := range outcomes {
		if o.got.Outcome != o.want || o.got.Fingerprint != "f" {
			t.Errorf("%s: %+v, want outcome %d with fingerprint f", o.name, o.got, o.want)
		}
	}
	cached := j.apply(noon2026, claimBy("c", tok(4)))
	if cached.Outcome != Cached || cached.Record.Fingerprint != "f" {
		t.Errorf("cached: %+v, want fingerprint f", cached)
	}
}

// TestFingerprintIsForgotten: when a record is gone, any request may use its key.
func TestFingerprintIsForgotten(t *testing.T) {
	t.Parallel()
	forget := map[string]func(j *journal, c Claim){
		"expired lock": func(j *journal, _ Claim) { j.advance(noon2026 + ttlMs) },
		"released":     func(j *journal, c Claim) { j.apply(noon2026, Release{ID: c.ID, Token: c.Token}) },
		"deleted":      func(j *journal, c Claim) { j.apply(noon2026, Delete{ID: c.ID}) },
		"expired record": func(j *journal, _ Claim) {
			j.apply(noon2026, completeWith(tok(1), `1`))
			j.advance(noon2026 + 2*ttlMs)
		},
	}
	for name, f := range forget {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := newJournal(t)
			c := claimBy("a", tok(1))
			c.Fingerprint = "f"
			j.apply(noon2026, c)
			f(j, c)
			c.Fingerprint = "g"
			if got := j.apply(noon2026, c); got.Outcome != Granted || got.Fingerprint != "g" {
				t.Errorf("claim with another fingerprint: %+v, want a grant", got)
			}
		})
	}
}

// TestIdentityIsBytes: records are identified by the bytes of tenant, scope and key, without joining or case folding.
func TestIdentityIsBytes(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	j.apply(noon2026, CreateTenant{PublicID: "ten_2", Slug: "umbrella"})
	ids := []RecordID{
		newID(1, "ab", "c"), newID(1, "a", "bc"), newID(2, "ab", "c"), newID(1, "AB", "c"), newID(1, "ab", "c "), newID(1, "ab ", "c"),
		newID(1, "é", "k"), newID(1, "e\u0301", "k"), newID(1, "1", "k"), newID(1, "1.0", "k"), newID(1, "ab", "c\x00"),
	}
	for i, id := range ids {
		c := Claim{ID: id, Owner: "a", Token: tok(byte(i)), LeaseMs: leaseMs, TTLMs: ttlMs}
		wantResult(t, id.Scope+"/"+id.Key, j.apply(noon2026, c), granted(tok(byte(i)), uint64(i+1), noon2026+leaseMs))
	}
}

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
