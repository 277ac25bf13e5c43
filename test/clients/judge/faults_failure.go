package judge

import (
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"time"
)

// uncaught is the failStatus of a handler that leaves the bank's error to its framework.
const uncaught = -1

// failUnnamed lets the work fail in ways that the program has not named as safe, while the bank goes on to charge.
// The customer retries at once.
func failUnnamed(p *process, random *rand.Rand) bool {
	switch s := p.subject; {
	case s.serves:
		return failHandler(p)
	case s.name == "command":
		return failCurl(p)
	default:
		return gatewayPage(p, random)
	}
}

// failHandler has the handler make each kind of failure of the bank's 504. Behind the proxy, those are also the responses of timeouts.
func failHandler(p *process) bool {
	s := p.subject
	statuses := []int{
		http.StatusRequestTimeout, http.StatusInternalServerError, http.StatusBadGateway, http.StatusServiceUnavailable,
		http.StatusGatewayTimeout, uncaught,
	}
	var missed atomic.Bool
	each(statuses, func(status int) {
		o := s.place("failure", order{})
		p.call(o, attempt{page: true, delay: time.Second, failStatus: status})
		if !s.saw(o, began) {
			missed.Store(true)
			return
		}
		s.retry(o, 2, s.other(p))
		s.awaitCharge(o)
	})
	return !missed.Load()
}

// failCurl lets curl get a 504, or reach its own time limit.
func failCurl(p *process) bool {
	const delay, lease = 6 * time.Second, 12 * time.Second
	s := p.subject
	var missed atomic.Bool
	each([]bool{false, true}, func(atMostOnce bool) {
		each([]attempt{{page: true, delay: delay}, {giveUp: time.Second, delay: delay}}, func(a attempt) {
			o := s.place("curl", order{atMostOnce: atMostOnce, lease: lease})
			p.call(o, a)
			s.retry(o, 2, s.other(p))
			if !s.awaitCharge(o) {
				missed.Store(true)
			}
			sleep(s.ctx, delay) // the charge may have been the retry's
		})
	})
	return !missed.Load()
}

// awaitCharge reports whether the bank charges an order in time.
func (s *subject) awaitCharge(o order) bool {
	for until := now() + recoveryTime; !s.saw(o, charged); {
		if now() > until || !sleep(s.ctx, 50*time.Millisecond) {
			return false
		}
	}
	return true
}

// refuseHandler has the handler respond with 429, which is no failure. The retry must pay.
func refuseHandler(p *process, _ *rand.Rand) bool {
	s := p.subject
	o := s.place("refusal", order{})
	p.call(o, attempt{decline: true})
	return s.saw(o, declined) && s.retry(o, 2, s.other(p))
}
