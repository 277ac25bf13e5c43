package delivery

import (
	"cmp"
	"net/http"
	"time"

	"github.com/syllecta/syllecta/fsm"
)

// Events with the same order key are delivered one at a time. The event that is next has the key's "turn", and the later
// events wait for it. crashPatience limits how long an event keeps the turn if it may be crashing the destination's handler.
// The limit is needed because, while the handler keeps crashing, no other event can succeed and show that this event is at
// fault.
const crashPatience = 5 * time.Minute

// excuses reports whether a failed attempt is excused, which means that the failure counts against the destination and not
// against the event. The event then keeps its position in the queue, and uses up no retry of its schedule.
func (d *destination) excuses(a attemptStart, out outcome) bool {
	e := out.event
	directory := d.term.outbox.Directory()
	ordered := orderKey(e) != 0
	cannotKeepTurn := ordered && !directory.HasLevel(fsm.Level7)
	if !out.failing() || cannotKeepTurn {
		return false
	}

	atMs := out.report.Attempt.StartedAtMs
	isProbe := a.round != nil
	switch {
	case out.response.refused() && a.breaker.limited(atMs): // the destination's rate limit refused the request
		return true
	case ordered && out.response.connected && a.breaker.blames(e):
		return false
	case isProbe && !a.oldest: // during pauses, only the oldest event can use up a retry
		return true
	case !ordered:
		// Only a probe (an attempt after a pause) can be excused here. It is not excused if it is the event's first attempt,
		// or if the pause had the maximum length. So the oldest event still uses up its retries in a long outage, and
		// becomes a dead letter.
		return isProbe && e.ScheduleAttempts > 0 && a.breaker.pause < d.term.worker.cooldown
	}

	// An event with an order key keeps its turn for a limited time. That time starts when the event became due or when the
	// outage began, whichever is later.
	sinceMs := max(directory.WallMs(e.NextAtMs), cmp.Or(a.breaker.failingSinceMs, atMs))
	return max(atMs-sinceMs, 0) < patience(out).Milliseconds()
}

// blames reports whether the destination has worked at some time after a failed attempt of the event e. If so, another
// failure of e is the fault of the event, and not of the destination.
func (b *breaker) blames(e *fsm.Event) bool {
	if len(e.Kept) == 0 {
		return false
	}
	last := e.Kept[len(e.Kept)-1]
	if last.StartedAtMs < b.oldestUpAtMs {
		return false // that failure was part of an outage, which has ended
	}
	upAfterLast := b.upAtMs >= last.StartedAtMs+last.LatencyMs
	// An event that was read from the queue carries only its last attempt. But if e.Attempts shows earlier attempts, these
	// have failed too. Any success after the start of the last attempt then also came after a failure of this event.
	upAfterEarlier := e.Attempts > 1 && b.upAtMs > last.StartedAtMs
	return upAfterLast || upAfterEarlier
}

// patience returns how long an event with an order key keeps its turn during an outage. That depends on the kind of failure,
// which the parameter out describes.
func patience(out outcome) time.Duration {
	switch status := out.response.status; {
	case out.response.refused():
		return scheduleLength(out.source)
	case status == 0 || status >= http.StatusBadGateway:
		return min(scheduleLength(out.source), crashPatience)
	}
	return 0
}
