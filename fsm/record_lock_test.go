package fsm

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

func TestRenew(t *testing.T) {
	t.Parallel()
	renewed := Result{Outcome: Renewed, LeaseMs: 5_000, LeaseEndMs: -5_000}
	lost := Result{Outcome: LockLost}
	inEveryState(t, Renew{ID: recordID("k"), Token: tok(1), LeaseMs: 5_000}, map[string]Result{
		"absent": lost, "locked": renewed, "lapsed": renewed, "taken over": lost, "completed": lost,
		"lock expired": lost, "record expired": lost,
	})
}

func TestRenewKeepsLease(t *testing.T) {
	t.Parallel()
	renewed := Result{Outcome: Renewed, LeaseMs: leaseMs, LeaseEndMs: -leaseMs}
	lost := Result{Outcome: LockLost}
	inEveryState(t, Renew{ID: recordID("k"), Token: tok(1), LeaseMs: 5_000, KeepLease: true}, map[string]Result{
		"absent": lost, "locked": renewed, "lapsed": renewed, "taken over": lost, "completed": lost,
		"lock expired": lost, "record expired": lost,
	})
}

// TestRenewMovesLeaseEnd: a renewed lease ends exactly its length after the timestamp. A later renewal with KeepLease
// repeats that length.
func TestRenewMovesLeaseEnd(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	j.apply(noon2026, claimBy("a", tok(1)))
	j.apply(noon2026+10_000, Renew{ID: recordID("k"), Token: tok(1), LeaseMs: 5_000})
	end := noon2026 + 15_000
	wantResult(t, "last instant", j.apply(end-1, claimBy("b", tok(2))), inProgress(1, 1, end))
	got := j.apply(end-1, Renew{ID: recordID("k"), Token: tok(1), KeepLease: true})
	wantResult(t, "kept", got, Result{Outcome: Renewed, LeaseMs: 5_000, LeaseEndMs: end - 1 + 5_000})
	wantResult(t, "taken over", j.apply(end+4_999, claimBy("b", tok(2))), takenOver(tok(2), 2, end+4_999+leaseMs))
}

// TestRenewOutlivesTTL: a lock that is renewed in time outlives its TTL. A lapsed lock is removed minLapsedMs after its
// lease.
func TestRenewOutlivesTTL(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	j.apply(noon2026, claimBy("a", tok(1)))
	renewal := Renew{ID: recordID("k"), Token: tok(1), KeepLease: true}
	now := noon2026
	for now < noon2026+ttlMs+leaseMs {
		now += leaseMs - 1
		wantResult(t, "live", j.apply(now, renewal), Result{Outcome: Renewed, LeaseMs: leaseMs, LeaseEndMs: now + leaseMs})
	}
	wantResult(t, "at last too late", j.apply(now+leaseMs+minLapsedMs, renewal), Result{Outcome: LockLost})
}

func TestRelease(t *testing.T) {
	t.Parallel()
	released := Result{Outcome: OK, Existed: true}
	inEveryState(t, Release{ID: recordID("k"), Token: tok(1)}, map[string]Result{
		"absent": {Outcome: OK}, "locked": released, "lapsed": released, "taken over": {Outcome: LockLost},
		"completed": {Outcome: OK}, "lock expired": {Outcome: OK}, "record expired": {Outcome: OK},
	})
}

func TestReleaseFreesTheKeyOnly(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	j.apply(noon2026, claimBy("a", tok(1)))
	j.apply(noon2026, Release{ID: recordID("k"), Token: tok(1)})
	wantView(t, "released", j.m.View(recordID("k")), View{})
	wantResult(t, "next", j.apply(noon2026, claimBy("b", tok(2))), granted(tok(2), 2, noon2026+leaseMs))

	j.apply(noon2026, completeWith(tok(2), `1`))
	j.apply(noon2026, Release{ID: recordID("k"), Token: tok(2)})
	if v := j.m.View(recordID("k")); v.State != StateCompleted {
		t.Errorf("release of a completed record left it %v, want completed", v.State)
	}
}

func TestDelete(t *testing.T) {
	t.Parallel()
	existed, absent := Result{Outcome: Deleted, Existed: true}, Result{Outcome: Deleted}
	inEveryState(t, Delete{ID: recordID("k")}, map[string]Result{
		"absent": absent, "locked": existed, "lapsed": existed, "taken over": existed, "completed": existed,
		"lock expired": absent, "record expired": absent,
	})
}

func TestDeleteIfLapsed(t *testing.T) {
	t.Parallel()
	kept := Result{Outcome: Conflict}
	inEveryState(t, Delete{ID: recordID("k"), IfState: StateLapsed}, map[string]Result{
		"absent": kept, "locked": kept, "lapsed": {Outcome: Deleted, Existed: true}, "taken over": kept, "completed": kept,
		"lock expired": kept, "record expired": kept,
	})
}

// TestDeleteForgets: after a delete the key is free, and no earlier token is valid.
func TestDeleteForgets(t *testing.T) {
	t.Parallel()
	for _, state := range keyStates {
		t.Run(state.name, func(t *testing.T) {
			t.Parallel()
			j := newJournal(t)
			state.reach(j)
			j.apply(0, Delete{ID: recordID("k")})
			wantView(t, "view", j.m.View(recordID("k")), View{})
			wantResult(t, "again", j.apply(0, Delete{ID: recordID("k")}), Result{Outcome: Deleted})
			for _, tk := range []Token{tok(1), tok(2)} {
				wantResult(t, "stale PUT", j.apply(0, completeWith(tk, `3`)), Result{Outcome: LockLost})
			}
			if got := j.apply(0, claimBy("c", tok(3))); got.Outcome != Granted || got.Token != tok(3) {
				t.Errorf("claim: %+v, want a grant", got)
			}
		})
	}
}

// TestStartTerm: a new leader's first entry extends live leases by the grace, and changes nothing else.
func TestStartTerm(t *testing.T) {
	t.Parallel()
	const grace = 3_000
	end := noon2026 + leaseMs
	tests := []struct {
		name        string
		timestampMs int64
		wantEnd     int64
		takeOver    int64
	}{
		{"early", noon2026 + 1, end + grace, end + grace},
		{"last instant", end - 1, end + grace, end + grace},
		{"lapsed", end, end, end},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			j := newJournal(t)
			j.apply(noon2026, claimBy("a", tok(1)))
			wantResult(t, "start of the term", j.apply(tt.timestampMs, StartTerm{GraceMs: grace}), Result{Outcome: OK})
			if got := j.m.View(recordID("k")).LeaseEndMs; got != tt.wantEnd {
				t.Errorf("lease ends %+d ms from where it was, want %+d", got-end, tt.wantEnd-end)
			}
			if tt.takeOver > tt.timestampMs {
				got := j.apply(tt.takeOver-1, claimBy("b", tok(2)))
				wantResult(t, "last instant of the grace", got, inProgress(1, 1, tt.takeOver))
			}
			got := j.apply(tt.takeOver, claimBy("b", tok(2)))
			wantResult(t, "after the grace", got, takenOver(tok(2), 2, max(tt.takeOver, tt.timestampMs)+leaseMs))
		})
	}
}

// ViewAt looks ahead of the cluster clock, never behind it, and changes nothing.
func TestViewAt(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	j.apply(noon2026, claimBy("a", tok(1)))
	end := noon2026 + leaseMs
	for at, want := range map[int64]State{0: StateLocked, end - 1: StateLocked, end: StateLapsed} {
		if got := j.m.ViewAt(recordID("k"), at); got.State != want {
			t.Errorf("at %+d ms: %v, want %v", at-noon2026, got.State, want)
		}
	}
	if got := j.m.ViewAt(recordID("k"), end-10).LeaseRemainingMs; got != 10 {
		t.Errorf("%d ms are left, want 10", got)
	}
	assert.Equal(t, "state after looking ahead", j.m.View(recordID("k")).State, StateLocked)
	assert.Equal(t, "clock after looking ahead", j.m.ClockMs(), noon2026)
}

func TestStartTermReachesEveryLiveLease(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	const locks = 1_000
	for i := range locks {
		c := claimBy("a", tok(1))
		c.ID = recordID(string(rune('a'+i%26)) + string(rune('a'+i/26)))
		c.LeaseMs = MinLeaseMs + int64(i)*10
		j.apply(noon2026, c)
	}
	half := noon2026 + MinLeaseMs + locks/2*10
	j.apply(half, StartTerm{GraceMs: 777})
	for i := range locks {
		got := j.m.View(recordID(string(rune('a'+i%26)) + string(rune('a'+i/26)))).LeaseEndMs
		want := noon2026 + MinLeaseMs + int64(i)*10
		if want > half {
			want += 777
		}
		if got != want {
			t.Fatalf("lease %d ends at %d, want %d", i, got, want)
		}
	}
}

// TestShortTTLKeepsTheToken: a short TTL does not end a holder's lock early. Its token stays valid for a while after
// the lease, unless another claim takes the lock over.
func TestShortTTLKeepsTheToken(t *testing.T) {
	t.Parallel()
	for _, late := range []int64{0, 1, 500, minLapsedMs - 1} {
		for name, cmd := range map[string]Command{
			"complete": completeWith(tok(1), `1`), "renew": Renew{ID: recordID("k"), Token: tok(1), KeepLease: true},
			"release": Release{ID: recordID("k"), Token: tok(1)},
		} {
			j := newJournal(t)
			c := claimBy("a", tok(1))
			c.TTLMs = MinLeaseMs
			j.apply(noon2026, c)
			switch r := j.apply(noon2026+leaseMs+late, cmd); {
			case r.Outcome == LockLost:
				t.Errorf("%s %d ms after the lease gave LockLost, want the token accepted", name, late)
			case r.Outcome == OK && !r.Existed:
				t.Errorf("%s %d ms after the lease gave %+v, want Existed", name, late, r)
			}
		}
	}
	j := newJournal(t)
	c := claimBy("a", tok(1))
	c.TTLMs = MinLeaseMs
	j.apply(noon2026, c)
	if r := j.apply(noon2026+leaseMs, claimBy("b", tok(2))); r.Outcome != Granted {
		t.Errorf("the next claim: %+v, want Granted", r)
	}
	wantResult(t, "the first holder", j.apply(noon2026+leaseMs, completeWith(tok(1), `1`)), Result{Outcome: LockLost})
}

// TestLeaseOnlyLock: such a lock never lapses. When its lease ends, its holder and its fingerprint are gone.
func TestLeaseOnlyLock(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	first, second := claimBy("a", tok(1)), claimBy("b", tok(2))
	first.TTLMs, first.Fingerprint, second.Fingerprint = LeaseOnlyTTLMs, "a", "b"
	j.apply(noon2026, first)
	end := noon2026 + leaseMs
	wantResult(t, "last instant", j.apply(end-1, second), Result{Outcome: FingerprintMismatch, State: StateLocked, Fingerprint: "a"})
	wantResult(t, "late renewal", j.apply(end, Renew{ID: first.ID, Token: tok(1), KeepLease: true}), Result{Outcome: LockLost})
	if r := j.apply(end, second); r.Outcome != Granted {
		t.Errorf("the next claim got %+v, want Granted", r)
	}
}

const maxExactInteger = 1 << 53 // JSON numbers are read as doubles

// TestFenceRisesByOnePerGrant: the next granted lock has the next fence, on any key, however the last lock ended.
func TestFenceRisesByOnePerGrant(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	k := recordID("k")
	between := []struct {
		name string
		f    func()
	}{
		{"nothing before", func() {}},
		{"release", func() { j.apply(0, Release{ID: k, Token: tok(1)}) }},
		{"delete of a lock", func() { j.apply(0, Delete{ID: k}) }},
		{"take-over", func() { j.advance(j.m.ClockMs() + leaseMs) }},
		{"expiry of the lock", func() { j.advance(j.m.ClockMs() + ttlMs) }},
		{"completion and delete", func() { j.apply(0, completeWith(tok(1), `1`)); j.apply(0, Delete{ID: k}) }},
		{"completion and expiry", func() { j.apply(0, completeWith(tok(1), `1`)); j.advance(j.m.ClockMs() + 2*ttlMs) }},
		{"leader change", func() { j.apply(0, StartTerm{GraceMs: 1_000}); j.apply(0, Delete{ID: k}) }},
		{"snapshot and restore", func() {
			j.apply(0, Delete{ID: k})
			j.m = mustRestore(t, written(t, j.m.Snapshot()))
		}},
	}
	for i, b := range between {
		b.f()
		got := j.apply(0, claimBy("a", tok(1)))
		if want := uint64(1<<40 + i + 1); got.Outcome != Granted || got.Fence != want {
			t.Fatalf("after %s: outcome %d, fence %d, want a grant with fence %d", b.name, got.Outcome, got.Fence, want)
		}
	}
}

// TestFenceIsForGrantsOnly: refused, repeated and replayed claims use up no fence.
func TestFenceIsForGrantsOnly(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	j.apply(noon2026, UpdateTenant{Tenant: 1, SetMonthlyClaims: true, MonthlyClaims: 1})
	j.apply(noon2026, claimBy("a", tok(1)))
	j.apply(noon2026, claimBy("a", tok(1)))
	j.apply(noon2026, claimBy("b", tok(1)))
	other := claimBy("b", tok(2))
	other.ID = recordID("other")
	j.apply(noon2026, other) // over the limit
	other.ID.Tenant = 7
	j.apply(noon2026, other) // no such tenant
	j.apply(noon2026, completeWith(tok(1), `1`))
	j.apply(noon2026, claimBy("b", tok(1)))
	j.apply(noon2026, UpdateTenant{Tenant: 1, SetMonthlyClaims: true})
	other.ID.Tenant = 1
	wantResult(t, "second grant", j.apply(noon2026, other), granted(tok(2), 2, noon2026+leaseMs))
}

// TestFenceRollover: when the counter is full, the epoch is raised, and the fence still rises.
func TestFenceRollover(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	j.m.grants = 1<<40 - 3
	want := []uint64{1<<40 | (1<<40 - 2), 1<<40 | (1<<40 - 1), 2<<40 | 1, 2<<40 | 2}
	for i, fence := range want {
		c := claimBy("a", tok(1))
		c.ID = recordID(string(rune('a' + i)))
		if got := j.apply(noon2026, c).Fence; got != fence {
			t.Fatalf("grant %d has fence %#x, want %#x", i, got, fence)
		}
		j.m = mustRestore(t, written(t, j.m.Snapshot()))
	}
}

func TestFenceIsExactInJSON(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	j.m.epoch, j.m.grants = 1<<13-1, 1<<40-2
	got := j.apply(noon2026, claimBy("a", tok(1))).Fence
	if got != maxExactInteger-1 {
		t.Errorf("the last fence is %d, want %d", got, maxExactInteger-1)
	}
}

func TestRaiseEpoch(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name string
		to   uint64
		want bool
	}{
		{"none", 0, false},
		{"lower", 3, false},
		{"the same", 4, false},
		{"the next", 5, true},
		{"the last", 1<<13 - 1, true},
		{"beyond the last", 1 << 13, false},
		{"far beyond", 1 << 63, false},
	}
	for _, tt := range tests {
		j := newJournal(t)
		j.m.epoch, j.m.grants = 4, 1<<40-2
		before := j.m.progress
		if got := j.m.RaiseEpoch(tt.to); got != tt.want {
			t.Errorf("%s: %v, want %v", tt.name, got, tt.want)
		}
		if !tt.want {
			if j.m.progress != before {
				t.Errorf("%s: %+v became %+v, want no change", tt.name, before, j.m.progress)
			}
			continue
		}
		if j.m.Epoch() != tt.to {
			t.Errorf("%s: epoch = %d, want %d", tt.name, j.m.Epoch(), tt.to)
		}
		if got := j.apply(noon2026, claimBy("a", tok(1))).Fence; got != tt.to<<40|1 {
			t.Errorf("%s: the next fence is %#x, want %#x", tt.name, got, tt.to<<40|1)
		}
	}
}

// TestFenceRisesAcrossRecoveryAndRebase: fences rise across restarts, epochs raised after lost locks, and restored
// backups of this cluster and others.
func TestFenceRisesAcrossRecoveryAndRebase(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	rng := rand.New(rand.NewPCG(8, 8))
	type cluster struct {
		*journal
		id      string
		fence   uint64
		backups [][]byte
	}
	var clusters [2]*cluster
	for i := range clusters {
		c := &cluster{journal: newJournal(t), id: fmt.Sprint("clu_", i)}
		c.apply(0, Init{ClusterID: c.id, KeyHashSecret: [32]byte{1}})
		c.apply(0, AddMember{NodeID: c.id})
		clusters[i] = c
	}
	for i := range 4_000 {
		c, other := clusters[i%2], clusters[rng.IntN(2)]
		switch rng.IntN(12) {
		case 0:
			c.backups = append(c.backups, written(t, c.m.Snapshot()))
		case 1:
			c.m = mustRestore(t, written(t, c.m.Snapshot()))
		case 2: // a minority's state, with some grants of the others lost
			if len(c.backups) > 0 {
				epoch := c.m.Epoch()
				c.m = mustRestore(t, c.backups[rng.IntN(len(c.backups))])
				if !c.m.RaiseEpoch(max(epoch, c.m.Epoch()) + 1) {
					t.Fatalf("epoch not raised above %d and %d", epoch, c.m.Epoch())
				}
			}
		case 3:
			if len(other.backups) > 0 {
				file, _, err := rebased(other.backups[rng.IntN(len(other.backups))], c.m.Identity(), c.index, 1)
				if err != nil {
					t.Fatal(err)
				}
				c.m = mustRestore(t, file)
			}
		case 4:
			c.m.grants = max(c.m.grants, 1<<grantBits-uint64(rng.IntN(4)+1))
		default:
			claim := claimBy("a", tok(1))
			claim.ID = recordID(fmt.Sprint(i))
			got := c.apply(c.m.ClockMs()+1, claim)
			if got.Outcome != Granted {
				t.Fatalf("step %d: the claim gave %+v, want Granted", i, got)
			}
			if got.Fence <= c.fence || got.Fence >= maxExactInteger {
				t.Fatalf("step %d: fence = %d, want it above %d and below 2^53", i, got.Fence, c.fence)
			}
			c.fence = got.Fence
		}
		if id := c.m.Directory().ClusterID; id != c.id {
			t.Fatalf("step %d: cluster id = %q, want %q", i, id, c.id)
		}
		if c.m.Directory().Member(c.id) == nil {
			t.Fatalf("step %d: the member %q is gone, want it kept", i, c.id)
		}
	}
	if e := clusters[0].m.Epoch(); e < 100 {
		t.Errorf("epoch = %d, want at least 100: hardly anything happened", e)
	}
}
