package store

import (
	"bytes"
	"fmt"
	"hash/maphash"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// lockTrial drives a lock table together with a plain map, and keeps snapshots to look at later.
type lockTrial struct {
	t         *testing.T
	rng       *rand.Rand
	table     *Locks
	want      map[string]Lock
	nowMs     int64
	snapshots []lockTrialSnapshot
}

type lockTrialSnapshot struct {
	got  iter.Seq[*Lock]
	want map[string]Lock
}

func newLockTrial(t *testing.T, seed uint64, mask uint64) *lockTrial {
	h := NewHasher(maphash.MakeSeed())
	h.Mask = mask
	return &lockTrial{
		t: t, rng: rand.New(rand.NewPCG(seed, 31)), table: NewLocks(h), want: make(map[string]Lock), nowMs: noon2026,
	}
}

// anyKey draws one of few keys, of very different lengths.
func (tr *lockTrial) anyKey() Key {
	n := tr.rng.IntN(400)
	id := recordID(fmt.Sprint(n, strings.Repeat("k", n%9*n%500)))
	return tr.table.hasher.of(id)
}

func (tr *lockTrial) bytes(most int) []byte {
	return bytes.Repeat([]byte{byte(tr.rng.IntN(256))}, tr.rng.IntN(most+1))
}

func (tr *lockTrial) put() {
	key := tr.anyKey()
	l := Lock{
		Token: Token{byte(tr.rng.IntN(256)), 0xA5}, Fence: tr.rng.Uint64(), Owner: tr.bytes(MaxOwnerBytes + 2),
		Fingerprint: tr.bytes(tr.rng.IntN(MaxFingerprintBytes) + 1), LeaseMs: tr.rng.Int64N(3) * 1_000, CreatedAtMs: tr.nowMs,
		TTLMs: 1 + tr.rng.Int64N(1<<tr.rng.IntN(18)), DateMs: tr.rng.Int64N(MaxInstantMs),
	}
	l.LeaseEndMs = leaseEnd(tr.nowMs, l.LeaseMs)
	tr.table.drop(key)
	tr.table.Put(key, &l, tr.nowMs)
	tr.want[string(key.bytes)] = l
}

func leaseEnd(nowMs, leaseMs int64) int64 {
	if leaseMs == NeverMs {
		return NeverMs
	}
	return nowMs + leaseMs
}

func (tr *lockTrial) setLease() {
	key := tr.anyKey()
	leaseMs := tr.rng.Int64N(4) * 1_000
	end := leaseEnd(tr.nowMs, leaseMs)
	if l, ok := tr.want[string(key.bytes)]; ok {
		held, _ := tr.table.Get(key)
		tr.table.SetLease(&held, leaseMs, end, tr.nowMs)
		l.LeaseMs, l.LeaseEndMs = leaseMs, end
		tr.want[string(key.bytes)] = l
	}
}

func (tr *lockTrial) remove() {
	key := tr.anyKey()
	tr.table.drop(key)
	delete(tr.want, string(key.bytes))
}

// reap lets time pass. What is removed must have expired; what expired long ago must be removed.
func (tr *lockTrial) reap() {
	tr.nowMs += tr.rng.Int64N(5_000)
	for tr.table.Reap(tr.nowMs, 7) == 7 {
	}
	for key, l := range tr.want {
		_, kept := tr.table.Get(tr.table.hasher.Key([]byte(key)))
		if kept && l.Expired(tr.nowMs-ttlMs/16) {
			tr.t.Fatalf("at %d, a lock that expired at %d is still there, want it removed", tr.nowMs, l.ExpiresAtMs())
		}
		if !kept && !l.Expired(tr.nowMs) {
			tr.t.Fatalf("at %d, a lock that expires at %d is gone, want it kept", tr.nowMs, l.ExpiresAtMs())
		}
		if !kept {
			delete(tr.want, key)
		}
	}
}

func (tr *lockTrial) capture() {
	want := make(map[string]Lock, len(tr.want))
	for key, l := range tr.want {
		want[key] = l
	}
	tr.snapshots = append(tr.snapshots, lockTrialSnapshot{tr.table.Snapshot(), want})
}

func sameLock(a, b *Lock) bool {
	return string(a.Key) == string(b.Key) && string(a.Owner) == string(b.Owner) && a.Token == b.Token &&
		string(a.Fingerprint) == string(b.Fingerprint) && a.Fence == b.Fence && a.LeaseMs == b.LeaseMs &&
		a.LeaseEndMs == b.LeaseEndMs && a.CreatedAtMs == b.CreatedAtMs && a.TTLMs == b.TTLMs && a.DateMs == b.DateMs
}

// check wants the table to hold what the map does, by key and by bucket.
// slots calls yield for every lock, in the order of lists.
func (t *Locks) slots(yield func(lockRef, lockSlot) bool) {
	for _, ref := range t.lists() {
		for ; ref != 0; _, ref, _ = t.pages.read(ref).links() {
			if !yield(ref, t.pages.read(ref)) {
				return
			}
		}
	}
}

func TestExtendPassesOverAbandonedLocks(t *testing.T) {
	t.Parallel()
	const n, hourMs = 1_000, 3_600_000
	table := NewLocks(NewHasher(maphash.MakeSeed()))
	nowMs := noon2026
	for i := range 10 * n {
		nowMs = noon2026 + int64(i/n)*hourMs
		table.Put(table.hasher.of(benchID(i)), &Lock{LeaseMs: leaseMs, LeaseEndMs: nowMs + leaseMs, CreatedAtMs: nowMs, TTLMs: ttlMs}, nowMs)
	}
	wantExtended := func(want, mostVisited int) {
		t.Helper()
		visited, extended := len(slices.Collect(table.mayBeLive(nowMs))), 0
		if table.Extend(1, nowMs, func(ExpiryChange) { extended++ }); extended != want || visited > mostVisited {
			t.Errorf("%d locks are visited to extend %d, want %d", visited, extended, want)
		}
	}
	wantExtended(n, n)
	// A late renewal leaves the lock in its bucket, because its TTL ends later than its lease.
	l, _ := table.Get(table.hasher.of(benchID(0)))
	table.SetLease(&l, leaseMs, nowMs+leaseMs, nowMs)
	wantExtended(n+1, 2*n)
	nowMs += leaseMs // the leases last only because they were extended
	wantExtended(n+1, 2*n)
}

func (tr *lockTrial) check() {
	tr.t.Helper()
	if tr.table.Len() != len(tr.want) {
		tr.t.Fatalf("%d locks, want %d", tr.table.Len(), len(tr.want))
	}
	listed := make(map[string]Lock)
	for ref, s := range tr.table.slots {
		l := s.lock()
		if found := tr.table.find(tr.table.hasher.Key(l.Key)); found != ref {
			tr.t.Fatalf("lock %q is at %x and found at %x", l.Key, ref, found)
		}
		listed[string(l.Key)] = l
	}
	wantLocks(tr.t, listed, tr.want)
}

func wantLocks(t *testing.T, got, want map[string]Lock) {
	t.Helper()
	if len(got) != len(want) {
		t.Fatalf("%d locks listed, want %d", len(got), len(want))
	}
	for key, w := range want {
		if l := got[key]; !sameLock(&l, &w) {
			t.Fatalf("lock %q is\n%q, want\n%q", key, fmt.Sprint(l), fmt.Sprint(w))
		}
	}
}

// checkSnapshots wants every snapshot to be as it was.
func (tr *lockTrial) checkSnapshots() {
	tr.t.Helper()
	for _, s := range tr.snapshots {
		got := make(map[string]Lock)
		for l := range s.got {
			if _, twice := got[string(l.Key)]; twice {
				tr.t.Fatalf("lock %q twice in a snapshot", l.Key)
			}
			got[string(l.Key)] = *l
		}
		wantLocks(tr.t, got, s.want)
	}
}

// Any mixture of changes finds what a plain map would, and changes nothing of the snapshots taken before.
func TestLockTableAgainstMap(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	for _, mask := range hashMasks {
		for seed := range uint64(4) {
			t.Run(fmt.Sprintf("mask %#x seed %d", mask, seed), func(t *testing.T) {
				t.Parallel()
				tr := newLockTrial(t, seed, mask)
				for range 4_000 {
					switch tr.rng.IntN(32) {
					case 0:
						tr.capture()
					case 1:
						tr.reap()
					case 2, 3, 4, 5, 6, 7:
						tr.remove()
					case 8, 9, 10, 11, 12:
						tr.setLease()
					default:
						tr.put()
					}
				}
				tr.check()
				tr.checkSnapshots()
				for key := range tr.want {
					tr.table.drop(tr.table.hasher.Key([]byte(key)))
				}
				clear(tr.want)
				tr.check()
				if n := tr.table.pageCount(); n != 0 {
					t.Errorf("%d pages without a lock are kept", n)
				}
				tr.checkSnapshots()
			})
		}
	}
}

// Pages go when they are empty, and slots are used again: the memory of locks is that of the locks there are.
func TestLockPagesAreReused(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	tr := newLockTrial(t, 1, hashMasks[2])
	most := 0
	for range 200 {
		for len(tr.want) < 300 {
			tr.put()
			most = max(most, tr.table.pageCount()) // a put that replaces a lock may free a page, so the peak can come early
		}
		for len(tr.want) > 20 {
			tr.remove()
		}
	}
	if n := len(tr.table.pages.pages); n > most+1 {
		t.Errorf("%d pages were numbered, though at most %d held locks at a time", n, most)
	}
	// Slots of 36 sizes, of which each may have a page that is not full.
	if most > maxLockUnits+300*maxLockSlotBytes/lockPageBytes+10 {
		t.Errorf("%d pages for 300 locks", most)
	}
}

func TestScanCountsOnlyPagesWithLocks(t *testing.T) {
	t.Parallel()
	h := NewHasher(maphash.MakeSeed())
	table := NewLocks(h)
	locks := 0
	for table.pageCount() <= 2*maxScannedPages {
		table.Put(h.of(benchID(locks)), &Lock{Owner: []byte("o:a"), LeaseEndMs: NeverMs}, noon2026)
		locks++
	}
	// scanAll returns how many locks it has visited, and how many scans that took.
	scanAll := func() (visited, scans int) {
		var at LockCursor
		for more := true; more; scans++ {
			at, more = table.Scan(AllTenants, at, func(*Lock) bool {
				visited++
				return true
			})
		}
		return visited, scans
	}
	visited, scans := scanAll()
	assert.Equal(t, "locks in full pages", visited, locks)
	assert.Equal(t, "scans of full pages", scans, 3)

	for i := range locks - 1 {
		table.drop(h.of(benchID(i)))
	}
	visited, scans = scanAll()
	assert.Equal(t, "locks behind free pages", visited, 1)
	assert.Equal(t, "scans of free pages", scans, 1)
}

// TestExtendAndReap: Extend adds time to live leases only. After Reap has removed all locks, no memory is kept.
func TestExtendAndReap(t *testing.T) {
	t.Parallel()
	table := NewLocks(NewHasher(maphash.MakeSeed()))
	const locks = 300
	for i := range int64(locks) {
		l := Lock{LeaseMs: leaseMs, LeaseEndMs: noon2026 + i - locks/2, CreatedAtMs: noon2026 - leaseMs, TTLMs: 1}
		table.Put(table.hasher.of(benchID(int(i))), &l, noon2026)
	}
	endless := table.hasher.of(recordID("endless"))
	table.Put(endless, &Lock{}, noon2026)
	table.Extend(leaseMs, noon2026, func(ExpiryChange) {})
	for i := range int64(locks) {
		want := noon2026 + i - locks/2
		if want > noon2026 {
			want += leaseMs
		}
		l, ok := table.Get(table.hasher.of(benchID(int(i))))
		if !ok {
			t.Fatalf("lock %d is missing after Extend", i)
		}
		if l.LeaseEndMs != want {
			t.Fatalf("LeaseEndMs of lock %d = %d, want %d", i, l.LeaseEndMs, want)
		}
		if l.LeaseMs != leaseMs {
			t.Fatalf("LeaseMs of lock %d = %d, want %d", i, l.LeaseMs, leaseMs)
		}
	}
	for left := locks; left > 0; {
		dueMs, ok := table.ReapDueMs()
		if !ok || table.Reap(dueMs-1, locks) != 0 {
			t.Fatalf("%d locks left: due %v, or removed too early", left, ok)
		}
		left -= table.Reap(dueMs, 7)
	}
	if l, ok := table.Get(endless); !ok || l.LeaseEndMs != NeverMs {
		t.Errorf("the endless lock is there: %v, and ends at %d", ok, l.LeaseEndMs)
	}
	table.drop(endless)
	_, due := table.ReapDueMs()
	assert.Equal(t, "a reap is due in the empty table", due, false)
	assert.Equal(t, "locks left", table.Len(), 0)
	assert.Equal(t, "pages left", table.pageCount(), 0)
}

func TestLockSlotRoundTrip(t *testing.T) {
	t.Parallel()
	for name, l := range map[string]Lock{
		"least": {Key: RecordID{1, "s", "k"}.appendKey(nil), Owner: []byte("o")},
		"most": {
			Key:   RecordID{MaxTenants, strings.Repeat("s", MaxScopeBytes), strings.Repeat("k", MaxKeyBytes)}.appendKey(nil),
			Token: Token{1, 15: 2}, Fence: 1<<64 - 1, Owner: bytes.Repeat([]byte("o"), MaxOwnerBytes+OwnerPrefixBytes),
			Fingerprint: bytes.Repeat([]byte("f"), MaxFingerprintBytes), LeaseMs: MaxInstantMs, LeaseEndMs: MaxInstantMs,
			CreatedAtMs: MaxInstantMs, TTLMs: MaxInstantMs, DateMs: MaxInstantMs,
		},
	} {
		var page lockPage
		size := lockSlotBytes(&l)
		slot := lockSlot(page[:size])
		slot.set(&l)
		slot.setLinks(1<<32-1, 1<<31, 1<<62)
		if got := slot.lock(); !sameLock(&got, &l) {
			t.Errorf("%s: %+v, want %+v", name, got, l)
		}
		prev, next, end := slot.links()
		assert.Equal(t, name+": previous lock", prev, 1<<32-1)
		assert.Equal(t, name+": next lock", next, 1<<31)
		assert.Equal(t, name+": bucket end", end, 1<<62)
		if size > maxLockSlotBytes {
			t.Errorf("%s: a slot of %d bytes", name, size)
		}
	}
}
