package judge

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

const bookingInterval = time.Second

// book starts the booking step of docs/idempotency/reconcile.md for an order. It does not wait, because the process may be paused.
func (p *process) book(o order) {
	s := p.subject
	c := &call{order: o, name: fmt.Sprint("c", s.counter.Add(1)), process: p}
	s.calls.Store(c.name, c)
	j := c.job()
	j.Books = true
	line, _ := json.Marshal(j)                             // never fails
	_, _ = p.current.Load().jobs.Write(append(line, '\n')) // it fails if the process has exited
}

// startBooking starts the shop's periodic job, in which the two processes take turns. Like a real job, it does not know which
// unpaid orders were charged, or which have a call running.
func (s *subject) startBooking() (stop func()) {
	ctx, cancel := context.WithCancel(s.ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for p := s.a; sleep(ctx, bookingInterval); p = s.other(p) {
			for _, o := range s.allOrders() {
				if o.recipe == asking && !s.saw(o, returned, booked) {
					p.book(o)
				}
			}
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// leave lets the only call of an order fail before the bank decides, as with 3-D Secure. The bank then charges one such order,
// and declines another.
func leave(p *process, _ *rand.Rand) bool {
	s := p.subject
	var missed atomic.Bool
	each([]attempt{{page: true, delay: time.Second}, {page: true, decline: true}}, func(only attempt) {
		o := s.place("leaves", order{recipe: asking, leaves: true})
		p.call(o, only)
		if !s.saw(o, requested) {
			missed.Store(true)
		}
	})
	return !missed.Load()
}

// bookDuringCall holds the bank's response to a charge until the periodic job has booked that charge, and the customer has called
// again. If the booking step freed the key, that call would break rule 2.
func bookDuringCall(p *process, _ *rand.Rand) bool {
	s := p.subject
	o := s.place("booking", order{recipe: asking})
	var hasRaced atomic.Bool
	p.call(o, attempt{atBank: func() {
		deadline := now() + searchLag + recoveryTime
		for !s.saw(o, booked) && now() < deadline && sleep(s.ctx, 100*time.Millisecond) {
		}
		hasRaced.Store(s.saw(o, booked))
		p.call(o, attempt{wait: 100 * time.Millisecond})
	}})
	return hasRaced.Load()
}
