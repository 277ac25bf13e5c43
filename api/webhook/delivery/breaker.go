package delivery

import (
	"time"

	"github.com/syllecta/syllecta/fsm"
)

const (
	// breakerFailures in a row open a destination's circuit breaker. The oldest event then gets one attempt in each breakerCooldown.
	breakerFailures = 5
	breakerCooldown = 30 * time.Second
	// After an excused attempt, the oldest event waits for breakerCooldown divided by excusedPausePart: 1 s.
	excusedPausePart = 30
	// slowFailure is from when on a failed attempt starts the probes at once, because five of them would take long.
	slowFailure = 2 * time.Second
	// lockedPause is how long a destination is paused when the node lacks its key.
	lockedPause = 10 * time.Second
)

// breaker is what the leader has learned from the attempts to a destination.
type breaker struct {
	failures  int // of attempts in the order of the queue, since the last success of any attempt
	openUntil time.Time
	// failing says that the last attempt in the order of the queue has failed. Such attempts then go one at a time.
	// stuck says that probes go past them until one succeeds.
	failing, stuck bool
	pausedUntilMs  int64 // on the cluster clock
	upAtMs         int64 // the StartedAtMs of the latest attempt that found the destination working

	failingSinceMs int64
	lastFailure    fsm.Attempt
}

// tripped reports whether the breaker is open or half open.
func (b *breaker) tripped() bool { return b.failures >= breakerFailures }

// note learns from an attempt that has ended.
func (b *breaker) note(out outcome, probe bool, nowMs int64, cooldown time.Duration) {
	last, pause := out.report.Attempt, out.pause
	if out.err != nil {
		last.Error, pause = failedLocked, lockedPause
	}
	if pause > 0 {
		b.pausedUntilMs = max(b.pausedUntilMs, nowMs+pause.Milliseconds())
	}
	if out.report.Result == fsm.DeliverySucceeded {
		b.failingSinceMs, b.lastFailure = 0, fsm.Attempt{}
	} else if b.lastFailure = last; b.failingSinceMs == 0 {
		b.failingSinceMs = last.StartedAtMs
	}
	switch {
	case !out.sent:
	case !out.response.failing():
		b.failures, b.openUntil, b.upAtMs = 0, time.Time{}, max(b.upAtMs, last.StartedAtMs)
		b.failing, b.stuck = b.failing && probe, b.stuck && probe
	case !probe:
		if b.failures++; b.tripped() {
			b.openUntil = time.Now().Add(cooldown)
		} else if out.report.Excused {
			b.openUntil = time.Now().Add(cooldown / excusedPausePart)
		}
		b.failing, b.stuck = true, b.stuck || b.tripped() || out.took >= slowFailure || out.report.Excused
	}
}
