package delivery

import (
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"github.com/syllecta/syllecta/fsm"
)

const (
	// The first pause between probes is the breaker's cooldown divided by firstPausePart: 250 ms.
	firstPausePart = 120
	// freeProbes start without a pause after one has succeeded.
	freeProbes = 16
	// A search reads at most searchWindow events. Beyond the first maxPassed of each, all searches share searchedPerSecond.
	searchWindow, searchedPerSecond = 20_000, 200_000
	// maxFailedKinds bounds the kinds that are remembered. Further ones count as failed.
	maxFailedKinds = 64
)

// probes take events past those that fail at the head of a queue. A failure does not say whether the destination is down or cannot
// handle that event, so a probe tries another one. The pause between probes grows by half until one succeeds. Only an event of a
// kind that has not failed need not wait for it. A probe that finds the destination failing makes no dead letter.
type probes struct {
	sinceMs int64 // when they began, on the cluster clock
	failed  map[kind]bool
	pause   time.Duration
	nextAt  time.Time // the end of the pause
	free    int
	waiting int          // the first attempts that nextRetry has passed since a probe succeeded
	down    int          // the probes of retries that have found the destination down since then
	found   []*fsm.Event // by the last search, the best first
	random  bool         // the next search starts anywhere instead of at the newest event, which may be among bad ones, too
	// The next search waits until searchAt, unless it may take any kind and the last one might not.
	searchAt    time.Time
	searchedAll bool
	exhausted   bool // the last search found nothing, and the queue has not grown since
}

// kind is what events have in common that are likely to fail together.
type kind struct {
	rawType string
	later   bool // it arrived after the probes began
	status  int  // for a retry, that of the attempt before it; otherwise -1
}

func (p *probes) kindOf(e *fsm.Event) kind {
	if e.ScheduleAttempts > 0 {
		return kind{e.RawType, false, int(e.Kept[len(e.Kept)-1].StatusCode)}
	}
	return kind{e.RawType, e.NextAtMs > p.sinceMs, -1}
}

func (p *probes) hasFailed(e *fsm.Event) bool {
	return p.failed[p.kindOf(e)] || len(p.failed) >= maxFailedKinds
}

// begin is called when the head of the queue is stuck.
func (p *probes) begin(nowMs int64, cooldown time.Duration) {
	*p = probes{sinceMs: nowMs, failed: make(map[kind]bool), free: p.free}
	p.spend(time.Now(), cooldown)
}

// note learns from a request.
func (p *probes) note(out outcome, probe bool, cooldown time.Duration) {
	if !out.response.failing() {
		delete(p.failed, p.kindOf(out.event))
		if probe {
			*p = probes{sinceMs: p.sinceMs, failed: p.failed, free: freeProbes, found: p.found}
		}
		return
	}
	if p.failed != nil && !p.hasFailed(out.event) {
		p.failed[p.kindOf(out.event)] = true
	}
	if probe {
		p.found = nil
	}
	if probe && out.event.ScheduleAttempts > 0 && patience(out.report.Attempt) > 0 {
		p.down++
	}
	// After a 429, no other event would fare better. An ordered event is the exception: only a probe can end its turn.
	keepsTurn := out.report.Excused && orderKey(out.event) != 0 && (!probe || out.event.Attempts > 0)
	if out.response.status == http.StatusTooManyRequests && !keepsTurn {
		p.free, p.found, p.searchAt, p.searchedAll = 0, nil, time.Now().Add(cooldown), true
	}
}

// spend starts the next pause, unless a probe is free.
func (p *probes) spend(now time.Time, cooldown time.Duration) {
	if p.free > 0 {
		p.free--
		return
	}
	p.pause = min(max(p.pause*3/2, cooldown/firstPausePart), cooldown)
	p.nextAt = now.Add(p.pause)
}

// nextProbe returns the event for a probe. Without one, wait is when to ask again; 0 if that is no matter of time.
func (d *destination) nextProbe(nowMs int64, now time.Time) (e *fsm.Event, wait time.Duration) {
	p := &d.probes
	// Events that are likely to hang leave the last slot to the others.
	anyKind := !now.Before(p.nextAt) && (d.inFlight == d.inOrder || d.inFlight+1 < concurrency(d.source))
	unfit := func(e *fsm.Event) bool { return !d.queue.free(e) || !anyKind && p.hasFailed(e) }
	p.found = slices.DeleteFunc(p.found, unfit)
	if len(p.found) == 0 && (anyKind && !p.searchedAll || !p.exhausted && !now.Before(p.searchAt)) {
		p.found, d.probesTurn = d.search(nowMs, unfit), false
		if p.exhausted = len(p.found) == 0; p.exhausted {
			p.searchAt, p.searchedAll = now.Add(d.term.worker.cooldown/10), anyKind
		} else {
			p.searchedAll, p.random = false, !p.random
		}
	}
	switch {
	case len(p.found) > 0:
		return p.found[0], 0
	case p.exhausted:
		return nil, max(p.nextAt.Sub(now), 0)
	}
	return nil, sooner(p.nextAt.Sub(now), p.searchAt.Sub(now))
}

// retries is a second cursor over a queue whose head is stuck. It gives each retry one probe when the retry is due.
type retries struct {
	cursor   fsm.DuePosition
	readAtMs int64 // when a read can find more, unless the queue grows before
}

// nextRetry moves the cursor to the next retry that gets a probe. It skips those that were due over maxWait ago, so that a new leader
// does not send all retries of a long outage.
func (d *destination) nextRetry(nowMs int64) (found *fsm.Event) {
	r, p, passed := &d.retries, &d.probes, 0
	if r.readAtMs >= nowMs {
		return nil
	}
	if recent := (fsm.DuePosition{AtMs: nowMs - maxWait.Milliseconds()}); r.cursor.Before(recent) {
		r.cursor = recent
	}
	if r.readAtMs = never; !d.term.outbox.Directory().HasLevel(fsm.Level7) { // a failed probe could not be excused
		return nil
	}
	d.read(func(log fsm.DueLog) {
		log.Scan(r.cursor, func(e *fsm.Event) bool {
			if passed++; e.NextAtMs >= nowMs || passed > maxPassed {
				r.readAtMs = e.NextAtMs
				return false
			}
			if r.cursor = e.DuePosition(); e.ScheduleAttempts == 0 {
				p.waiting++
			} else if d.queue.free(e) && d.worthProbing(e) {
				found, r.readAtMs = e, 0
				return false
			}
			r.cursor.Seq++
			return true
		})
	})
	return found
}

// worthProbing reports whether a due retry gets a probe. Once a retry of the same kind has failed, it gets none if its last attempt was
// slow or rate-limited, if many probes have found the destination down, or if its own attempt did and many events wait.
func (d *destination) worthProbing(retry *fsm.Event) bool {
	last := retry.Kept[len(retry.Kept)-1]
	// A rate limit lets some probes succeed, and each success would allow many more.
	limited := last.StatusCode == http.StatusTooManyRequests && d.breaker.upAtMs > last.StartedAtMs
	if limited || last.LatencyMs >= slowFailure.Milliseconds() {
		return !d.probes.hasFailed(retry) && d.inFlight == 0
	}
	return !d.probes.hasFailed(retry) || d.probes.down < freeProbes && (patience(last) == 0 || d.probes.waiting <= freeProbes)
}

// sooner returns the shorter of the waits that are positive, or 0.
func sooner(a, b time.Duration) time.Duration {
	if a <= 0 || b <= 0 {
		return max(a, b, 0)
	}
	return min(a, b)
}

// search returns the best due events for probes: those of kinds that have not failed, or else the others, the newest first.
func (d *destination) search(nowMs int64, unfit func(*fsm.Event) bool) []*fsm.Event {
	d.term.searching.Lock()
	defer d.term.searching.Unlock()
	if d.term.ctx.Err() != nil { // many searches may have waited
		return nil
	}
	var hopeful, others, excused []*fsm.Event
	read, keys := 0, make(map[uint64]bool)
	d.read(func(log fsm.DueLog) {
		log.Scan(d.queue.cursor, func(e *fsm.Event) bool {
			if read++; e.NextAtMs > nowMs || read > searchWindow || read%maxPassed == 0 && !d.term.searches.AllowN(time.Now(), maxPassed) {
				return false
			}
			if _, taken := d.queue.taken[e.ID.Seq]; taken || e.ScheduleAttempts > 0 || keys[orderKey(e)] {
				return true
			}
			if key := orderKey(e); key != 0 {
				keys[key] = true // its later events must wait for this one
			}
			switch {
			case unfit(e):
			case d.excused[e.DuePosition()] != 0:
				excused = append(excused, e)
			case d.probes.hasFailed(e):
				others = append(others, e)
			default:
				hopeful = append(hopeful, e)
			}
			return true
		})
	})
	if len(others) == 0 { // an event that has kept its turn must not take the probes from those that have had none
		others = excused
	}
	if len(hopeful) == 0 {
		if hopeful = others; d.probes.random && d.probes.free == 0 && len(others) > 0 {
			hopeful = others[:1+rand.IntN(len(others))]
		}
	}
	slices.Reverse(hopeful)
	return slices.Clone(hopeful[:min(len(hopeful), readAhead)])
}
