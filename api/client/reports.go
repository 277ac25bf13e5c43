package client

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"
)

const (
	// maxReports and maxReportBytes bound the queue. Only saves may use the second half of the count.
	maxReports     = 10_000
	maxReportBytes = 64 << 20
	// maxLanes is the number of reports that are under way at once.
	maxLanes = 4
	// maxReportBackoff is the longest pause of a lane.
	maxReportBackoff = time.Second
)

// progress is what came of one attempt of a report.
type progress int

const (
	reportFailed progress = iota
	reportDone
	reportLooksAgain // after lateClaimTime
)

// report is what the cluster still has to be told after a call has returned.
type report struct {
	scope, key string
	until      time.Time
	isSave     bool
	bytes      int
	attempt    func() progress
}

// reportQueue repeats reports in a few lanes. A failure pauses its lane, so an outage costs a few requests a second however long the
// queue is. A paused lane is a timer: the queue has goroutines only while it has requests under way.
type reportQueue struct {
	mu            sync.Mutex
	saves, others []*report // those that are ready
	count, bytes  int       // of all reports, also those that are under way or wait to look again
	lanes         int
	overflowed    bool          // and has warned of it, since it was last empty
	pending       int           // count, and the calls of track
	empty         chan struct{} // closed when pending becomes 0
}

// Flush waits until the client has nothing left to tell the cluster: results that a call could not save, locks that it could not
// give back, and claims whose callers have gone. The client repeats these in the background, so call Flush before the program
// exits. Give ctx a deadline, because a release is repeated for as long as its lock can exist. A result that the client has to give
// up is no error of Flush, but a warning of log/slog.
func (c *Client) Flush(ctx context.Context) error {
	q := c.reports
	q.mu.Lock()
	pending, empty := q.pending, q.empty
	q.mu.Unlock()
	if pending == 0 {
		return nil
	}
	select {
	case <-empty:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("some reports have not reached the cluster: %w", context.Cause(ctx))
	}
}

// later queues a report, unless the client sends each request once.
func (c *Client) later(r *report) {
	if !c.once && !c.reports.add(r) {
		warnAbout(r.scope, r.key, "syllecta: the queue of unfinished reports is full; results may be lost, and keys may stay locked")
	}
}

// add returns false for the first report that finds no room.
func (q *reportQueue) add(r *report) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.count >= maxReports || !r.isSave && q.count >= maxReports/2 || q.bytes+r.bytes > maxReportBytes {
		warned := q.overflowed
		q.overflowed = true
		return warned
	}
	q.count, q.bytes = q.count+1, q.bytes+r.bytes
	q.addPending(1)
	q.push(r)
	return true
}

// track runs f in a goroutine for which Flush waits, because f may queue a report.
func (q *reportQueue) track(f func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.addPending(1)
	go func() {
		f()
		q.mu.Lock()
		defer q.mu.Unlock()
		q.addPending(-1)
	}()
}

// addPending needs q.mu.
func (q *reportQueue) addPending(n int) {
	if q.pending == 0 {
		q.empty = make(chan struct{})
	}
	if q.pending += n; q.pending == 0 {
		q.saves, q.others, q.overflowed = nil, nil, false
		close(q.empty)
	}
}

// push needs q.mu.
func (q *reportQueue) push(r *report) {
	if q.enqueue(r); q.lanes < maxLanes {
		q.lanes++
		q.pause(minBackoff, false)
	}
}

// enqueue needs q.mu.
func (q *reportQueue) enqueue(r *report) {
	if r.isSave {
		q.saves = append(q.saves, r)
	} else {
		q.others = append(q.others, r)
	}
}

func (q *reportQueue) pause(backoff time.Duration, saveFailed bool) {
	time.AfterFunc(backoff/2+rand.N(backoff/2), func() { q.runLane(backoff, saveFailed) })
}

// runLane makes attempts until one fails or no report is ready.
func (q *reportQueue) runLane(backoff time.Duration, saveFailed bool) {
	for r := q.next(saveFailed); r != nil; r = q.next(false) {
		result := reportDone
		if time.Now().Before(r.until) {
			result = r.attempt()
		} else if r.isSave {
			warnAbout(r.scope, r.key, "syllecta: the work is done, but its result could not be saved in time")
		}
		if q.settle(r, result); result == reportFailed {
			q.pause(min(2*backoff, maxReportBackoff), r.isSave)
			return
		}
		backoff = minBackoff
	}
}

// next takes a report. Saves go first, except after one has failed, or a full cluster would keep all keys locked.
// If next returns nil, the lane has ended.
func (q *reportQueue) next(saveFailed bool) *report {
	q.mu.Lock()
	defer q.mu.Unlock()
	ready := &q.saves
	if len(q.saves) == 0 || saveFailed && len(q.others) > 0 {
		ready = &q.others
	}
	if len(*ready) == 0 {
		q.lanes--
		return nil
	}
	r := (*ready)[0]
	(*ready)[0], *ready = nil, (*ready)[1:]
	return r
}

func (q *reportQueue) settle(r *report, result progress) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch result {
	case reportFailed:
		q.enqueue(r)
	case reportDone:
		q.count, q.bytes = q.count-1, q.bytes-r.bytes
		q.addPending(-1)
	case reportLooksAgain:
		time.AfterFunc(lateClaimTime, func() {
			q.mu.Lock()
			defer q.mu.Unlock()
			q.push(r)
		})
	}
}

func warnAbout(scope, key, message string, attributes ...any) {
	defer func() { _ = recover() }() // the program's log handler must not fail a call whose work is done
	slog.Warn(message, append(attributes, "scope", scope, "key", key)...)
}

// Go runs report in a goroutine for which [Client.Flush] waits. It is for middleware that ends a lock after its request has ended.
func (c *Client) Go(report func()) { c.reports.track(report) }
