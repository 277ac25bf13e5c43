package delivery

import (
	"cmp"
	"time"

	"github.com/syllecta/syllecta/fsm"
)

const (
	// breakerFailures is the number of consecutive failures after which a destination begins to pause.
	breakerFailures = 5
	// The pauses double from breakerCooldown/firstPausePart, which is 250 ms, up to breakerCooldown.
	breakerCooldown, firstPausePart = 30 * time.Second, 120
	// recentlyMs is how long a successful retry counts as a sign of a rate limit.
	recentlyMs = 20_000
	// lockedPause is how long a destination pauses when the node lacks the data key that decrypts the tenant's payloads.
	lockedPause = 10 * time.Second
)

// breaker is a destination's circuit breaker. It holds what the leader has learned from the attempts to that destination.
// The destination's loop owns the breaker.
//
// When a destination keeps failing, its retries pause. Each pause is followed by up to two probes, which are retries that
// test whether the destination works again. While the field `pause` is not 0, only probes and new events are sent.
type breaker struct {
	failures  int           // the number of consecutive failures
	pause     time.Duration // the length of the current pause; 0 while the destination works
	openUntil time.Time     // when the next first probe may start
	// probeFailedAt is when the first probe after a pause failed. It is zero unless the second probe is still to come.
	probeFailedAt time.Time
	// pausedUntilMs is the end of a pause that a Retry-After header or a missing data key has caused, on the cluster clock.
	// No attempt starts during such a pause.
	pausedUntilMs int64

	// upAtMs is when an attempt last found the destination working.
	upAtMs int64
	// recoveredAtMs is like upAtMs, but only attempts for events that had failed before count.
	recoveredAtMs int64

	// succeededAtMs is the start time of the latest successful attempt.
	succeededAtMs int64

	failingSinceMs int64
	lastFailure    fsm.Attempt
	lastFailed     fsm.EventID
	// connectFailed says that the attempt lastFailure got no connection to the destination.
	connectFailed bool
	// inherited is a failed attempt of an earlier leader, whose event still waited for a retry when this term began. The
	// first delivery clears it. It never affects when attempts are made.
	inherited fsm.Attempt
	// warnAtMs is when to warn the tenant of the outage, on the cluster clock. It is 0 until the first failed attempt is
	// committed to the Raft log.
	warnAtMs int64
}

// tripped reports whether the breaker is shown as open or half open.
func (b *breaker) tripped() bool { return b.failures >= breakerFailures }

// limited reports whether the destination probably enforces a rate limit at the time atMs. A destination with a rate limit
// accepts an event that it has refused, once the sender has paused.
func (b *breaker) limited(atMs int64) bool { return atMs < b.recoveredAtMs+recentlyMs }

// note updates the breaker with the outcome of an attempt.
func (b *breaker) note(a attemptStart, out outcome, nowMs int64, cooldown time.Duration) {
	last := out.report.Attempt
	pause := out.pause
	if out.err != nil {
		last.Error = failedLocked
		pause = lockedPause
	}
	if pause > 0 {
		b.pausedUntilMs = max(b.pausedUntilMs, nowMs+pause.Milliseconds())
	}
	if out.report.Result == fsm.DeliverySucceeded {
		b.succeededAtMs = max(b.succeededAtMs, last.StartedAtMs)
	}
	if out.report.Result != fsm.DeliverySucceeded {
		b.failingSinceMs = cmp.Or(b.failingSinceMs, last.StartedAtMs)
		b.lastFailure = last
		b.lastFailed = out.event.ID
		b.connectFailed = out.sent && !out.response.connected
	} else if b.pausedUntilMs <= nowMs { // a late success must not hide why the destination is paused
		b.failingSinceMs = 0
		b.lastFailure = fsm.Attempt{}
		b.connectFailed = false
		b.inherited = fsm.Attempt{}
		b.warnAtMs = 0
	}
	if out.failing() {
		b.failures++
		if a.probe == firstProbe && out.response.connected {
			b.probeFailedAt = time.Now()
		}
		// An excused event stays due, so without a pause it would be retried at once.
		wouldSpin := out.staysDue && a.breaker.pause == 0
		if b.pause == 0 && (b.tripped() || wouldSpin) {
			b.pause = cooldown / firstPausePart
			b.probeFailedAt = time.Time{}
			b.openUntil = time.Now().Add(b.pause)
		}
	} else if out.sent {
		b.noteUp(a, out)
	}
}

// noteUp records that an attempt found the destination working. An attempt that started before the pauses does not end them,
// because it does not show that the destination works now.
//
// If an attempt starts during a pause, any response other than a 5xx or a 429 shows that the destination is up.
func (b *breaker) noteUp(a attemptStart, out outcome) {
	atMs := out.report.Attempt.StartedAtMs
	if a.probe == firstProbe || out.event.Attempts > 0 {
		b.recoveredAtMs = max(b.recoveredAtMs, atMs)
	}
	if a.breaker.pause > 0 {
		b.pause = 0
		b.openUntil = time.Time{}
		atMs += out.report.Attempt.LatencyMs // probes that failed beside this attempt did not fail in an outage
	}
	b.failures = 0
	b.upAtMs = max(b.upAtMs, atMs)
}
