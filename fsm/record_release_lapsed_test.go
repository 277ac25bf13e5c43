package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

// blockKey leaves the lapsed lock of a protected claim, and returns the command that releases it.
func blockKey(j *journal) ReleaseLapsed {
	granted := j.apply(j.m.ClockMs(), caller{atMostOnce: true}.claim("a", 1))
	j.advance(granted.LeaseEndMs)
	locks, _ := j.m.FindLocks(LockQuery{Tenant: 1, KeyFilter: KeyFilter{Key: "k"}, State: StateLapsed, Limit: 1}, "", 0)
	return ReleaseLapsed{Tenant: 1, Scope: "orders", Locks: []ListedLock{{"k", locks[0].Fence, locks[0].LeaseEndMs}}}
}

func TestReleaseLapsedFreesABlockedKey(t *testing.T) {
	t.Parallel()
	j := journalAtLevel17(t)
	release := blockKey(j)

	wantResult(t, "the release", j.apply(0, release), Result{Outcome: Deleted, Count: 1})
	assert.Equal(t, "stored bytes", j.m.StoredBytes(1), 0)
	assert.Equal(t, "index of the last erasure", j.m.ErasedIndex(), 0)
	wantResult(t, "a second release", j.apply(0, release), Result{Outcome: Deleted})

	next := j.apply(0, caller{atMostOnce: true}.claim("b", 2))
	assert.Equal(t, "outcome of the next claim", next.Outcome, Granted)
	assert.Equal(t, "attempt of the next claim", next.Attempt, 1)
}

func TestReleaseLapsedKeepsWhatHasChanged(t *testing.T) {
	t.Parallel()
	renew := Renew{ID: recordID("k"), Token: tok(1), KeepLease: true}
	takeOver := caller{reconcile: true}.claim("b", 2)
	for _, c := range []struct {
		name    string
		change  Command
		laterMs int64
		want    State
	}{
		{"completed", completeWith(tok(1), "1"), 0, StateCompleted},
		{"renewed", renew, 0, StateLocked},
		{"renewed, and lapsed again", renew, leaseMs, StateLapsed},
		{"taken over", takeOver, 0, StateLocked},
		{"taken over, and lapsed again", takeOver, leaseMs, StateLapsed},
	} {
		t.Run(c.name, func(t *testing.T) {
			j := journalAtLevel17(t)
			release := blockKey(j)
			j.apply(0, c.change)

			wantResult(t, "the release", j.apply(j.m.ClockMs()+c.laterMs, release), Result{Outcome: Deleted})
			assert.Equal(t, "state", j.m.View(recordID("k")).State, c.want)
		})
	}
}

func TestReleaseLapsedKeepsALiveLock(t *testing.T) {
	t.Parallel()
	j := journalAtLevel17(t)
	held := j.apply(0, claimBy("a", tok(1)))
	release := ReleaseLapsed{Tenant: 1, Scope: "orders", Locks: []ListedLock{{"k", held.Fence, held.LeaseEndMs}}}

	assert.Equal(t, "released just before the lease ends", j.apply(held.LeaseEndMs-1, release).Count, 0)
	assert.Equal(t, "released when the lease ends", j.apply(held.LeaseEndMs, release).Count, 1)
}

func TestReleaseLapsedNeedsTheRightLock(t *testing.T) {
	t.Parallel()
	for name, spoil := range map[string]func(*ReleaseLapsed){
		"another scope":  func(c *ReleaseLapsed) { c.Scope = "refunds" },
		"another tenant": func(c *ReleaseLapsed) { c.Tenant = 2 },
		"another fence":  func(c *ReleaseLapsed) { c.Locks[0].Fence++ },
	} {
		t.Run(name, func(t *testing.T) {
			j := journalAtLevel17(t)
			j.apply(0, CreateTenant{PublicID: "ten_other", Slug: "other"})
			release := blockKey(j)
			spoil(&release)

			wantResult(t, "the release", j.apply(0, release), Result{Outcome: Deleted})
			assert.Equal(t, "state", j.m.View(recordID("k")).State, StateLapsed)
		})
	}
}

// An outage of the whole cluster changes the offset between the cluster clock and the wall clocks.
func TestReleaseLapsedAfterTheWallClockHasMoved(t *testing.T) {
	t.Parallel()
	j := journalAtLevel17(t)
	release := blockKey(j)
	j.apply(j.m.ClockMs()+1, SetWallOffset{hourMs})
	assert.Equal(t, "released", j.apply(0, release).Count, 1)
}

func TestReleaseLapsedNeedsLevel17(t *testing.T) {
	t.Parallel()
	release := ReleaseLapsed{Tenant: 1, Scope: "orders"}
	assert.Equal(t, "required level", RequiredLevel(release), Level17)
	assert.Equal(t, "outcome below that level", newJournal(t).apply(0, release).Outcome, NotFound)
}

func TestReleaseLapsedIsAuditedWithoutKeys(t *testing.T) {
	t.Parallel()
	j := journalAtLevel17(t)
	release := Audited{Actor{Name: "key_1", Role: TenantRole}, blockKey(j)}
	_, before := j.m.AuditLog(0, 0)
	j.apply(0, release)
	j.apply(0, release)

	entries, _ := j.m.AuditLog(before, 2)
	assert.MustEqual(t, "new entries", len(entries), 1)
	assert.Equal(t, "action", entries[0].Action, "records.release")
	assert.Equal(t, "actor", entries[0].By.Name, "key_1")
	assert.Equal(t, "changes", fmt.Sprint(entries[0].Changes), "[{scope  orders} {locks  1}]")
}

func TestReleaseLapsedIsBounded(t *testing.T) {
	t.Parallel()
	longest := ListedLock{strings.Repeat("k", MaxKeyBytes), 1<<53 - 1, maxInstantMs}
	release := ReleaseLapsed{Tenant: 1, Scope: "orders", Locks: slices.Repeat([]ListedLock{longest}, MaxLocksPerRelease)}
	assert.Must(t, Validate(Encode(release)))
	assert.Equal(t, "extra work", newDirectory().ExtraWork(release), MaxEntryWork)

	release.Locks = append(release.Locks, longest)
	assert.NotEqual(t, "error for one more lock", Validate(Encode(release)), nil)
}
