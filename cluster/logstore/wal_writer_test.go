package logstore

import (
	"errors"
	"fmt"
	"runtime"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/internal/assert"
)

// The test measures the heap of the process, so it runs alone.
func TestSealedSegmentsLeaveTheHeap(t *testing.T) {
	const segments, entryBytes = 8, 300 << 10
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	for _, cause := range []string{"full", "overruled", "scrubbed"} {
		store, err := openTestStore(t.TempDir(), WAL, 3*entryBytes)
		if err != nil {
			t.Fatal(err)
		}
		before, last := heap(), uint64(0)
		write := func() {
			last++
			err = errors.Join(err, store.StoreLog(&raft.Log{Index: last, Data: make([]byte, entryBytes)}))
		}
		for range segments {
			if write(); cause == "scrubbed" {
				store.(Sealer).Seal(last)
			}
			switch write(); cause {
			case "full":
				write()
			case "overruled":
				err = errors.Join(err, store.DeleteRange(last, last))
				last--
			}
		}
		awaitRotation(t, store)
		if grown := heap() - before; grown > segments*entryBytes/4 {
			t.Errorf("%d %s segments keep %d bytes", segments, cause, grown)
		}
		for index := uint64(1); index <= last; index++ {
			var got raft.Log
			what := fmt.Sprintf("%s: entry %d", cause, index)
			if assert.NoError(t, what, store.GetLog(index, &got)) {
				assert.Equal(t, what+": index", got.Index, index)
				assert.Equal(t, what+": bytes", len(got.Data), entryBytes)
			}
		}
		if err := errors.Join(err, store.Close()); err != nil {
			t.Error(err)
		}
	}
}
