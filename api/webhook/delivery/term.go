package delivery

import (
	"context"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/syllecta/syllecta/fsm"
)

// term delivers events from the time when the node becomes leader until it steps down. It decides nothing: it wakes the
// destinations that a change concerns, and holds what they share.
type term struct {
	ctx       context.Context // ends when the node steps down
	worker    *Worker
	outbox    Outbox
	pool      *pool
	searches  *rate.Limiter // the events that all searches for probes may read
	lockedLog rate.Sometimes
	running   sync.WaitGroup

	mu           sync.Mutex
	destinations map[fsm.SourceID]*destination // those that have had queued events

	reportsMu sync.Mutex
	reports   []pendingReport
	reporting bool
}

func newTerm(ctx context.Context, w *Worker, outbox Outbox) *term {
	return &term{
		ctx: ctx, worker: w, outbox: outbox, pool: newPool(), searches: rate.NewLimiter(searchedPerSecond, searchedPerSecond),
		lockedLog: rate.Sometimes{Interval: time.Minute}, destinations: make(map[fsm.SourceID]*destination),
	}
}

// run returns when the term is over, and all its goroutines have ended.
func (t *term) run() {
	var seen *fsm.Directory
	for t.ctx.Err() == nil {
		grown := t.outbox.TakeGrownQueues(seen == nil)
		directory := t.outbox.Directory()
		t.notify(grown, seen, directory)
		seen = directory
		select {
		case <-t.outbox.EventsChanged():
		case <-t.ctx.Done():
		}
	}
	for _, d := range t.destinations {
		d.stop()
	}
	t.running.Wait()
}

// notify wakes the destinations whose queues have grown, and all of them if the directory has changed: a destination may have
// seen a directory between the two, such as one that held its deliveries.
func (t *term) notify(grown []fsm.SourceID, before, after *fsm.Directory) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if before != after {
		for id, d := range t.destinations {
			if old, s := before.SourceByID(id), after.SourceByID(id); s != nil {
				d.post(func() { d.changed(old, s) })
			} else {
				d.timer.Stop()
				delete(t.destinations, id) // its loop still reports the attempts in flight
			}
		}
	}
	for _, id := range grown {
		d := t.destinations[id]
		if d == nil {
			d = newDestination(t, id)
			t.destinations[id] = d
		}
		d.grown.Store(true)
		d.post(nil)
	}
}
