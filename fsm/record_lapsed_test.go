package fsm

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

func journalAt(t *testing.T, level RaiseFeatureLevel) *journal {
	j := newJournal(t)
	j.apply(0, level)
	return j
}

func TestWhatALapsedLockWaitsFor(t *testing.T) {
	t.Parallel()
	plain := caller{fingerprint: "a"}
	once := caller{fingerprint: "a", atMostOnce: true}
	reconciler := caller{fingerprint: "a", reconcile: true}
	other := caller{fingerprint: "b"}
	for _, c := range []struct {
		name       string
		key        string
		claims     []caller // each after the lease of the one before
		at17, at18 WaitsFor // by the level of the claims, once the cluster is at level 18
	}{
		{"unprotected", "k", []caller{plain}, "retry", "retry"},
		{"at most once", "k", []caller{once}, "reconcile", "person"},
		{"reconcile", "k", []caller{reconciler}, "reconcile", "reconcile"},
		{"both fields", "k", []caller{{atMostOnce: true, reconcile: true}}, "reconcile", "reconcile"},
		{"the middleware's", middlewaresKey, []caller{once}, "expiry", "expiry"},
		{"its key without a fingerprint", middlewaresKey, []caller{{atMostOnce: true}}, "reconcile", "person"},
		{"its key with reconcile", middlewaresKey, []caller{reconciler}, "expiry", "reconcile"},
		{"the middleware's, after a retry", middlewaresKey, []caller{once, once}, "expiry", "person"},
		{"unprotected, after a block", "k", []caller{plain, once}, "retry", "person"},
		{"unprotected, after a mismatch", "k", []caller{plain, other}, "retry", "person"},
		{"reconcile, after a block", "k", []caller{reconciler, plain}, "reconcile", "person"},
		{"a takeover after a mismatch", "k", []caller{plain, other, plain}, "retry", "retry"},
		{"a takeover after a block", "k", []caller{once, once, reconciler}, "reconcile", "reconcile"},
	} {
		for level, want := range map[RaiseFeatureLevel]WaitsFor{toLevel17: c.at17, toLevel18: c.at18} {
			t.Run(fmt.Sprint(c.name, ", claimed at level ", level.Level), func(t *testing.T) {
				j := journalAt(t, level)
				id := recordID(c.key)
				for i, claimant := range c.claims {
					claim := claimant.claim(fmt.Sprint(i), byte(i+1))
					claim.ID = id
					j.apply(0, claim)
					j.advance(j.m.ClockMs() + leaseMs)
				}
				if level == toLevel17 {
					assert.Equal(t, "the view below level 18", j.m.View(id).WaitsFor, "")
					listed, _, _ := j.m.ListLocks(LockQuery{Tenant: 1, WaitsFor: WaitsForPerson, Limit: 1}, 0)
					assert.MustEqual(t, "the locks listed despite the filter", len(listed), 1)
					assert.Equal(t, "the listing below level 18", listed[0].WaitsFor, "")
					j.apply(0, toLevel18)
				}
				m := mustRestore(t, written(t, j.m.Snapshot()))
				assert.Equal(t, "the view", m.View(id).WaitsFor, want)

				listed, _, _ := m.ListLocks(LockQuery{Tenant: 1, WaitsFor: want, Limit: 1}, 0)
				assert.Equal(t, "the listed locks", len(listed), 1)
				assert.Equal(t, "the key counts as blocked", countLapsed(m)[1].Blocked.Count == 1, want == WaitsForPerson)
				assert.Equal(t, "the lock counts as lapsed", countLapsed(m)[1].Count == 1, want != WaitsForPerson)
			})
		}
	}
}

func TestRefusalByALiveLockNeedsNoPerson(t *testing.T) {
	t.Parallel()
	j := journalAt(t, toLevel18)
	j.apply(0, caller{fingerprint: "a", reconcile: true}.claim("a", 1))
	assert.Equal(t, "the outcome", j.apply(0, caller{fingerprint: "b"}.claim("b", 2)).Outcome, FingerprintMismatch)
	assert.Equal(t, "while it is live", j.m.View(recordID("k")).WaitsFor, "")
	j.advance(noon2026 + leaseMs)
	assert.Equal(t, "once it has lapsed", j.m.View(recordID("k")).WaitsFor, WaitsForReconcile)
}

func TestReleaseOfATakeover(t *testing.T) {
	t.Parallel()
	id := recordID("k")
	reconciler := caller{fingerprint: "visa", reconcile: true}
	release := Release{id, tok(2)}
	newAttempt := Renew{ID: id, Token: tok(2), KeepLease: true, NewAttempt: true}
	for _, c := range []struct {
		name     string
		level    RaiseFeatureLevel
		taker    caller
		commands []Command
		want     State
	}{
		{"protected", toLevel18, reconciler, []Command{release}, StateLapsed},
		{"protected, released twice", toLevel18, reconciler, []Command{release, release}, StateLapsed},
		{"after a plain renewal", toLevel18, reconciler, []Command{Renew{ID: id, Token: tok(2), KeepLease: true}, release}, StateLapsed},
		{"after a new attempt", toLevel18, reconciler, []Command{newAttempt, release}, StateAbsent},
		{"unprotected", toLevel18, caller{}, []Command{release}, StateAbsent},
		{"at level 17", toLevel17, reconciler, []Command{release}, StateAbsent},
	} {
		t.Run(c.name, func(t *testing.T) {
			j := journalAt(t, c.level)
			j.apply(0, caller{fingerprint: "visa"}.claim("first", 1))
			// The first holder's new attempt says nothing about what the second one has found out.
			j.apply(0, Renew{ID: id, Token: tok(1), KeepLease: true, NewAttempt: true})
			j.apply(noon2026+leaseMs, c.taker.claim("second", 2))
			before := j.m.View(id)
			for _, cmd := range c.commands {
				j.m = mustRestore(t, written(t, j.m.Snapshot()))
				j.apply(0, cmd)
			}
			after := j.m.View(id)
			assert.Equal(t, "the state", after.State, c.want)
			if c.want != StateLapsed {
				return
			}

			assert.Equal(t, "the owner", after.Owner, before.Owner)
			assert.Equal(t, "the earlier holder", after.Earlier, before.Earlier)
			otherCard := j.apply(0, caller{fingerprint: "amex", reconcile: true}.claim("third", 3))
			assert.Equal(t, "the attempt of another request", otherCard.Attempt, 3)
			j.apply(0, Delete{id, StateLocked})
			assert.Equal(t, "the stored bytes at the end", j.m.StoredBytes(1), 0)
		})
	}
}

func TestDeletionOfAProtectedLock(t *testing.T) {
	t.Parallel()
	once := caller{atMostOnce: true}
	for _, c := range []struct {
		name    string
		level   RaiseFeatureLevel
		holder  caller
		afterMs int64
		ifState State
		want    Outcome
	}{
		{"live", toLevel18, once, leaseMs - 1, StateAbsent, Conflict},
		{"live, with reconcile", toLevel18, caller{reconcile: true}, 0, StateAbsent, Conflict},
		{"live, with its state", toLevel18, once, 0, StateLocked, Deleted},
		{"lapsed", toLevel18, once, leaseMs, StateAbsent, Deleted},
		{"unprotected", toLevel18, caller{}, 0, StateAbsent, Deleted},
		{"at level 17", toLevel17, once, 0, StateAbsent, Deleted},
	} {
		t.Run(c.name, func(t *testing.T) {
			j := journalAt(t, c.level)
			j.apply(0, c.holder.claim("a", 1))
			assert.Equal(t, "the outcome", j.apply(noon2026+c.afterMs, Delete{recordID("k"), c.ifState}).Outcome, c.want)
			assert.Equal(t, "the lock is gone", j.m.View(recordID("k")).State == StateAbsent, c.want == Deleted)
		})
	}
}

func countLapsed(m *Machine) map[TenantID]LapsedLocks {
	counts := make(map[TenantID]LapsedLocks)
	for at, more := LockCursor(0), true; more; {
		at, more = m.CountLapsed(counts, at, 0)
	}
	return counts
}

func TestBlockedKeysAreCountedByScope(t *testing.T) {
	t.Parallel()
	const scopes, perScope = MaxCountedScopes + 5, 3
	scopeOf := func(i int) string { return fmt.Sprintf("scope %02d", i%scopes) }
	order := rand.New(rand.NewPCG(1, 2)).Perm(scopes * perScope)
	j := journalAt(t, toLevel18)
	for position, i := range order {
		claim := caller{atMostOnce: true}.claim("a", 1)
		claim.ID = newID(1, scopeOf(i), fmt.Sprint(i))
		j.apply(noon2026+int64(position), claim)
	}
	j.advance(noon2026 + 2*leaseMs)

	blocked := countLapsed(j.m)[1].Blocked
	assert.Equal(t, "the count", blocked.Count, scopes*perScope)
	assert.Equal(t, "the scope of the oldest", blocked.Scope, scopeOf(order[0]))
	assert.Equal(t, "when the oldest lapsed", blocked.SinceMs, noon2026+leaseMs)
	assert.Equal(t, "when the oldest expires", blocked.ExpiresAtMs, noon2026+ttlMs)
	var want []ScopeCount
	for i := range MaxCountedScopes {
		want = append(want, ScopeCount{scopeOf(i), perScope})
	}
	assert.SliceEqual(t, "the scopes", blocked.ByScope, want)
}
