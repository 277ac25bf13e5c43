package delivery

import (
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/deliverydefaults"
)

const (
	// maxJitter is the largest part of a delay that is randomly added, so that events which failed together are not
	// retried together.
	maxJitter = 0.2
	// maxRetryAfter limits the pause that a destination may ask for.
	maxRetryAfter = 24 * time.Hour
)

// DefaultSchedule returns the delays of a source that has none of its own, in seconds.
func DefaultSchedule() (seconds []int64) { return deliverydefaults.DelaySeconds() }

// delayBefore returns the delay before the next attempt, after that many attempts of the schedule. ok is false if there
// is no next one. random is in [0, 1).
func delayBefore(s *fsm.Source, tries uint32, random float64) (wait time.Duration, ok bool) {
	if tries == 0 {
		return 0, true
	}
	last := int(tries) - 1
	if own := s.RetryDelaysMs; len(own) > 0 {
		if last >= len(own) {
			return 0, false
		}
		wait = time.Duration(own[last]) * time.Millisecond
	} else {
		if last >= len(deliverydefaults.Delays) {
			return 0, false
		}
		wait = deliverydefaults.Delays[last]
	}
	return wait + time.Duration(float64(wait)*maxJitter*random), true
}

// scheduleLength is the sum of a destination's retry delays.
func scheduleLength(s *fsm.Source) (sum time.Duration) {
	for n := range uint32(fsm.MaxRetryDelays) {
		wait, _ := delayBefore(s, n+1, 0)
		sum += wait
	}
	return sum
}

// response is what a request led to.
type response struct {
	status     int // 0 without a response
	err        error
	connected  bool          // without a connection, the event cannot have caused the failure
	retryAfter time.Duration // requested by the destination; 0 if it did not
	latency    time.Duration
	answer     string // what may be stored of the body
}

// delivered reports whether the destination has accepted the event.
func (a response) delivered() bool { return a.status >= 200 && a.status < 300 }

// failing reports whether the destination failed, and not just this event: there was no response, or it says that the
// server cannot respond now. If it refuses an event, it may still accept the next one.
func (a response) failing() bool {
	return a.status == 0 || a.status >= 500 || a.status == http.StatusTooManyRequests
}

// refused reports whether the destination has taken no request, or says that it takes none now.
func (a response) refused() bool {
	return a.status == http.StatusTooManyRequests || a.status == http.StatusServiceUnavailable || !a.connected
}

// decision is what happens to an event after an attempt.
type decision struct {
	result fsm.DeliveryResult
	wait   time.Duration // until the next attempt; for fsm.DeliveryRetry
	pause  time.Duration // for the whole destination
}

// decide returns what happens after an attempt. After a failure the event is delivered again, until its schedule ends.
// triesBefore counts the attempts of the schedule before this one.
func decide(s *fsm.Source, triesBefore uint32, a response) decision {
	switch {
	case a.delivered():
		return decision{result: fsm.DeliverySucceeded}
	case a.status == http.StatusGone:
		return decision{result: fsm.DeliveryDisable}
	}
	wait, left := delayBefore(s, triesBefore+1, rand.Float64())
	if !left {
		return decision{result: fsm.DeliveryFailed, pause: a.retryAfter}
	}
	return decision{result: fsm.DeliveryRetry, wait: max(wait, a.retryAfter), pause: a.retryAfter}
}

// retryAfter returns the pause that a response asks for, in seconds or as a date by the destination's clock (RFC 9110
// 10.2.3). It is 0 for statuses with which Retry-After makes no sense.
func retryAfter(status int, h http.Header, now time.Time) time.Duration {
	switch status {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
	default:
		return 0
	}
	text := strings.TrimSpace(h.Get("Retry-After"))
	if text != "" && strings.Trim(text, "0123456789") == "" {
		seconds, _ := strconv.ParseUint(text, 10, 32) // a number that is out of range gives the largest one
		return min(time.Duration(seconds)*time.Second, maxRetryAfter)
	}
	at, err := http.ParseTime(text)
	if err != nil {
		return 0
	}
	if theirs, err := http.ParseTime(h.Get("Date")); err == nil {
		now = theirs
	}
	return min(max(at.Sub(now), 0), maxRetryAfter)
}
