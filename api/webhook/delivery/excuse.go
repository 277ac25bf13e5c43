package delivery

import (
	"cmp"
	"net/http"
	"time"

	"github.com/syllecta/syllecta/fsm"
)

// crashPatience limits the turn of an event that may crash the handler. No other event could then show that the destination works.
const crashPatience = 5 * time.Minute

// excuses reports whether an attempt leaves its event's place in the queue and in the schedule as they were.
func (d *destination) excuses(a attemptStart, out outcome) bool {
	e, directory := out.event, d.term.outbox.Directory()
	ordered := orderKey(e) != 0
	cannotKeepTurn := ordered && !directory.HasLevel(fsm.Level7)
	if !out.failing() || cannotKeepTurn {
		return false
	}
	atMs := out.report.Attempt.StartedAtMs
	if out.response.refused() && a.breaker.limited(atMs) {
		return true
	}
	if ordered && out.response.connected && a.breaker.blames(e) {
		return false
	}
	if a.round != nil && !a.oldest {
		return true
	}
	if !ordered {
		// The oldest event uses its first attempt, and one retry after each longest pause. So an outage still ends in dead letters.
		return a.round != nil && e.ScheduleAttempts > 0 && a.breaker.pause < d.term.worker.cooldown
	}
	sinceMs := max(directory.WallMs(e.NextAtMs), cmp.Or(a.breaker.failingSinceMs, atMs))
	return max(atMs-sinceMs, 0) < patience(out).Milliseconds()
}

// blames reports whether the destination has worked since an event failed, so that another failure is the event's own.
func (b *breaker) blames(e *fsm.Event) bool {
	if len(e.Kept) == 0 {
		return false
	}
	last := e.Kept[len(e.Kept)-1]
	if last.StartedAtMs < b.oldestUpAtMs {
		return false // that failure was part of an outage, which has ended
	}
	upAfterLast := b.upAtMs >= last.StartedAtMs+last.LatencyMs
	// The queue has only the last attempt. A success during that attempt came after the failure before it.
	upAfterEarlier := e.Attempts > 1 && b.upAtMs > last.StartedAtMs
	return upAfterLast || upAfterEarlier
}

// patience returns for how long an ordered event keeps its turn in an outage with such failures.
func patience(out outcome) time.Duration {
	switch status := out.response.status; {
	case out.response.refused():
		return scheduleLength(out.source)
	case status == 0 || status >= http.StatusBadGateway:
		return min(scheduleLength(out.source), crashPatience)
	}
	return 0
}
