package rowstore

import (
	"context"
	"errors"

	"github.com/syllecta/syllecta/fsm/store"
)

// compact compacts the key range p. It returns false if there is too little free space for the compaction.
func (r *round) compact(p *piece) bool {
	waiting, giveUp := context.WithCancel(r.life)
	defer giveUp()
	r.shortage.mu.Lock()
	r.shortage.interrupt = giveUp
	r.shortage.mu.Unlock()

	// An earlier request may still be in Pebble's queue, and requests must not pile up there.
	if r.compactions.paused() || !r.awaitRequest(waiting) || !r.hasSpaceFor(p) {
		return false
	}
	r.writeAgain(p.rewrite)
	r.requestCompaction(p.Range)
	return r.awaitRequest(waiting)
}

// hasSpaceFor reports whether a compaction has the free space to write the live bytes of a piece.
func (d *DB) hasSpaceFor(p *piece) bool { return float64(d.compactionSpace()) >= p.bytes-p.dead }

// requestCompaction asks Pebble to compact a range in the background. The request is cancelled when the store closes or
// fails. But Pebble (2.1.7) panics if it schedules a request that was cancelled while it waited in Pebble's queue. So the
// compaction scheduler is stopped first, and only then is the request cancelled.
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

// awaitRequest waits for the requested compaction, if there is one. It returns false if the compaction lacks free space, or
// if ctx ends first.
func (d *DB) awaitRequest(ctx context.Context) bool {
	if d.requested == nil {
		return true
	}
	err := errNoSpace
	select {
	case err = <-d.requested:
		d.requested = nil
	case <-ctx.Done():
	}
	mustLive(d.life)
	if errors.Is(err, errNoSpace) {
		return false
	}
	d.must("compact deleted rows", err)
	return true
}
