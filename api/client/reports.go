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
	// maxReports and maxReportBytes limit the queue of reports, which are requests that the client retries in the
	// background. Once the queue holds half of maxReports, it accepts only the reports that save a result.
	maxReports     = 10_000
	maxReportBytes = 64 << 20
	// maxLanes is the most reports that are in flight at once. A lane is a worker that sends one report at a time.
	maxLanes = 4
	// maxReportBackoff is the longest time for which a lane pauses after a failure.
	maxReportBackoff = time.Second
)

// progress is the outcome of one attempt of a report.
type progress int

const (
	reportFailed  progress = iota // the report is retried after a backoff
	reportDone                    // the report leaves the queue
	reportRepeats                 // the report runs again after lateClaimTime
)

// report is a request that the client retries in the background, after the method that made the request has returned. A
// report saves a result, releases a lock, shortens a lease, or withdraws a claim.
type report struct {
	scope, key string
	until      time.Time // when the client gives up
	isSave     bool
	bytes      int // the size of the results that a save keeps in memory
	attempt    func() progress
}

// reportQueue retries reports in a few lanes. A failed attempt pauses its lane, so during an outage the client sends only a
// few requests a second, no matter how long the queue is. A paused lane is only a timer, so the queue has goroutines only
// while requests are in flight.
//
// mu guards all fields, and is never held during an attempt. A report belongs to one lane at a time. The field `lanes` is at
// most maxLanes, and at least 1 while any report is ready for an attempt.
type reportQueue struct {
	mu            sync.Mutex
	saves, others []*report // the reports that are ready for an attempt
	count, bytes  int       // the totals of all reports, including those that are in flight or wait to run again
	lanes         int       // the lanes that are running or paused
	// overflowed says that a report was dropped since the field `pending` was last 0.
	overflowed bool
	// pending is the amount of work for which Flush waits: the number of reports (the field `count`), plus the number of
	// running goroutines that the method track has started.
	pending int
	empty   chan struct{} // closed when pending becomes 0
}

// Flush waits until the client has finished its background work: saving results, releasing locks, and withdrawing claims
// whose callers have stopped waiting. Call Flush before the program exits.
//
// Give ctx a deadline, because the client retries a release for as long as the lock can exist. If the client has to give up
// on saving a result, it logs a warning with log/slog, and Flush returns no error for that.
func (c *Client) Flush(ctx context.Context) error {
	q := c.reports
	q.mu.Lock()
	pending := q.pending
	empty := q.empty
	q.mu.Unlock()
	if pending == 0 {
		return nil
	}
	select {
	case <-empty:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("some pending saves or releases have not reached the cluster: %w", context.Cause(ctx))
	}
}

// later queues a report to be sent in the background. If the client was created without retries, later drops the report.
func (c *Client) later(r *report) {
	if !c.once && !c.reports.add(r) {
		warnAbout(r.scope, r.key, "syllecta: the queue of pending saves and releases is full; results may be lost, and keys may stay locked")
	}
}

// add queues a report, or drops it if the queue is full. It returns false only for the first report that it drops since the
// queue was last empty. The caller should then log a warning.
func (q *reportQueue) add(r *report) bool {
	q.mu.Lock()
	defer q.mu.Unlock()

	maxCount := maxReports
	if !r.isSave {
		maxCount = maxReports / 2
	}
	if q.count >= maxCount || q.bytes+r.bytes > maxReportBytes {
		warned := q.overflowed
		q.overflowed = true
		return warned
	}

	q.count++
	q.bytes += r.bytes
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

// addPending changes pending, and wakes the callers of Flush when it reaches 0. The caller holds q.mu.
func (q *reportQueue) addPending(n int) {
	if q.pending == 0 {
		q.empty = make(chan struct{})
	}
	q.pending += n
	if q.pending == 0 {
		q.saves = nil
		q.others = nil
		q.overflowed = false
		close(q.empty)
	}
}

// push makes a report ready, and starts another lane if one is free. The caller holds q.mu.
func (q *reportQueue) push(r *report) {
	q.enqueue(r)
	if q.lanes < maxLanes {
		q.lanes++
		q.pause(minBackoff, false)
	}
}

// enqueue makes a report ready. The caller holds q.mu.
func (q *reportQueue) enqueue(r *report) {
	if r.isSave {
		q.saves = append(q.saves, r)
	} else {
		q.others = append(q.others, r)
	}
}

// pause schedules a lane to run after a random delay between backoff/2 and backoff.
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
		q.endAttempt(r, result)
		if result == reportFailed {
			q.pause(min(2*backoff, maxReportBackoff), r.isSave)
			return
		}
		backoff = minBackoff
	}
}

// next takes a ready report. If there is none, it ends the lane and returns nil.
//
// Saves go first, except right after a save has failed. The exception matters when the cluster's storage is full, so that it
// refuses every save. The client would otherwise retry only the saves, and never send the queued requests that release locks.
// The keys of those requests would stay locked.
func (q *reportQueue) next(saveFailed bool) *report {
	q.mu.Lock()
	defer q.mu.Unlock()

	ready := &q.saves
	othersGoFirst := saveFailed && len(q.others) > 0
	if len(q.saves) == 0 || othersGoFirst {
		ready = &q.others
	}
	if len(*ready) == 0 {
		q.lanes--
		return nil
	}

	r := (*ready)[0]
	(*ready)[0] = nil
	*ready = (*ready)[1:]
	return r
}

// endAttempt queues a report again or removes it, depending on the result of its attempt.
func (q *reportQueue) endAttempt(r *report, result progress) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch result {
	case reportFailed:
		q.enqueue(r)
	case reportDone:
		q.count--
		q.bytes -= r.bytes
		q.addPending(-1)
	case reportRepeats:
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

// Go runs the function `report` in a goroutine for which [Client.Flush] waits. It is meant for middleware that saves a
// result or releases a lock after the HTTP request has ended.
func (c *Client) Go(report func()) { c.reports.track(report) }
