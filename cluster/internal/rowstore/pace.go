package rowstore

import (
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// rowOverhead is about what a memtable adds to a row.
	rowOverhead = 32
	// A flush is due after at most two memtables. After overdueMemtables, its goroutine has not been given a processor.
	overdueMemtables = 3
	// Commits pause after each of pausesPerMemtable parts of a memtable: a paceStep for each sublevel of level 0 above
	// calmSublevels, up to longestPause.
	pausesPerMemtable      = 32
	calmSublevels          = 16
	paceStep, longestPause = 5 * time.Millisecond, 500 * time.Millisecond
)

// backlog follows the work that Pebble has left to do.
type backlog struct {
	flushing  atomic.Bool
	unflushed atomic.Int64     // bytes committed since the last flush began
	flushed   atomic.Bool      // whether a flush has ended since sublevels was read
	worked    chan struct{}    // signals the end of a flush or compaction
	flushAsks [256]atomic.Bool // by kind: whether the running flush has yet to call span

	// Only Commit uses these.
	sublevels int32
	unpaused  int64 // bytes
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

// pace slows commits down to the speed of the disk. Pebble's own stalls are turned off: they last as long as a compaction, and
// for ever after a failure.
func (d *DB) pace(batch *pebble.Batch) {
	b, memtable := &d.backlog, int64(d.sizes.memtable)
	for b.unflushed.Load() > memtable && b.flushing.Load() {
		d.awaitWork(longestPause)
	}
	if b.unflushed.Load() > overdueMemtables*memtable {
		d.flush()
	}
	size := int64(batch.Len() + rowOverhead*int(batch.Count()))
	b.unflushed.Add(size)
	if b.unpaused += size; b.unpaused < memtable/pausesPerMemtable {
		return
	}
	b.unpaused = 0
	// Metrics waits for a write of the manifest, so it is asked seldom.
	if b.flushed.Swap(false) || b.sublevels > calmSublevels {
		b.sublevels = d.pebble.Metrics().Levels[0].Sublevels
	}
	// Waiting does not help compactions that have no room, and the commits that still come may be those that make room.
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
