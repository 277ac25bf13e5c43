package rowstore

import (
	"bytes"
	"fmt"
	"hash/maphash"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/syllecta/syllecta/fsm/store"
)

// pinnedStore returns a store that keeps all deletions made after the call of pin, as a store does while a full disk pauses
// its compactions.
func pinnedStore(tb testing.TB) (db *DB, pin func()) {
	db, err := Open(tb.TempDir(), Options{})
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = db.Close() })
	return db, func() {
		// An open view keeps reclaim from cutting the deleted rows out.
		_, release := db.Freeze()
		tb.Cleanup(release)
		// A compaction into the last level would hide the deletions from iterators in spite of the view. So occupy the only
		// slot for compactions. Pausing them is not enough, because reclaim resumes them.
		for !db.compactions.take() {
			db.awaitWork(paceStep)
		}
	}
}

func numberedRow(i int) []byte { return fmt.Appendf(nil, "%c%08d", store.KindKey, i) }

// withDeletedRows returns a store whose rows 0 and n+1 have n deleted ones between them.
func withDeletedRows(tb testing.TB, n int, rowsOf func(*store.Rows) writer) (*DB, writer) {
	db, pin := pinnedStore(tb)
	rows := store.NewRows(db)
	w := rowsOf(rows)
	for i := range n + 2 {
		if w.Set(numberedRow(i), nil); i%500 == 0 {
			rows.Commit()
		}
	}
	rows.Commit()
	pin()
	for i := range n {
		if w.Delete(numberedRow(1 + i)); i%500 == 0 {
			rows.Commit()
		}
	}
	rows.Commit()
	db.flush()
	return db, w
}

type writer interface {
	Set(key, value []byte)
	Delete(key []byte)
}

func plainRows(rows *store.Rows) writer { return rows }

var keyRows = store.Range{From: []byte{store.KindKey}, To: []byte{store.KindKey + 1}}

// TestWalkCountsDeletedRows holds Pebble to what walk expects of SkipPoint and of the limit.
func TestWalkCountsDeletedRows(t *testing.T) {
	t.Parallel()
	const deleted, most = 5_000, 100
	db, _ := withDeletedRows(t, deleted, plainRows)
	at, found := keyRows.From, 0
	for passed := most; at != nil; passed += most {
		at = db.Walk(at, keyRows.To, most, func(_, _ []byte) bool {
			found++
			return true
		})
		if want := append(numberedRow(passed-1), 0); passed < deleted+2 && !bytes.Equal(at, want) {
			t.Fatalf("a walk stops at %q, want %q", at, want)
		}
	}
	if found != 2 {
		t.Errorf("the walks find %d rows, want 2", found)
	}
}

// The blocks between two rows have only deleted rows, and together they take the disk longer than its deadline.
func TestDeletedRowsAreNoHungDisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var slow atomic.Bool
		fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if slow.Load() && op.Kind == errorfs.OpFileReadAt {
				time.Sleep(deadline / 10)
			}
			return nil
		}))
		db := openWith(t, "live", Options{FS: fs, Deadline: deadline})
		var deleted []store.Write
		for i := range 2_000 {
			deleted = append(deleted, store.Write{Key: append(numberedRow(i), make([]byte, 500)...), Deleted: true})
		}
		db.Commit(deleted, nil)
		db.flush()
		synctest.Wait()
		slow.Store(true)
		start := time.Now()
		err := try(func() { db.Scan(keyRows.From, keyRows.To, false, func(_, _ []byte) bool { return true }) })
		if slow.Store(false); err != nil || time.Since(start) < 2*deadline {
			t.Errorf("after %s: %v", time.Since(start), err)
		}
	})
}

// BenchmarkScanOverDeletedRows finds two rows with a million deleted ones between them.
func BenchmarkScanOverDeletedRows(b *testing.B) {
	db, w := withDeletedRows(b, 1_000_000, func(rows *store.Rows) writer { return store.NewSparseRows(rows, keyRows) })
	all := func(_, _ []byte) bool { return true }
	b.Run("plain", func(b *testing.B) {
		for b.Loop() {
			db.Scan(keyRows.From, keyRows.To, false, all)
		}
	})
	b.Run("sparse", func(b *testing.B) {
		for b.Loop() {
			w.(*store.SparseRows).Scan(keyRows.From, keyRows.To, all)
		}
	})
}

// BenchmarkSweepAfterExpiry saves one result and takes a step of the sweep, after a million keys have expired.
func BenchmarkSweepAfterExpiry(b *testing.B) {
	const dayMs = 86_400_000
	db, pin := pinnedStore(b)
	hasher, rows, nowMs := store.NewHasher(maphash.MakeSeed()), store.NewRows(db), int64(dayMs)
	records := store.NewRecords(hasher, rows)
	entry := func(puts int) {
		for range puts {
			key := hasher.Key(store.AppendKey(nil, 1, "s", fmt.Sprintf("%016x%016x", rand.Uint64(), rand.Uint64())))
			records.Put(key, &store.Record{Status: 200, Body: []byte("1"), ExpiresAtMs: nowMs + dayMs}, nowMs)
		}
		records.Reap(nowMs)
		rows.Commit()
	}
	for range 2_000 {
		entry(500)
	}
	pin()
	nowMs += 2 * dayMs
	for entry(0); records.Sweep(nowMs); {
		rows.Commit()
	}
	rows.Commit()
	db.flush()
	var longest time.Duration
	for b.Loop() {
		nowMs += 100_000 // longer than the rest between two passes
		began := time.Now()
		entry(1)
		records.Sweep(nowMs)
		longest = max(longest, time.Since(began))
	}
	b.ReportMetric(float64(longest.Microseconds()), "µs-longest")
}
