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
	// recentlyMs is how long the breaker remembers that an attempt succeeded after a pause. During that time, it treats
	// failures more leniently. For example, the pauses do not double if a probe has succeeded that recently.
	recentlyMs = 20_000
	// lockedPause is how long a destination pauses when the node lacks the data key that decrypts the tenant's payloads.
	lockedPause = 10 * time.Second
)

// breaker is a destination's circuit breaker. It holds what the leader has learned from the attempts to that destination.
// The destination's loop owns the breaker.
//
// When a destination keeps failing, its deliveries pause. Each pause is followed by a round of probes, which are attempts
// that test whether the destination works again. While the field `pause` is not 0, probes are the only attempts that start.
type breaker struct {
	failures  int           // the number of consecutive failures
	pause     time.Duration // the length of the current pause; 0 while the destination works
	openUntil time.Time     // when the next round of probes may begin
	round     *round        // the latest round of probes; never nil while pause is not 0
	// pausedUntilMs is the end of a pause that a Retry-After header or a missing data key has caused, on the cluster clock.
	// Not even probes start during such a pause.
	pausedUntilMs int64

	// upAtMs is the StartedAtMs of the latest attempt that found the destination working.
	upAtMs int64
	// probeUpAtMs is like upAtMs, but only probes count.
	probeUpAtMs int64
	// oldestUpAtMs is like upAtMs, but the only attempt that counts is the first one after a pause for the oldest event in
	// the queue.
	oldestUpAtMs int64

	failingSinceMs int64
	lastFailure    fsm.Attempt
	lastFailed     fsm.EventID
	// warnAtMs is when to warn the tenant of the outage, on the cluster clock. It is 0 until the first failed attempt is
	// committed to the Raft log.
	warnAtMs int64
}

// tripped reports whether the breaker is shown as open or half open.
func (b *breaker) tripped() bool { return b.failures >= breakerFailures }

// limited reports whether the destination probably enforces a rate limit at the time atMs. A destination with a rate limit
// accepts an event that it has refused, once the sender has paused. So limited is true if the oldest event got through after
// a pause, less than recentlyMs before atMs.
func (b *breaker) limited(atMs int64) bool { return atMs < b.oldestUpAtMs+recentlyMs }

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
	if out.report.Result != fsm.DeliverySucceeded {
		b.failingSinceMs = cmp.Or(b.failingSinceMs, last.StartedAtMs)
		b.lastFailure = last
		b.lastFailed = out.event.ID
	} else if b.pausedUntilMs <= nowMs { // a late success must not hide why the destination is paused
		b.failingSinceMs = 0
		b.lastFailure = fsm.Attempt{}
		b.warnAtMs = 0
	}
	if out.failing() {
		b.failures++
		keptTurn := out.report.Excused && a.round == nil
		if b.pause == 0 && (b.tripped() || keptTurn) {
			b.pause = cooldown / firstPausePart
			b.round = new(round)
			b.openUntil = time.Now().Add(b.pause)
		}
	} else if out.sent {
		b.noteUp(a, last.StartedAtMs)
	}
}

// noteUp records that an attempt found the destination working. Only a probe ends the pauses, because an attempt that
// started before the pause does not show that the destination works now.
func (b *breaker) noteUp(a attemptStart, atMs int64) {
	b.failures = 0
	b.upAtMs = max(b.upAtMs, atMs)
	if a.round != nil {
		b.pause = 0
		b.openUntil = time.Time{}
		b.probeUpAtMs = atMs
	}
	// Normally the oldest event has failed before the pause, so its success shows that the pause helped. The exception is an
	// event that must be delivered in order (it has an order key) and has had no earlier attempt. That event is the oldest
	// only because it is next in line, so its success shows nothing about the pause.
	if a.oldest && (orderKey(a.event) == 0 || a.event.Attempts > 0) {
		b.oldestUpAtMs = atMs
	}
}
