package rowstore

import (
	"context"
	"errors"

	"github.com/syllecta/syllecta/fsm/store"
)

// compact compacts a piece, and reports whether there was room for that.
func (r *round) compact(p *piece) bool {
	waiting, giveUp := context.WithCancel(r.life)
	defer giveUp()
	r.shortage.mu.Lock()
	r.shortage.interrupt = giveUp
	r.shortage.mu.Unlock()
	// An earlier request may still be in Pebble's queue, and requests must not pile up there.
	if r.compactions.paused() || !r.awaitRequest(waiting) || float64(r.room()) < p.bytes-p.dead {
		return false
	}
	r.writeAgain(p.rewrite)
	r.requestCompaction(p.Range)
	return r.awaitRequest(waiting)
}

// requestCompaction asks Pebble for a compaction, which lasts at most as long as the store. Pebble (2.1.7) panics if it schedules a
// request that was cancelled while it waited for its turn. So a request is cancelled only after the scheduler has stopped for good.
func (d *DB) requestCompaction(keys store.Range) {
	d.enter(d.life)
	ctx, cancel := context.WithCancel(context.Background())
	stop := context.AfterFunc(d.life, func() {
		d.compactions.Unregister()
		cancel()
	})
	ended := make(chan error, 1)
	d.requested = ended
	go func() {
		defer d.leave()
		defer stop()
		ended <- d.pebble.Compact(ctx, keys.From, keys.To, false)
	}()
}

// awaitRequest waits for the requested compaction, if there is one. It returns false if that finds no room, or if ctx ends first.
func (d *DB) awaitRequest(ctx context.Context) bool {
	if d.requested == nil {
		return true
	}
	err := errNoRoom
	select {
	case err = <-d.requested:
		d.requested = nil
	case <-ctx.Done():
	}
	if mustLive(d.life); errors.Is(err, errNoRoom) {
		return false
	}
	d.must("compact deleted rows", err)
	return true
}
