package delivery

import (
	"math/rand/v2"
	"time"

	"github.com/syllecta/syllecta/fsm"
)

// A successor is the next event of an order key whose first event has failed and keeps the key's turn. It is tried once in each run
// of failures, to tell an outage from an event on which the destination fails.
const (
	// successorAfterMs is how long the destination must have failed every attempt before a successor is tried.
	successorAfterMs = 20_000
	// successorWithin is how soon after a failed probe the attempt for a successor must start. If an outage ends between
	// these two attempts, the successor is delivered out of order.
	//
	// A Retry-After that is longer than this prevents the successor's attempt.
	successorWithin = 6 * time.Second
)

// probe says whether an attempt is a probe, which is a retry that shows whether a paused destination works again. Each pause ends
// with a probe of the oldest event. If that fails on an open connection, the event may be at fault, so another event follows.
type probe int

const (
	noProbe probe = iota
	firstProbe
	secondProbe
)

// nextProbe returns the event for the next probe, or nil. No probe may be running.
func (d *destination) nextProbe(nowMs int64, now time.Time) (*fsm.Event, probe) {
	b := &d.breaker
	if !b.probeFailedAt.IsZero() {
		if e := d.chooseOther(nowMs); e != nil {
			return e, secondProbe
		}
		b.probeFailedAt = time.Time{}
	}
	var oldest *fsm.Event
	if !now.Before(b.openUntil) && d.queue.heldFrom != nowhere {
		d.read(func(log fsm.DueLog) { oldest = d.queue.readHeld(log, 0) })
	}
	return oldest, firstProbe
}

// startProbe records the start of a probe. Each first probe doubles the pause. The pause is counted from the start of the probe
// rather than from its end, because a probe may hang.
func (d *destination) startProbe(p probe, now time.Time) {
	b := &d.breaker
	if p == firstProbe {
		b.pause = min(2*b.pause, d.term.worker.cooldown)
	}
	d.probes++
	b.probeFailedAt = time.Time{}
	b.openUntil = now.Add(b.pause)
}

// chooseOther returns a random one of the oldest events for the second probe, or nil. It prefers events that have only waited for
// their order key.
func (d *destination) chooseOther(nowMs int64) *fsm.Event {
	b := &d.breaker
	justFailed := time.Since(b.probeFailedAt) < successorWithin
	triesSuccessors := justFailed && d.dateMs(nowMs) >= b.failingSinceMs+successorAfterMs

	var retries, preferred []*fsm.Event
	eventsOfKey := make(map[uint64]int)
	lastOfKeyFailed := make(map[uint64]bool) // false if, for example, somebody has ignored the event that had the turn
	passed := 0
	d.read(func(log fsm.DueLog) {
		log.Scan(d.queue.heldFrom, func(e *fsm.Event) bool {
			key := orderKey(e)
			isFirst := key == 0 || eventsOfKey[key] == 0
			isUntried := len(e.Kept) == 0 || e.Kept[0].StartedAtMs < b.failingSinceMs
			isSuccessor := triesSuccessors && eventsOfKey[key] == 1 && lastOfKeyFailed[key] && isUntried
			switch {
			case e.NextAtMs > nowMs || !d.queue.isHeld(e) || e.ID == b.lastFailed:
			case isSuccessor, isFirst && e.Attempts == 0:
				preferred = append(preferred, e)
			case isFirst:
				retries = append(retries, e)
			}
			eventsOfKey[key]++
			lastOfKeyFailed[key] = e.Attempts > 0
			passed++
			return passed < maxPassed && e.NextAtMs <= nowMs
		})
	})

	if len(preferred) == 0 {
		preferred = retries
	}
	if len(preferred) == 0 {
		return nil
	}
	return preferred[rand.IntN(len(preferred))]
}
