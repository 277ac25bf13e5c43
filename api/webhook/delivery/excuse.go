package delivery

import (
	"cmp"
	"net/http"
	"time"

	"github.com/syllecta/syllecta/fsm"
)

// patience returns for how long a failure is taken for an outage of the whole destination, unless another event is delivered.
func patience(a fsm.Attempt) time.Duration {
	switch code := a.StatusCode; {
	case code == http.StatusBadGateway, code >= http.StatusGatewayTimeout, a.Error == failedTimeout, a.Error == failedReset:
		return 5 * time.Minute // the event itself may crash or stall the handler
	case code == http.StatusServiceUnavailable, code == http.StatusTooManyRequests, code == 0:
		return never
	}
	return 0
}

// excuse marks the report of an attempt whose failure is the destination's.
func (d *destination) excuse(out outcome, probe bool, before breaker) outcome {
	at, a := out.event.DuePosition(), out.report.Attempt
	if d.excuses(out, probe, before) {
		if out.report.Result, out.report.Excused = fsm.DeliveryRetry, true; orderKey(out.event) != 0 {
			d.excused[at] = cmp.Or(d.excused[at], a.StartedAtMs+a.LatencyMs)
		}
	} else if out.err == nil {
		delete(d.excused, at)
	}
	return out
}

// excuses reports whether a failed attempt leaves its event's turn and schedule as they were. before is the breaker as the attempt began.
func (d *destination) excuses(out outcome, probe bool, before breaker) bool {
	e, a, directory := out.event, out.report.Attempt, d.term.outbox.Directory()
	if out.err != nil || !out.sent || !out.response.failing() || !directory.HasLevel(fsm.Level7) {
		return false
	}
	if orderKey(e) == 0 {
		return probe && e.ScheduleAttempts > 0
	}
	// The event itself is at fault if the destination has worked between two of its failures.
	atMs, known := d.excused[e.DuePosition()]
	if known && atMs < before.upAtMs {
		return false
	}
	sinceMs := directory.WallMs(e.NextAtMs)
	if known || e.Attempts == 0 { // otherwise an earlier leader has excused the event, and an election must not restart its time
		sinceMs = max(sinceMs, cmp.Or(before.failingSinceMs, a.StartedAtMs))
	}
	return max(a.StartedAtMs-sinceMs, 0) < min(patience(a), scheduleLength(out.source)).Milliseconds()
}
