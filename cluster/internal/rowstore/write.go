package rowstore

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/syllecta/syllecta/fsm/store"
)

// Ready implements [store.Disk].
func (d *DB) Ready(pendingBytes int) bool {
	for {
		mustLive(d.life)
		d.mu.Lock()
		held, released := d.holds > 0, d.released
		d.mu.Unlock()
		if !held || pendingBytes < d.sizes.pending {
			return !held
		}
		select {
		case <-released:
		case <-d.life.Done():
		}
	}
}

// Hold makes Ready return false until release, which may be called again. Once 64 MiB are pending, Ready waits instead.
// Hold must not run between a Ready and its Commit.
func (d *DB) Hold() (release func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.holds++; d.holds == 1 {
		d.released = make(chan struct{})
	}
	return sync.OnceFunc(func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.holds--; d.holds == 0 {
			close(d.released)
		}
	})
}

// Checkpoint saves the rows of a held store durably in dir, which must not exist. If only dir cannot be written, the store goes on.
func (d *DB) Checkpoint(dir string) (err error) {
	defer store.Catch(&err)
	d.enter(d.life)
	defer d.leave()
	d.flush()
	defer d.watch.begin("write a checkpoint").end()
	if err := d.pebble.Checkpoint(dir); err != nil {
		return fmt.Errorf("write a checkpoint of results and events: %w", err)
	}
	mustLive(d.health)
	return nil
}

// flush writes the memtables to tables.
func (d *DB) flush() {
	defer d.watch.begin("flush").end()
	flushed, err := d.pebble.AsyncFlush()
	d.must("flush", err)
	select {
	case <-flushed:
	case <-d.health.Done():
	}
	mustLive(d.health)
}

// pieceBytes is the size at which a batch is cut. No reader and no checkpoint can see the moment between two pieces.
const pieceBytes = 256 << 10

// Commit implements [store.Disk].
func (d *DB) Commit(writes []store.Write, dropped []store.Range) {
	d.enter(d.life)
	defer d.leave()
	batch := d.pebble.NewBatch()
	for _, w := range writes {
		d.recent.forget(w.Key)
		if w.Deleted {
			d.must("delete a row", batch.Delete(w.Key, nil))
		} else {
			d.must("write a row", batch.Set(w.Key, w.Value, nil))
		}
		if batch.Len() >= pieceBytes {
			d.apply(batch)
			batch = d.pebble.NewBatch()
		}
	}
	for _, r := range dropped {
		if string(r.From) < string(r.To) {
			d.recent.forgetKinds(kindOf(r.From), kindOf(r.To))
			d.must("drop rows", batch.DeleteRange(r.From, r.To, nil))
			d.reclaimLater(r)
		}
	}
	d.apply(batch)
}

func (d *DB) apply(batch *pebble.Batch) {
	if d.unpaced += batch.Len() + rowOverhead*int(batch.Count()); d.unpaced >= paceBytes {
		d.unpaced = 0
		d.pace()
	}
	defer d.watch.begin("commit").end()
	d.must("commit", errors.Join(batch.Commit(pebble.NoSync), batch.Close()))
}

const (
	// paceBytes is how much is committed between two looks at the backlog. rowOverhead is what a memtable adds to a row.
	paceBytes, rowOverhead = 1 << 20, 32
	// From calmSublevels on, each further sublevel of level 0 adds a paceStep to the pause, up to longestPause.
	calmSublevels          = 12
	paceStep, longestPause = 5 * time.Millisecond, 500 * time.Millisecond
)

// pace slows commits down to the speed of the disk. Pebble's own stalls are turned off: they last as long as a compaction, and
// for ever after a failure.
func (d *DB) pace() {
	defer d.watch.begin("flush").end()
	m := d.pebble.Metrics()
	for ; m.MemTable.Count > 2 && m.MemTable.Size > 2*d.sizes.memtable; m = d.pebble.Metrics() {
		d.awaitWork(longestPause)
	}
	if excess := m.Levels[0].Sublevels - calmSublevels; excess > 0 {
		pause := min(time.Duration(excess)*paceStep, longestPause)
		if d.options.Deadline > 0 {
			pause = min(pause, d.options.Deadline/4)
		}
		d.awaitWork(pause)
	}
}

// awaitWork waits for the end of a flush or compaction.
func (d *DB) awaitWork(atMost time.Duration) {
	select {
	case <-d.worked:
	case <-time.After(atMost):
	case <-d.life.Done():
	}
	mustLive(d.life)
}

func (d *DB) signalWork() {
	select {
	case d.worked <- struct{}{}:
	default:
	}
}
