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
	if !out.failing() || ordered && !directory.HasLevel(fsm.Level7) {
		return false
	}
	atMs := out.report.Attempt.StartedAtMs
	if out.response.refused() && a.breaker.limited(atMs) {
		return true
	}
	if !ordered {
		// The oldest event uses its first attempt, and one retry after each longest pause. So an outage still ends in dead letters.
		counts := a.oldest && (e.ScheduleAttempts == 0 || a.breaker.pause == d.term.worker.cooldown)
		return a.round != nil && !counts
	}
	if out.response.connected && workedSinceFailure(e, a.breaker.upAtMs) {
		return false // the event itself is at fault
	}
	sinceMs := max(directory.WallMs(e.NextAtMs), cmp.Or(a.breaker.failingSinceMs, atMs))
	return max(atMs-sinceMs, 0) < patience(out).Milliseconds()
}

// workedSinceFailure reports whether a successful attempt began after an attempt of the event had failed. The queue has only the
// event's last attempt, which began after all earlier ones had ended.
func workedSinceFailure(e *fsm.Event, upAtMs int64) bool {
	if len(e.Kept) == 0 {
		return false
	}
	last := e.Kept[len(e.Kept)-1]
	return upAtMs >= last.StartedAtMs+last.LatencyMs || e.Attempts > 1 && upAtMs > last.StartedAtMs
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
