package rowstore

import (
	"bytes"
	"errors"
	"io"
	"math"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/fsm/store"
)

func ample() int64 { return math.MaxInt64 }

// holding returns the files in a directory that have a marker.
func (s *smallDisk) holding(dir string, marker []byte) (found []string) {
	synctest.Wait()
	names, _ := s.mem.List(dir)
	for _, name := range names {
		f, err := s.mem.Open(dir + "/" + name)
		if err != nil {
			s.t.Fatal(err)
		}
		content, err := io.ReadAll(f)
		if err = errors.Join(err, f.Close()); err != nil {
			s.t.Fatal(err)
		}
		if bytes.Contains(content, marker) {
			found = append(found, name)
		}
	}
	return found
}

func (s *smallDisk) compactAll() {
	s.must("compact", s.pebble.Compact(s.life, []byte{0}, []byte{math.MaxUint8}, false))
}

func TestScrubLeavesNoTrace(t *testing.T) {
	t.Parallel()
	const rows = 100
	inKey, inValue := []byte("qZ7xW2pLk9vB"), []byte("Hj4Nc8RtY1mD")
	// The row is the last of its table, so the manifest has its key, too.
	key := func(kind byte) []byte { return slices.Concat(row(kind, rows), inKey) }
	remove := func(s *smallDisk, key []byte) { s.Commit([]store.Write{{Key: key, Deleted: true}}, nil) }
	for name, c := range map[string]struct {
		kind     byte
		erase    func(s *smallDisk, key []byte)
		keyStays bool
	}{
		"deleted":  {kind: store.KindKey, erase: remove},
		"replaced": {kind: store.KindEvents, keyStays: true, erase: func(s *smallDisk, key []byte) { s.Commit([]store.Write{{Key: key}}, nil) }},
		"dropped": {kind: store.KindRecord, erase: func(s *smallDisk, key []byte) {
			s.Commit(nil, []store.Range{{From: key, To: store.PrefixEnd(key)}})
		}},
		"cut out": {kind: store.KindPayload, erase: func(s *smallDisk, key []byte) { (&round{DB: s.DB}).excise(key, store.PrefixEnd(key)) }},
		"deleted before a start": {kind: store.KindKey, erase: func(s *smallDisk, key []byte) {
			remove(s, key)
			s.reopen()
		}},
		"replaced beside a view": {kind: store.KindEvents, keyStays: true, erase: func(s *smallDisk, key []byte) {
			_, release := s.Freeze()
			defer release()
			s.Commit([]store.Write{{Key: key}}, nil)
			s.compactAll()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := newSmallDisk(t).open()
				fill(s.DB, c.kind, 0, rows)
				s.Commit([]store.Write{{Key: key(c.kind), Value: inValue}}, nil)
				s.compactAll()
				c.erase(s, key(c.kind))
				s.flush()
				if !slices.ContainsFunc(s.holding("live", inKey), isManifest) || s.holding("live", inValue) == nil {
					t.Fatal("the search finds nothing before the scrub")
				}
				if err := s.Scrub(t.Context(), ample); err != nil {
					t.Fatal(err)
				}
				checkpoint(t, s.DB, "copy")
				for _, dir := range []string{"live", "copy"} {
					if found := s.holding(dir, inValue); found != nil {
						t.Errorf("the value is in %v of %s", found, dir)
					}
					if found := s.holding(dir, inKey); (found != nil) != c.keyStays {
						t.Errorf("the key is in %v of %s", found, dir)
					}
				}
				for i := range rows {
					if got, _ := s.Get(row(c.kind, i)); !bytes.Equal(got, value(i)) {
						t.Fatalf("row %d has changed", i)
					}
				}
			})
		})
	}
}

// A backup begins in the middle of a scrub. While the scrub waits, a table that it has passed is cut, as reclaim may do.
func TestScrubWaitsForABackup(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const rows = 100
		early, late := byte(min(store.KindKey, store.KindPayload)), byte(max(store.KindKey, store.KindPayload))
		s, marker := newSmallDisk(t).open(), []byte("Hj4Nc8RtY1mD")
		for _, kind := range []byte{early, late} {
			fill(s.DB, kind, 0, rows)
			s.Commit([]store.Write{{Key: row(kind, rows), Value: marker}}, nil)
		}
		s.compactAll()
		cut := func(kind byte) {
			defer s.lock(s.reshaping)()
			(&round{DB: s.DB}).excise(row(kind, rows), store.PrefixEnd(row(kind, rows)))
		}
		cut(late)
		backup, done := make(chan func(), 1), make(chan error, 1)
		begin := sync.OnceFunc(func() {
			_, release := s.Freeze()
			backup <- release
		})
		go func() { done <- s.Scrub(t.Context(), func() int64 { begin(); return ample() }) }()
		release := <-backup
		time.Sleep(2 * scrubPatience)
		cut(early)
		release()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if found := s.holding("live", marker); found != nil {
			t.Errorf("the value is in %v", found)
		}
	})
}

func TestScrubRewritesLittleAndOnlyWithRoom(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const rows = 12 * testMemtable / 1000
		s := newSmallDisk(t).open()
		fill(s.DB, store.KindKey, 0, rows)
		s.compactAll()
		s.Commit([]store.Write{{Key: row(store.KindKey, rows/2), Deleted: true}}, nil)
		before := s.Stats()
		if err := s.Scrub(t.Context(), func() int64 { return 0 }); !errors.Is(err, errScrubSpace) {
			t.Fatalf("without free space: %v", err)
		}
		if err := s.Scrub(t.Context(), ample); err != nil {
			t.Fatal(err)
		}
		if found := s.holding("live", value(rows/2)); found != nil {
			t.Errorf("the row is in %v", found)
		}
		if written := s.Stats().WrittenBytes - before.WrittenBytes; written > before.DiskBytes/3 {
			t.Errorf("one deleted row cost %d bytes in a store of %d", written, before.DiskBytes)
		}
	})
}

// A table with nothing but a deletion moves to the last level unchanged. Pebble removes it there at a moment of its own, so the
// test repeats the race with that removal.
func TestScrubEndsWhereNoRowIsLeft(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSmallDisk(t).open()
		defer s.lock(s.reshaping)()
		for i := range 100 {
			s.Commit([]store.Write{{Key: row(store.KindKey, i), Deleted: true}}, nil)
			settle := func() int64 { synctest.Wait(); return ample() }
			scrub := scrubber{DB: s.DB, budget: settle, newest: s.flushAll()}
			if err := scrub.scrubPiece(t.Context(), &piece{Range: spanOf(store.KindKey)}); err != nil {
				t.Fatal(err)
			}
			if left := s.tables(); len(left) > 0 {
				t.Fatalf("%d tables are left", len(left))
			}
		}
	})
}
