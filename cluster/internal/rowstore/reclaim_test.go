package rowstore

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/syllecta/syllecta/fsm/store"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// smallDisk is a store on a disk whose size can be changed.
type smallDisk struct {
	*DB
	t    *testing.T
	mem  *vfs.MemFS
	size atomic.Int64
	full atomic.Bool
}

func newSmallDisk(t *testing.T) *smallDisk {
	s := &smallDisk{t: t, mem: vfs.NewMem()}
	s.size.Store(1 << 40)
	return s
}

// used returns the bytes and the number of the files of tables.
func (s *smallDisk) used() (size int64, files int) {
	names, _ := s.mem.List("live")
	for _, name := range names {
		if info, err := s.mem.Stat("live/" + name); err == nil && Immutable(name) {
			size, files = size+info.Size(), files+1
		}
	}
	return size, files
}

func (s *smallDisk) space() Space {
	used, _ := s.used()
	return Space{Free: s.size.Load() - used, Full: s.full.Load()}
}

// leave shrinks the disk, so that compactions may write that many bytes.
func (s *smallDisk) leave(freeSpace int64) {
	synctest.Wait()
	used, _ := s.used()
	s.size.Store(used + flushMemtables*testMemtable + freeSpace)
	s.full.Store(true)
}

func (s *smallDisk) open() *smallDisk {
	s.DB = openWith(s.t, "live", Options{
		FS: s.mem, Space: s.space,
		Fatal:     func(err error) { s.t.Errorf("fatal: %v", err) },
		FreeSpace: func() { s.t.Error("the reserve was released") },
	})
	return s
}

func (s *smallDisk) reopen() {
	s.flush()
	_ = s.Close()
	<-s.Closed()
	s.open()
}

// remove deletes the rows below n for which dead is true, one by one.
func (s *smallDisk) remove(kind byte, n int, dead func(int) bool) {
	for i := range n {
		if dead(i) {
			s.Commit([]store.Write{{Key: row(kind, i), Deleted: true}}, nil)
		}
	}
}

// want waits a minute, and then wants only the rows that are not dead, in at most that many bytes.
func (s *smallDisk) want(kind byte, n int, dead func(int) bool, most int64) {
	s.t.Helper()
	time.Sleep(time.Minute)
	if used, files := s.used(); used > most {
		s.t.Errorf("%d files take %d bytes, want at most %d", files, used, most)
	}
	var want, got []string
	for i := range n {
		if !dead(i) {
			want = append(want, string(row(kind, i)))
		}
	}
	s.Scan([]byte{kind}, []byte{kind + 1}, false, func(key, _ []byte) bool {
		got = append(got, string(key))
		return true
	})
	if !slices.Equal(got, want) {
		s.t.Errorf("%d rows, want %d", len(got), len(want))
	}
}

func TestDeletedRowsGiveTheirDiskBack(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	const n = 6000
	all, half := func(int) bool { return true }, func(i int) bool { return i%2 == 0 }
	for name, c := range map[string]struct {
		kind      byte
		dead      func(int) bool
		freeSpace int64 // 0 is plenty
		restart   bool
	}{
		"all payloads":                     {store.KindPayload, all, 0, false},
		"all payloads, without room":       {store.KindPayload, all, -testMemtable, false},
		"all payloads, before a restart":   {store.KindPayload, all, -testMemtable, true},
		"every other result":               {store.KindRecord, half, 0, false},
		"every other result, little room":  {store.KindRecord, half, testMemtable, false},
		"every other result, and a start":  {store.KindRecord, half, testMemtable, true},
		"a tenth of the results when full": {store.KindRecord, func(i int) bool { return i%10 == 0 }, 2 * testMemtable, false},
		"nearly all key rows":              {store.KindKey, func(i int) bool { return i%1000 > 0 }, 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSmallDisk(t).open()
				fill(s.DB, c.kind, 0, n)
				if s.flush(); c.freeSpace != 0 {
					s.leave(c.freeSpace)
				}
				if s.remove(c.kind, n, c.dead); c.restart {
					s.reopen()
				}
				var live int64
				for i := range n {
					if !c.dead(i) {
						live += 1050
					}
				}
				s.want(c.kind, n, c.dead, live+testMemtable/4)
			})
		})
	}
}

func TestFewLargeRowsAmongManyGiveTheirDiskBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const n = 5000
		s, large := newSmallDisk(t).open(), func(i int) bool { return i%250 == 0 }
		for i := range n {
			w := store.Write{Key: row(store.KindRecord, i)}
			if large(i) {
				w.Value = noise(rand.New(rand.NewPCG(uint64(i), 0)), 100_000)
			}
			s.Commit([]store.Write{w}, nil)
		}
		s.flush()
		s.remove(store.KindRecord, n, large)
		s.want(store.KindRecord, n, large, testMemtable/2)
	})
}

func TestReclaimLeavesViewsAndNewRowsAlone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const n = 2000
		s, all := newSmallDisk(t).open(), func(int) bool { return true }
		fill(s.DB, store.KindPayload, 0, n)
		view, release := s.Freeze()
		s.remove(store.KindPayload, n, all)
		time.Sleep(time.Minute)
		for i := range n {
			if got, _ := view.Get(row(store.KindPayload, i)); !bytes.Equal(got, value(i)) {
				t.Fatalf("the view has lost row %d", i)
			}
		}
		release()
		s.want(store.KindPayload, n, all, 0)

		// A row arrives after its piece was found empty, while the round waits for a view.
		fill(s.DB, store.KindPayload, 0, n/5)
		s.flush()
		s.remove(store.KindPayload, n/5, all)
		_, release = s.Freeze()
		for measured := false; !measured; {
			time.Sleep(viewPatience / 10)
			unlock := s.lockWrites()
			measured = !s.written
			unlock()
		}
		fill(s.DB, store.KindPayload, 7, 8)
		release()
		s.want(store.KindPayload, n, func(i int) bool { return i != 7 }, testMemtable/4)
	})
}

func TestSmallTablesAreMerged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const n = 150
		s := newSmallDisk(t).open()
		for i := range n {
			fill(s.DB, store.KindRecord, i, i+1)
			s.Commit([]store.Write{{Key: row(store.KindPayload, i), Deleted: true}}, nil)
			s.flush()
			time.Sleep(reclaimDelay)
			synctest.Wait() // a round begins at this very instant, and its compaction has inputs and outputs on the disk
			if _, files := s.used(); files > 2*(maxSmallTables+3) {
				t.Fatalf("%d files after %d flushes", files, i+1)
			}
		}
		if err := readAll(s.DB, store.KindRecord, n); err != nil {
			t.Error(err)
		}
	})
}

// scatter commits rows under keys in random order, so that each flush overlaps all others.
func scatter(d *DB, n int) {
	for done, i := range rand.New(rand.NewPCG(1, 1)).Perm(n) {
		if fill(d, store.KindKey, i, i+1); done%400 == 399 {
			d.flush() // on a busy machine, Pebble would flush several memtables together
		}
	}
}

func TestCompactionWithoutRoomWaits(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const n = 10_000
		s := newSmallDisk(t)
		var cramped atomic.Bool
		cramped.Store(true)
		o := Options{FS: s.mem, Fatal: func(err error) { t.Errorf("fatal: %v", err) }, Space: func() Space {
			if cramped.Load() {
				return Space{Free: flushMemtables * testMemtable, Full: true}
			}
			return s.space()
		}}
		s.DB = openWith(t, "live", o)
		start := time.Now()
		if scatter(s.DB, n); time.Since(start) > 0 {
			t.Errorf("commits have waited %s for compactions that cannot run", time.Since(start))
		}
		s.flush()
		_ = s.Close()
		<-s.Closed()
		s.DB = openWith(t, "live", o)
		time.Sleep(time.Minute)
		if depth := s.pebble.Metrics().Levels[0].Sublevels; depth <= calmSublevels || !s.Cramped() {
			t.Errorf("%d sublevels; cramped: %t", depth, s.Cramped())
		}
		if used, _ := s.used(); used > n*1100 {
			t.Errorf("failed compactions have left %d bytes", used)
		}
		cramped.Store(false)
		time.Sleep(time.Minute)
		if depth := s.pebble.Metrics().Levels[0].Sublevels; depth > 6 {
			t.Errorf("%d sublevels after the room came back", depth)
		}
		if err := readAll(s.DB, store.KindKey, n); err != nil {
			t.Error(err)
		}
	})
}

// A disk may also be full without notice, as under a quota.
func TestCompactionThatMeetsAFullDiskWaits(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	for _, kind := range []errorfs.OpKind{errorfs.OpCreate, errorfs.OpFileWrite, errorfs.OpFileSyncData} {
		t.Run(fmt.Sprint(kind), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const n = 8000
				f := openFaulty(t, kind, ".sst", false, func() error { return syscall.EDQUOT })
				f.armed.Store(false)
				f.compactions.pause()
				scatter(f.DB, n)
				f.flush()
				f.armed.Store(true)
				f.compactions.resume()
				synctest.Wait()
				s := f.Stats()
				assert.MustEqual(t, "fatal failures", len(f.fatal), 0)
				assert.MustEqual(t, "compactions paused", f.compactions.paused(), true)
				assert.AtLeast(t, "headroom bytes", s.HeadroomBytes, usualCompaction*testMemtable)
				f.armed.Store(false)
				time.Sleep(3 * retryAfter)
				if s := f.Stats(); f.compactions.paused() || s.HeadroomBytes != usualCompaction*testMemtable {
					t.Errorf("still waiting: %+v", s)
				}
				if err := readAll(f.DB, store.KindKey, n); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// Release 0.5.0 leaves tables of deletions that overlap all others. Pebble would compact them all at once, and before anything else.
func TestCompactionThatIsTooLargeIsCut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const n, flushes = 8000, 16
		s := newSmallDisk(t)
		o := (&DB{options: Options{FS: s.mem}, sizes: sizes{memtable: testMemtable}}).pebbleOptions()
		o.FS, o.Logger, o.EventListener, o.DisableAutomaticCompactions, o.FlushSplitBytes = s.mem, nil, nil, true, 1<<40
		old, err := pebble.Open("live", o)
		assert.Must(t, err)
		for i := range n {
			assert.Must(t, old.Set(row(store.KindPayload, i), value(i), pebble.NoSync))
		}
		for f := range flushes {
			assert.Must(t, old.Flush())
			for i := 2 * f; i < n; i += 2 * flushes {
				assert.Must(t, old.Delete(row(store.KindPayload, i), pebble.NoSync))
			}
		}
		assert.Must(t, old.Flush())
		assert.Must(t, old.Close())
		s.leave(testMemtable)
		s.open().want(store.KindPayload, n, func(i int) bool { return i%2 == 0 }, n/2*1050+testMemtable/4)
	})
}

func TestMemtableFollowsMemoryAndDisk(t *testing.T) {
	t.Parallel()
	const mib = 1 << 20
	for _, c := range []struct{ budget, disk, want int64 }{
		{0, 0, 32 * mib}, {256 * mib, 0, leastMemtable}, {0, 1024 * mib, 8 * mib}, {0, 100 * mib, leastMemtable}, {0, 1 << 40, 32 * mib},
	} {
		if got := (Options{MemoryBudget: c.budget, Space: func() Space { return Space{Total: c.disk} }}).sizes().memtable; int64(got) != c.want {
			t.Errorf("%+v: %d", c, got)
		}
	}
}

// An excise cancels a flush whose keys lie on both sides of it, and Pebble repeats that flush.
func TestCutBesideAFlushIsNotFatal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := openFaulty(t, errorfs.OpCreate, ".sst", false, func() error {
			time.Sleep(time.Second)
			return nil
		})
		fill(f.DB, store.KindKey, 0, 1) // a flush notices it between two tables
		fill(f.DB, store.KindRecord, 0, 200)
		_, err := f.pebble.AsyncFlush()
		f.must("flush", err)
		synctest.Wait()
		at := append(row(store.KindRecord, 50), gap...)
		(&round{DB: f.DB}).excise(at, append(slices.Clip(at), 0))
		if time.Sleep(deadline); len(f.fatal) > 0 {
			t.Fatal(<-f.fatal)
		}
		checkpoint(t, f.DB, "second")
		if err := readAll(open(t, f.options.FS, "second"), store.KindRecord, 200); err != nil {
			t.Error(err)
		}
	})
}
