package delivery

import (
	"bytes"
	"cmp"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/deliverydefaults"
)

const (
	// DefaultConcurrency is how many attempts of a source run at once, unless the source says otherwise.
	DefaultConcurrency = deliverydefaults.Concurrency
	// maxUnreported limits the attempts of a destination that are in flight or not reported yet. They are repeated if the node fails.
	maxUnreported = 256
	// askAgain is how long a destination waits after the pool had no slot for it, or its queue could not be read.
	askAgain = 250 * time.Millisecond
	// maxWait limits a wait for the cluster clock, which may jump ahead of this node's timers.
	maxWait = time.Minute
)

// destination delivers the events of one queue. Its loop has a goroutine only while it has something to decide.
type destination struct {
	term  *term
	id    fsm.SourceID
	timer *time.Timer
	grown atomic.Bool // its queue has, since the loop looked

	mu             sync.Mutex
	inbox          []func() // for the loop to call
	woken, looping bool
	shown          shownState

	// Only the loop uses what follows.
	source     *fsm.Source
	queue      queue
	breaker    breaker
	probes     probes
	retries    retries
	probesTurn bool          // an attempt in the order of the queue has started since the last search
	limiter    *rate.Limiter // nil without a limit
	inFlight   int
	inOrder    int // the attempts in flight that are no probes
	open       int // the attempts that are in flight or not reported yet
	gone       int // the responses 410 whose reports have not disabled the destination yet
	// excused has the ordered events that have failed and kept their turn, with the date of the first failure's end.
	excused map[fsm.DuePosition]int64
}

func newDestination(t *term, id fsm.SourceID) *destination {
	d := &destination{term: t, id: id, queue: queue{taken: make(map[uint64]takenEvent), keys: make(map[uint64]fsm.DuePosition)}}
	d.excused = make(map[fsm.DuePosition]int64)
	d.timer = time.AfterFunc(maxWait, func() { d.post(nil) })
	return d
}

func concurrency(s *fsm.Source) int { return cmp.Or(int(s.MaxConcurrency), DefaultConcurrency) }

// sameServer reports whether two versions of a destination send their requests to the same URL with the same headers.
func sameServer(a, b *fsm.Source) bool {
	return a.CallbackURL == b.CallbackURL && bytes.Equal(a.Headers, b.Headers)
}

// startsAfresh reports whether a change of a destination ends its pause and closes its breaker.
func startsAfresh(old, s *fsm.Source) bool { return !sameServer(old, s) || old.Disabled && !s.Disabled }

// post wakes the loop, which first calls f unless that is nil.
func (d *destination) post(f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if f != nil {
		d.inbox = append(d.inbox, f)
	}
	if d.woken = true; !d.looping && d.term.ctx.Err() == nil {
		d.looping = true
		d.term.running.Go(d.loop)
	}
}

// stop is called when the term is over. It takes the lock, so that no post is about to start the loop afterwards.
func (d *destination) stop() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.timer.Stop()
}

func (d *destination) loop() {
	for {
		d.mu.Lock()
		inbox, woken := d.inbox, d.woken && d.term.ctx.Err() == nil
		d.inbox, d.woken, d.looping = nil, false, woken
		if !woken && d.term.ctx.Err() != nil {
			d.timer.Stop()
		}
		d.mu.Unlock()
		if !woken {
			return
		}
		for _, f := range inbox {
			f()
		}
		if wait := d.startDue(); wait > 0 {
			d.timer.Reset(wait)
		} else {
			d.timer.Stop()
		}
		d.publish()
	}
}

// changed notices that a destination was enabled, even if the loop never saw it disabled. old may be nil.
func (d *destination) changed(old, s *fsm.Source) {
	if old != nil && old.Disabled && !s.Disabled && d.source != nil && d.source.Revision < s.Revision {
		d.breaker, d.probes = breaker{}, probes{}
	}
}

// follow takes the current version of the destination.
func (d *destination) follow(s *fsm.Source) {
	if d.source != nil && startsAfresh(d.source, s) {
		d.breaker, d.probes = breaker{}, probes{}
	}
	if n := s.MaxPerSecond; n == 0 {
		d.limiter = nil
	} else if d.limiter == nil || d.limiter.Limit() != rate.Limit(n) {
		d.limiter = rate.NewLimiter(rate.Limit(n), int(max(1, n/10))) // a tenth of a second's attempts may start at once
	}
	d.source = s
}

// startDue starts all attempts that may start. It returns when to look again; 0 if only a change or an attempt can allow more.
func (d *destination) startDue() time.Duration {
	directory := d.term.outbox.Directory()
	if s := directory.SourceByID(d.id); s != nil {
		d.follow(s)
	}
	if d.grown.Swap(false) {
		d.queue.readAtMs, d.retries.readAtMs, d.probes.exhausted = 0, 0, false
	}
	for directory.Delivers(d.id) && d.gone == 0 && d.inFlight < concurrency(d.source) && d.open < maxUnreported {
		nowMs, now := d.term.outbox.ClusterNowMs(), time.Now()
		if d.breaker.pausedUntilMs > nowMs {
			d.queue.putBackWaiting()
			return until(d.breaker.pausedUntilMs, nowMs)
		}
		if d.limiter != nil && d.limiter.TokensAt(now) < 1 {
			return time.Millisecond + time.Duration((1-d.limiter.TokensAt(now))/float64(d.limiter.Limit())*float64(time.Second))
		}
		e, probe, wait := d.next(nowMs, now)
		if e == nil {
			return wait
		}
		if d.term.outbox.Directory() != directory { // the event may be newer than a change of its destination
			d.post(nil)
			return 0
		}
		held := d.term.pool.take(d.source, d.breaker.failing && !(probe && d.probes.free == freeProbes), d.open)
		if held == nil {
			return askAgain
		}
		d.start(delivery{event: e, source: d.source, tenant: directory.Tenant(e.Tenant)}, probe, held, now)
	}
	return 0
}

func until(atMs, nowMs int64) time.Duration {
	if atMs == never {
		return 0
	}
	return time.Duration(min(max(atMs-nowMs, 1), maxWait.Milliseconds())) * time.Millisecond
}

// next returns the event for the next attempt, or else how long to wait. Probes and the order of the queue take turns, so that
// both get on with a single slot.
func (d *destination) next(nowMs int64, now time.Time) (e *fsm.Event, probe bool, wait time.Duration) {
	if !d.breaker.stuck {
		e, wait = d.nextInOrder(nowMs, now, readAhead)
		return e, false, wait
	}
	d.queue.putBackWaiting()
	if e = d.nextRetry(nowMs); e != nil {
		oldest, _ := d.nextInOrder(nowMs, now, 1)
		if oldest != nil && oldest.ID == e.ID { // it needs no probe
			return oldest, false, 0
		}
		return e, true, 0
	}
	if d.probesTurn || len(d.probes.found) > 0 {
		if e, _ = d.nextProbe(nowMs, now); e != nil {
			return e, true, 0
		}
	}
	if e, wait = d.nextInOrder(nowMs, now, 1); e != nil {
		return e, false, 0
	}
	e, probeWait := d.nextProbe(nowMs, now)
	return e, true, sooner(sooner(wait, probeWait), until(d.retries.readAtMs, nowMs))
}

// nextInOrder returns the oldest event that may start. It reads at most that many ahead.
func (d *destination) nextInOrder(nowMs int64, now time.Time, ahead int) (e *fsm.Event, wait time.Duration) {
	q := &d.queue
	if d.breaker.failing && d.inOrder > 0 || now.Before(d.breaker.openUntil) {
		return nil, max(d.breaker.openUntil.Sub(now), 0)
	}
	if len(q.ready) == 0 && q.mayHaveMore(nowMs) && !d.read(func(log fsm.DueLog) { q.read(log, nowMs, ahead) }) {
		q.readAtMs = 0
		return nil, askAgain
	}
	if len(q.ready) == 0 {
		return nil, until(q.readAtMs, nowMs)
	}
	return q.ready[0], 0
}

// read reads the destination's queue. A node whose store has failed logs that itself, and halts.
func (d *destination) read(f func(fsm.DueLog)) (ok bool) {
	return d.term.outbox.ReadDue(d.id, f) == nil
}

// start starts the attempt for the event that next has returned.
func (d *destination) start(del delivery, probe bool, held *slot, now time.Time) {
	switch {
	case probe && del.event.ScheduleAttempts > 0:
		d.queue.take(del.event)
		d.retries.cursor.Seq++
	case probe:
		d.queue.take(del.event)
		d.probes.found = d.probes.found[1:]
		d.probes.spend(now, d.term.worker.cooldown)
	default:
		d.queue.ready, d.probesTurn = d.queue.ready[1:], true
		d.inOrder++
	}
	if d.limiter != nil {
		d.limiter.AllowN(now, 1)
	}
	d.inFlight++
	d.open++
	d.publish()
	before := d.breaker
	d.term.running.Go(func() {
		out := d.term.attempt(d.term.ctx, del, held)
		held.end(len(out.report.Payload))
		d.post(func() { d.finish(d.excuse(out, probe, before), probe, held) })
	})
}

// finish handles the outcome of an attempt. The next attempt need not wait for the commit of its report.
func (d *destination) finish(out outcome, probe bool, held *slot) {
	if d.inFlight--; !probe {
		d.inOrder--
	}
	d.probes.exhausted = d.probes.exhausted && orderKey(out.event) == 0 // the next event of the key may be a probe now
	if !errors.Is(out.err, errObsolete) && sameServer(out.source, d.source) {
		d.learn(out, probe)
	}
	if out.err != nil {
		d.queue.putBack(out.event)
		d.probes.exhausted = false
		d.open--
		held.close()
		return
	}
	excused := out.report.Excused
	if !excused {
		d.queue.end(out.event)
	}
	d.term.worker.metrics.count(out)
	e, gone := out.event, 0
	if out.report.Result == fsm.DeliveryDisable {
		gone = 1
	}
	d.gone += gone
	d.publish() // before the report can be seen
	d.term.report(pendingReport{out.report, func() {
		held.close()
		d.post(func() {
			if excused {
				d.queue.putBack(e)
				d.probes.exhausted = false
			} else {
				d.queue.forget(e)
			}
			d.open, d.gone = d.open-1, d.gone-gone
		})
	}})
}

// learn updates the breaker and the probes, and logs what an operator should know.
func (d *destination) learn(out outcome, probe bool) {
	w, before, nowMs := d.term.worker, d.breaker, d.term.outbox.ClusterNowMs()
	d.breaker.note(out, probe, nowMs, w.cooldown)
	if d.breaker.stuck && !before.stuck {
		d.probes.begin(nowMs, w.cooldown)
	}
	if out.sent {
		d.probes.note(out, probe, w.cooldown)
	}
	about := func(more ...any) []any {
		return append([]any{"source", out.source.OriginID(), "destination", out.source.DestinationName(), "tenant", out.tenant.PublicID}, more...)
	}
	if out.err != nil {
		d.term.lockedLog.Do(func() { w.cfg.Logger.Warn("events wait: cannot decrypt their payloads", about("error", out.err)...) })
	}
	if was, is := before.tripped(), d.breaker.tripped(); was != is {
		names := map[bool]string{false: "closed", true: "open"}
		w.cfg.Logger.Info("circuit breaker changed state", about("from", names[was], "to", names[is])...)
	}
}
