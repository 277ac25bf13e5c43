package raftwrap

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
)

// countedStore is a log in memory that counts what is read from it.
type countedStore struct {
	*raft.InmemStore
	reads int
}

func (s *countedStore) GetLog(index uint64, log *raft.Log) error {
	s.reads++
	return s.InmemStore.GetLog(index, log)
}

// TestLogCache: the latest entries come from memory, no more than the bounds allow, and none that the log has lost.
func TestLogCache(t *testing.T) {
	t.Parallel()
	store := &countedStore{InmemStore: raft.NewInmemStore()}
	c := NewLog(store, nil).LogStore.(*logCache)
	put := func(term, lo, hi uint64, size int) {
		t.Helper()
		var logs []*raft.Log
		for i := lo; i <= hi; i++ {
			logs = append(logs, &raft.Log{Index: i, Term: term, Data: make([]byte, size)})
		}
		if err := c.StoreLogs(logs); err != nil {
			t.Fatal(err)
		}
	}
	drop := func(lo, hi uint64) {
		t.Helper()
		if err := c.DeleteRange(lo, hi); err != nil {
			t.Fatal(err)
		}
	}
	// cached checks that the entries from lo to hi, all of a term, and no others are in memory.
	cached := func(what string, term, lo, hi uint64) {
		t.Helper()
		var size int64
		for i := range uint64(3 * logCacheEntries) {
			var log, stored raft.Log
			store.reads = 0
			err := c.GetLog(i, &log)
			if inMemory := store.reads == 0; inMemory != (lo <= i && i <= hi) {
				t.Fatalf("%s: entry %d in memory: %v", what, i, inMemory)
			}
			if want := store.InmemStore.GetLog(i, &stored); !errors.Is(err, want) {
				t.Fatalf("%s: entry %d: error = %v, want %v", what, i, err, want)
			}
			if log.Index != stored.Index {
				t.Fatalf("%s: entry %d: index = %d, want %d", what, i, log.Index, stored.Index)
			}
			if log.Term != stored.Term {
				t.Fatalf("%s: entry %d: term = %d, want %d", what, i, log.Term, stored.Term)
			}
			if lo <= i && i <= hi {
				size += EntryBytes(&log)
				if log.Term != term {
					t.Fatalf("%s: entry %d is of term %d", what, i, log.Term)
				}
			}
		}
		if c.bytes != size || size > logCacheBytes {
			t.Fatalf("%s: %d bytes are counted, %d are there", what, c.bytes, size)
		}
	}
	put(1, 1, 10, 100)
	cached("a few", 1, 1, 10)
	put(1, 11, 2*logCacheEntries, 100)
	cached("many", 1, logCacheEntries+1, 2*logCacheEntries)
	drop(1, 2*logCacheEntries-100)
	cached("after a compaction", 1, 2*logCacheEntries-99, 2*logCacheEntries)
	drop(2*logCacheEntries-9, 2*logCacheEntries)
	cached("after some were overruled", 1, 2*logCacheEntries-99, 2*logCacheEntries-10)
	put(2, 2*logCacheEntries-9, 2*logCacheEntries, logCacheBytes/4)
	cached("large ones", 2, 2*logCacheEntries-2, 2*logCacheEntries)
	put(2, 2*logCacheEntries+1, 2*logCacheEntries+1, logCacheBytes)
	cached("one that is too large", 2, 1, 0)
	put(2, 2*logCacheEntries+2, 2*logCacheEntries+3, 100)
	put(3, 2*logCacheEntries+10, 2*logCacheEntries+12, 100)
	cached("behind a gap", 3, 2*logCacheEntries+10, 2*logCacheEntries+12)
	drop(2*logCacheEntries+11, 2*logCacheEntries+11)
	cached("with one taken out", 3, 2*logCacheEntries+10, 2*logCacheEntries+10)
	drop(1, 2*logCacheEntries+12)
	cached("nothing", 3, 1, 0)
}
