package rowstore

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/fsm/store"
	"github.com/syllecta/syllecta/test/testcluster"
)

// A node that saves results flushes two tables at a time: one of records in order, and one of scattered keys.
func TestManyTablesDoNotMultiplyCompactions(t *testing.T) {
	if testcluster.RaceDetector {
		testcluster.Long(t)
	}
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const rowsPerFlush, sample = 24, 60
		s, rows := newSmallDisk(t).open(), 0
		rewritesIn := func(flushes int) int64 {
			before := s.pebble.Metrics().Compact.DefaultCount
			for range flushes {
				fill(s.DB, store.KindRecord, rows, rows+rowsPerFlush)
				fill(s.DB, store.KindKey, 0, 2)
				rows += rowsPerFlush
				s.flush()
				time.Sleep(reclaimDelay / 10)
			}
			return s.pebble.Metrics().Compact.DefaultCount - before
		}
		early := rewritesIn(sample)
		rewritesIn(2 * keptInLevel0)
		if late := rewritesIn(sample); late > early*3/2 {
			t.Errorf("%d flushes caused %d rewrites in the small store, and %d in the large one", sample, early, late)
		}
		s.want(store.KindRecord, rows, func(int) bool { return false }, int64(rows)*1200)
	})
}
