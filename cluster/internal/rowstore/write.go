package rowstore

import (
	"errors"
	"fmt"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2"

	"github.com/syllecta/syllecta/fsm/store"
)

// maxPendingBytes limits the writes that wait in memory while [DB.Hold] keeps them from being committed.
const maxPendingBytes = 64 << 20

// Ready implements [store.Disk].
func (d *DB) Ready(pendingBytes int) bool {
	for {
		mustLive(d.life)
		d.mu.Lock()
		held := d.holds > 0
		released := d.released
		d.mu.Unlock()
		if !held || pendingBytes < maxPendingBytes {
			return !held
		}
		select {
		case <-released:
		case <-d.life.Done():
		}
	}
}

// Hold suspends commits: it makes Ready return false until release is called. Once 64 MiB of writes are pending, Ready
// blocks instead of returning false. Calling release more than once is safe. Do not call Hold between a call of Ready and
// the Commit that it has allowed.
func (d *DB) Hold() (release func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.holds++
	if d.holds == 1 {
		d.released = make(chan struct{})
	}
	return sync.OnceFunc(func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.holds--
		if d.holds == 0 {
			close(d.released)
		}
	})
}

// Checkpoint saves the rows durably in dir, which must not exist. The caller must have called Hold. An error in writing dir
// leaves the store usable. If a file of the store itself is damaged or missing, the store fails.
func (d *DB) Checkpoint(dir string) (err error) {
	defer store.Catch(&err)
	d.enter(d.life)
	defer d.leave()
	if !d.canFlush(d.space()) && d.options.FreeSpace != nil {
		// Release the disk space that the node has reserved for emergencies. A checkpoint is worth that, because it frees
		// space in turn: raft's log can be truncated afterwards.
		d.options.FreeSpace()
	}
	if !d.canFlush(d.space()) {
		return fmt.Errorf("write a checkpoint of results and events: %w", syscall.ENOSPC)
	}
	d.flush()
	// Check the store's files both before and after the copy. Pebble may replace its manifest during the copy, so only the
	// first check can find damage in the old manifest. The second check finds damage that happens during the copy.
	d.must("write a checkpoint", d.inventory.check(d.inventory.verifyMetadata))
	err = d.pebble.Checkpoint(dir)
	d.must("write a checkpoint", d.inventory.check(d.inventory.verifyMetadata))
	if err != nil {
		return fmt.Errorf("write a checkpoint of results and events: %w", err)
	}
	return nil
}

// flush writes the memtables to tables. The flush as a whole has no time limit, because Options.Deadline applies to each
// single operation on a file.
func (d *DB) flush() {
	flushed, err := d.pebble.AsyncFlush()
	d.must("flush", err)
	select {
	case <-flushed:
	case <-d.health.Done():
	}
	mustLive(d.health)
}

// maxBatchBytes is the size at which Commit starts another batch. No reader and no checkpoint can see the state between two
// batches.
const maxBatchBytes = 256 << 10

// Commit implements [store.Disk].
func (d *DB) Commit(writes []store.Write, dropped []store.Range) {
	d.enter(d.life)
	defer d.leave()
	defer d.lockWrites()()
	defer d.garbage.note(writes, dropped)
	d.recent.version.Add(1)
	defer d.recent.version.Add(1)
	batch := d.pebble.NewBatch()
	for _, w := range writes {
		d.recent.forget(w.Key)
		if w.Deleted {
			d.must("delete a row", batch.Delete(w.Key, nil))
		} else {
			if !d.written {
				d.written = string(d.watched.From) <= string(w.Key) && string(w.Key) < string(d.watched.To)
			}
			d.must("write a row", batch.Set(w.Key, w.Value, nil))
		}
		if batch.Len() >= maxBatchBytes {
			d.apply(batch)
			batch = d.pebble.NewBatch()
		}
	}
	for _, r := range dropped {
		if string(r.From) < string(r.To) {
			d.recent.forgetKinds(kindOf(r.From), kindOf(r.To))
			d.must("drop rows", batch.DeleteRange(r.From, r.To, nil))
		}
	}
	d.apply(batch)
}

func (d *DB) apply(batch *pebble.Batch) {
	d.pace(batch)
	d.must("commit", errors.Join(batch.Commit(pebble.NoSync), batch.Close()))
}
