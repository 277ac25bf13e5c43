package rowstore

import (
	"errors"
	"fmt"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2"

	"github.com/syllecta/syllecta/fsm/store"
)

// maxPendingBytes limits the writes that wait in memory while the store is held.
const maxPendingBytes = 64 << 20

// Ready implements [store.Disk].
func (d *DB) Ready(pendingBytes int) bool {
	for {
		mustLive(d.life)
		d.mu.Lock()
		held, released := d.holds > 0, d.released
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
// If a file of the store itself is damaged or missing, the store fails.
func (d *DB) Checkpoint(dir string) (err error) {
	defer store.Catch(&err)
	d.enter(d.life)
	defer d.leave()
	if !d.canFlush(d.space()) && d.options.FreeSpace != nil {
		d.options.FreeSpace() // a checkpoint frees the log, which is worth the reserve
	}
	if !d.canFlush(d.space()) {
		return fmt.Errorf("write a checkpoint of results and events: %w", syscall.ENOSPC)
	}
	d.flush()
	// The first check sees a manifest that Pebble replaces during the copy, and the second one damage that comes meanwhile.
	d.must("write a checkpoint", d.inventory.check(d.inventory.verifyMetadata))
	err = d.pebble.Checkpoint(dir)
	d.must("write a checkpoint", d.inventory.check(d.inventory.verifyMetadata))
	if err != nil {
		return fmt.Errorf("write a checkpoint of results and events: %w", err)
	}
	return nil
}

// flush writes the memtables to tables. The deadline is for each operation on a file.
func (d *DB) flush() {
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
			d.written = d.written || string(d.watched.From) <= string(w.Key) && string(w.Key) < string(d.watched.To)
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
		}
	}
	d.apply(batch)
}

func (d *DB) apply(batch *pebble.Batch) {
	d.pace(batch)
	d.must("commit", errors.Join(batch.Commit(pebble.NoSync), batch.Close()))
}
