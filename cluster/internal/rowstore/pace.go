package rowstore

import (
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// rowOverhead is about how many bytes a memtable needs for each row, beyond the row's own size.
	rowOverhead = 32
	// Normally a flush begins before more than two memtables' worth of bytes have been committed. If no flush has begun
	// after overdueMemtables memtables' worth, the goroutine that flushes is starved of CPU time.
	overdueMemtables = 3
	// Commits may pause pausesPerMemtable times while one memtable fills. They pause only if Pebble's level 0 has more than
	// calmSublevels sublevels. A pause lasts one paceStep for each sublevel beyond that number, and at most longestPause.
	pausesPerMemtable      = 32
	calmSublevels          = 16
	paceStep, longestPause = 5 * time.Millisecond, 500 * time.Millisecond
)

// backlog tracks the flushes and compactions that Pebble has yet to do. Pebble's goroutines share the atomic fields with
// Commit.
type backlog struct {
	flushing  atomic.Bool
	unflushed atomic.Int64  // bytes committed since the last flush began
	flushed   atomic.Bool   // whether a flush has ended since the field `sublevels` was updated
	worked    chan struct{} // signals the end of a flush or compaction
	// flushAsks has a flag for each kind of row. The flag is true if the running flush has not yet called DB.span for that
	// kind. DB.span uses the flags to tell a flush from a compaction.
	flushAsks [256]atomic.Bool

	// Only Commit uses these fields, while it holds DB.writing.
	sublevels int32 // the number of sublevels in level 0, as last read from Pebble
	unpaused  int64 // bytes committed since pace last considered a pause
}

func (b *backlog) flushBegun(pebble.FlushInfo) {
	b.unflushed.Store(0)
	b.setFlushing(true)
}

func (b *backlog) flushEnded(pebble.FlushInfo) {
	b.setFlushing(false)
	b.flushed.Store(true)
	b.signal()
}

func (b *backlog) setFlushing(on bool) {
	b.flushing.Store(on)
	for kind := range cellBits {
		b.flushAsks[kind].Store(on)
	}
}

func (b *backlog) signal() {
	select {
	case b.worked <- struct{}{}:
	default:
	}
}

// pace slows commits down to the speed of the disk. Pebble's own write stalls are turned off, because such a stall lasts as
// long as a compaction, and never ends after a failure.
func (d *DB) pace(batch *pebble.Batch) {
	b := &d.backlog
	memtable := int64(d.sizes.memtable)
	for b.unflushed.Load() > memtable && b.flushing.Load() {
		d.awaitWork(longestPause)
	}
	if b.unflushed.Load() > overdueMemtables*memtable {
		d.flush()
	}

	size := int64(batch.Len() + rowOverhead*int(batch.Count()))
	b.unflushed.Add(size)
	b.unpaused += size
	if b.unpaused < memtable/pausesPerMemtable {
		return
	}
	b.unpaused = 0

	// Metrics blocks while Pebble writes the manifest, so call it rarely.
	if b.flushed.Swap(false) || b.sublevels > calmSublevels {
		b.sublevels = d.pebble.Metrics().Levels[0].Sublevels
	}
	// Do not wait if compactions are paused for lack of disk space. Waiting would not help them, and the next commits may be
	// the ones that free some space.
	if b.sublevels > calmSublevels && !d.compactions.paused() {
		d.awaitWork(min(time.Duration(b.sublevels-calmSublevels)*paceStep, longestPause))
	}
}

// awaitWork waits for the end of a flush or compaction.
func (d *DB) awaitWork(atMost time.Duration) {
	select {
	case <-d.backlog.worked:
	case <-time.After(atMost):
	case <-d.life.Done():
	}
	mustLive(d.life)
}
