package delivery

import (
	"cmp"
	"time"

	"github.com/syllecta/syllecta/fsm"
)

const (
	// breakerFailures in a row begin a destination's pauses.
	breakerFailures = 5
	// The pauses double from breakerCooldown/firstPausePart, which is 250 ms, up to breakerCooldown.
	breakerCooldown, firstPausePart = 30 * time.Second, 120
	// recentlyMs is how long a success after a pause says something about the next failures.
	recentlyMs = 20_000
	// lockedPause is how long a destination is paused when the node lacks its key.
	lockedPause = 10 * time.Second
)

// breaker is what the leader has learned from the attempts to a destination. While pause is not 0, only probes start.
type breaker struct {
	failures      int // in a row
	pause         time.Duration
	openUntil     time.Time // when the next round of probes may begin
	round         *round    // the latest; not nil while pause is not 0
	pausedUntilMs int64     // for a Retry-After or a missing key, on the cluster clock; it holds back probes, too

	// These are the StartedAtMs of the latest attempts that found the destination working.
	upAtMs       int64 // any attempt
	probeUpAtMs  int64 // a probe
	oldestUpAtMs int64 // the oldest event's first attempt after a pause

	failingSinceMs int64
	lastFailure    fsm.Attempt
	lastFailed     fsm.EventID
	warnAtMs       int64 // when the outage needs a warning, on the cluster clock; 0 until the log has the first failure
}

// tripped reports whether the breaker is shown as open or half open.
func (b *breaker) tripped() bool { return b.failures >= breakerFailures }

// limited reports whether a pause has recently helped the oldest event, so that a refusal is probably a rate limit.
func (b *breaker) limited(atMs int64) bool { return atMs < b.oldestUpAtMs+recentlyMs }

// note learns from an attempt that has ended.
func (b *breaker) note(a attemptStart, out outcome, nowMs int64, cooldown time.Duration) {
	last, pause := out.report.Attempt, out.pause
	if out.err != nil {
		last.Error, pause = failedLocked, lockedPause
	}
	if pause > 0 {
		b.pausedUntilMs = max(b.pausedUntilMs, nowMs+pause.Milliseconds())
	}
	if out.report.Result != fsm.DeliverySucceeded {
		b.failingSinceMs = cmp.Or(b.failingSinceMs, last.StartedAtMs)
		b.lastFailure, b.lastFailed = last, out.event.ID
	} else if b.pausedUntilMs <= nowMs { // a late success must not hide why the destination is paused
		b.failingSinceMs, b.lastFailure, b.warnAtMs = 0, fsm.Attempt{}, 0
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

// noteUp lets only a probe end the pauses, because an earlier attempt does not show that the destination works now.
func (b *breaker) noteUp(a attemptStart, atMs int64) {
	b.failures = 0
	b.upAtMs = max(b.upAtMs, atMs)
	if a.round != nil {
		b.pause, b.openUntil, b.probeUpAtMs = 0, time.Time{}, atMs
	}
	// An ordered event that has not kept its turn is only next in line, so its success says nothing about the failures.
	if a.oldest && (orderKey(a.event) == 0 || a.event.Attempts > 0) {
		b.oldestUpAtMs = atMs
	}
}
