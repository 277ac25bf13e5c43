package cluster

import (
	"cmp"
	"math"
	"slices"
	"sync/atomic"

	"github.com/syllecta/syllecta/fsm"
)

// A cluster whose disks are nearly full refuses new claims, but the holders of existing locks may still save their results.
// Every node stores all of those results, so enough of them would fill the disks and stop all nodes at once.
//
// The leader therefore counts the bytes of the results that it accepts. A node stores each result twice, so the leader
// refuses a further result unless the free space is still more than twice that count. The count rises at once, whereas the
// free space is measured only from time to time. So the count also limits a sudden burst.
const (
	// savedCopies is the number of copies that a node stores of each saved result: one in the log, and one in a table.
	savedCopies = 2
	// A new result is accepted only if largeResultWeight times its size fits. So large results are refused first, while
	// small ones still fit.
	largeResultWeight = 8
)

// lastSpace counts the bytes of the saved results that a leader has accepted since the cluster became short of capacity. It
// is safe for concurrent use. capacityWatch.run resets the count when the shortage ends.
type lastSpace struct{ taken atomic.Int64 }

// take reports whether results of that size fit, and counts them if they do.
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

// freeOfMajority returns the smallest free disk space, in bytes, among the nodes of a majority. That majority consists of
// this node and the followers with the most free space. Followers that have not reported their free space recently are left
// out.
func (w *capacityWatch) freeOfMajority() int64 {
	free, total := w.disk.now()
	if total == 0 {
		return math.MaxInt64
	}
	voters := w.clusterView.voters()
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
	// The ballast is a file that reserves disk space. A node releases it when its disk is full, so there is space for saved
	// results even if another program has filled the disk. But the released space may not show as free, because the log may
	// have allocated it in advance. So assume that at least half the size of the ballast is free.
	return max(free, ballastSize(total)/2)
}
