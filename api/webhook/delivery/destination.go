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
	source    *fsm.Source
	queue     queue
	breaker   breaker
	otherType string        // of the latest second probe; the next one prefers another type
	detour    []*fsm.Event  // pass the oldest events after a probe has, the last first
	limiter   *rate.Limiter // nil without a limit
	inFlight  int
	open      int // the attempts that are in flight or not reported yet
	gone      int // the responses 410 whose reports have not disabled the destination yet
}

func newDestination(t *term, id fsm.SourceID) *destination {
	d := &destination{term: t, id: id, queue: queue{taken: make(map[uint64]takenEvent), keys: make(map[uint64]fsm.DuePosition)}}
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
	growStack()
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
		d.breaker = breaker{}
	}
}

// follow takes the current version of the destination.
func (d *destination) follow(s *fsm.Source) {
	if d.source != nil && startsAfresh(d.source, s) {
		d.breaker = breaker{}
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
		d.queue.readAtMs = 0
	}
	for directory.Delivers(d.id) && d.gone == 0 && d.inFlight < concurrency(d.source) && d.open < maxUnreported {
		nowMs, now := d.term.outbox.ClusterNowMs(), time.Now()
		if d.breaker.pausedUntilMs > nowMs {
			return d.waitOutPause(nowMs)
		}
		if d.limiter != nil && d.limiter.TokensAt(now) < 1 {
			return time.Millisecond + time.Duration((1-d.limiter.TokensAt(now))/float64(d.limiter.Limit())*float64(time.Second))
		}
		c, wait := d.next(nowMs, now)
		if c.event == nil {
			return wait
		}
		if d.term.outbox.Directory() != directory { // the event may be newer than a change of its destination
			d.post(nil)
			return 0
		}
		held := d.term.pool.take(d.source, d.breaker.failures > 0, d.open)
		if held == nil {
			return askAgain
		}
		d.start(c, directory.Tenant(c.event.Tenant), held, nowMs, now)
	}
	return 0
}

// waitOutPause returns when to look again during a requested pause. No attempt can cause the warning of an outage then, so
// waitOutPause asks for it.
func (d *destination) waitOutPause(nowMs int64) time.Duration {
	b := &d.breaker
	d.queue.putBackWaiting()
	if b.warnAtMs != 0 && b.warnAtMs <= nowMs {
		b.warnAtMs = never
		d.term.warnOfOutage(d.source, b.lastFailed)
	}
	return until(min(b.pausedUntilMs, cmp.Or(b.warnAtMs, never)), nowMs)
}

func until(atMs, nowMs int64) time.Duration {
	if atMs == never {
		return 0
	}
	return time.Duration(min(max(atMs-nowMs, 1), maxWait.Milliseconds())) * time.Millisecond
}

// dateMs converts a time of the cluster clock to a date, as attempts have it.
func (d *destination) dateMs(ms int64) int64 { return d.term.outbox.Directory().WallMs(ms) }

// choice is the event for the next attempt.
type choice struct {
	event   *fsm.Event
	inOrder bool   // the event is the first that the queue has ready
	round   *round // nil unless the attempt is a probe
}

// next returns the event for the next attempt, or else how long to wait.
func (d *destination) next(nowMs int64, now time.Time) (choice, time.Duration) {
	if d.breaker.pause > 0 {
		return d.nextProbe(nowMs, now)
	}
	for len(d.detour) > 0 {
		e := d.detour[len(d.detour)-1]
		d.detour = d.detour[:len(d.detour)-1]
		if d.queue.free(e) {
			return choice{event: e}, 0
		}
	}
	return d.nextInOrder(nowMs, readAhead)
}

// nextInOrder returns the oldest event that may start. It reads at most that many ahead.
func (d *destination) nextInOrder(nowMs int64, ahead int) (choice, time.Duration) {
	q := &d.queue
	if len(q.ready) == 0 && q.mayHaveMore(nowMs) && !d.read(func(log fsm.DueLog) { q.read(log, nowMs, ahead) }) {
		q.readAtMs = 0
		return choice{}, askAgain
	}
	if len(q.ready) == 0 {
		return choice{}, until(q.readAtMs, nowMs)
	}
	return choice{event: q.ready[0], inOrder: true}, 0
}

// read reads the destination's queue. A node whose store has failed logs that itself, and halts.
func (d *destination) read(f func(fsm.DueLog)) (ok bool) {
	return d.term.outbox.ReadDue(d.id, f) == nil
}

// attemptStart is what the loop knew when it started an attempt.
type attemptStart struct {
	choice
	breaker breaker
	oldest  bool // the event has been the oldest since the last pause
}

// start starts the attempt for the event that next has returned.
func (d *destination) start(c choice, tenant *fsm.Tenant, held *slot, nowMs int64, now time.Time) {
	if c.round != nil {
		d.startProbe(c, nowMs, now)
	}
	a := attemptStart{choice: c, breaker: d.breaker}
	if c.inOrder {
		d.queue.ready = d.queue.ready[1:]
		a.oldest = d.breaker.round.beganWith(c.event)
	} else {
		d.queue.take(c.event)
	}
	if d.limiter != nil {
		d.limiter.AllowN(now, 1)
	}
	d.inFlight++
	d.open++
	d.publish()
	del := delivery{event: c.event, source: d.source, tenant: tenant}
	d.term.running.Go(func() {
		growStack()
		out := d.term.attempt(d.term.ctx, del, held)
		held.end(len(out.report.Payload))
		d.post(func() { d.finish(a, out, held) })
	})
}

// finish handles the outcome of an attempt. The next attempt need not wait for the commit of its report.
func (d *destination) finish(a attemptStart, out outcome, held *slot) {
	d.inFlight--
	if d.excuses(a, out) {
		out.report.Result, out.report.Excused = fsm.DeliveryRetry, true
	}
	if !errors.Is(out.err, errObsolete) && sameServer(out.source, d.source) {
		d.learn(a, out)
	}
	if out.err == nil {
		d.term.worker.metrics.count(out)
	}
	// Below its feature level an excused attempt is left out of the log, so that it uses no retry there, either.
	if out.err != nil || !d.term.outbox.Directory().HasLevel(out.report.RequiredLevel()) {
		held.close()
		d.settle(a, out)
		return
	}
	if !out.report.Excused {
		d.queue.end(out.event)
	}
	if out.report.Result == fsm.DeliveryDisable {
		d.gone++
	}
	d.publish() // before the report can be seen
	d.term.report(pendingReport{out.report, func() {
		held.close()
		d.post(func() { d.settle(a, out) })
	}})
}

// settle gives an event back to the queue, when the report of its attempt is committed or there is none.
func (d *destination) settle(a attemptStart, out outcome) {
	d.open--
	if r := a.round; r != nil {
		r.open--
		r.secondAt = time.Time{}
		if out.failing() && out.response.connected {
			r.failedAt = time.Now()
		}
	}
	if out.err != nil || out.report.Excused {
		d.queue.putBack(out.event)
	} else {
		d.queue.forget(out.event)
	}
	if out.report.Result == fsm.DeliveryDisable {
		d.gone--
	}
	if b := &d.breaker; out.err == nil && b.failingSinceMs != 0 && b.warnAtMs == 0 {
		b.warnAtMs = d.term.outbox.ClusterNowMs() + fsm.OutageMs
	}
}

// learn updates the breaker, and logs what an operator should know.
func (d *destination) learn(a attemptStart, out outcome) {
	w, was := d.term.worker, d.breaker.tripped()
	d.breaker.note(a, out, d.term.outbox.ClusterNowMs(), w.cooldown)
	if out.failing() && !a.inOrder {
		d.detour = nil
	}
	about := func(more ...any) []any {
		return append([]any{"source", out.source.OriginID(), "destination", out.source.DestinationName(), "tenant", out.tenant.PublicID}, more...)
	}
	if out.err != nil {
		d.term.lockedLog.Do(func() { w.cfg.Logger.Warn("events wait: cannot decrypt their payloads", about("error", out.err)...) })
	}
	if is := d.breaker.tripped(); was != is {
		names := map[bool]string{false: "closed", true: "open"}
		w.cfg.Logger.Info("circuit breaker changed state", about("from", names[was], "to", names[is])...)
	}
}
