package cluster

import (
	"cmp"
	"math"
	"slices"
	"sync/atomic"

	"github.com/syllecta/syllecta/fsm"
)

// A full cluster still saves the results of held locks. Each node stores all of them, so enough of them would end all nodes at
// once. The leader therefore refuses a result unless the free space is still twice what such results have taken. The count needs
// no new measurement, so a burst cannot outrun it.
const (
	// savedCopies counts a result in the log and in a table.
	savedCopies = 2
	// largeResultWeight makes large results stop first, so that small ones still fit.
	largeResultWeight = 8
)

// lastSpace counts the results that a leader has accepted since the cluster last had room.
type lastSpace struct{ taken atomic.Int64 }

// take counts results of that size, if they fit.
func (l *lastSpace) take(bytes, free int64) bool {
	for {
		taken := l.taken.Load()
		if savedCopies*taken+largeResultWeight*bytes > free {
			return false
		}
		if l.taken.CompareAndSwap(taken, taken+bytes) {
			return true
		}
	}
}

func savedBytes(save *fsm.Complete) int64 {
	return int64(len(save.ID.Scope) + len(save.ID.Key) + len(save.Headers) + len(save.Body) + keyRowBytes)
}

// freeOfMajority returns the free bytes that this node and the followers of the best majority each have, as far as they are known.
func (w *roomWatch) freeOfMajority() int64 {
	free, total := w.disk.now()
	if total == 0 {
		return math.MaxInt64
	}
	voters := w.roster.voters()
	var others []int64
	for _, s := range voters {
		if h, ok := w.peers.get(s.ID); ok && h.fresh() && h.reply.DiskTotal > 0 {
			others = append(others, h.reply.DiskFree)
		}
	}
	slices.SortFunc(others, func(a, b int64) int { return cmp.Compare(b, a) })
	if needed := min(len(voters)/2, len(others)); needed > 0 {
		free = min(free, others[needed-1])
	}
	// When another program has filled the disk, the ballast is there for these results. The log may have taken its space ahead.
	return max(free, ballastSize(total)/2)
}
