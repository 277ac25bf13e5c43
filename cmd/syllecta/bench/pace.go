package bench

import (
	"context"
	"math"
	"time"
)

// pace says when the requests of a phase are due. All connections use it concurrently.
type pace interface {
	// next waits until the next request is due, and returns that time. now is the current time. If ok is false, no more
	// requests are due.
	next(now time.Time) (due time.Time, ok bool)
	// end returns how many requests were due and never sent. Call it after the last call of next.
	end() (unsent int64, err error)
}

// closedLoop makes a request due on each connection as soon as the connection is free.
type closedLoop struct {
	ctx   context.Context
	until time.Time
}

func (p *closedLoop) next(now time.Time) (time.Time, bool) {
	return now, now.Before(p.until) && p.ctx.Err() == nil
}

func (p *closedLoop) end() (int64, error) { return 0, nil }

// openLoop makes requests due at equal intervals, no matter how the earlier ones went. The free connections take turns: one
// waits until the next request is due and sends it, while another one waits for the request after it. If no connection is
// free, requests become overdue. They are sent late, and their latency counts from the time at which they were due. Overdue
// requests need no queue, because the due time of a request follows from the number of requests before it.
//
// The channel `turn` is a lock that guards the fields `taken` and `err`. The other fields do not change during a phase.
// taken <= total always holds.
type openLoop struct {
	ctx          context.Context
	start, until time.Time
	interval     float64 // nanoseconds
	total        int64   // requests due before the end

	turn  chan struct{} // holds an element while a connection has its turn
	taken int64         // how many requests the method next has handed out
	err   error         // the error that ended the phase early

	now  func() time.Time
	wait func(time.Duration) error // returns the error of ctx if that ended
}

func newOpenLoop(ctx context.Context, start time.Time, d time.Duration, rate float64) *openLoop {
	interval := float64(time.Second) / rate
	return &openLoop{
		ctx:      ctx,
		start:    start,
		until:    start.Add(d),
		interval: interval,
		total:    int64(math.Ceil(float64(d) / interval)),
		turn:     make(chan struct{}, 1),
		now:      time.Now,
	}
}

func (p *openLoop) next(time.Time) (time.Time, bool) {
	p.turn <- struct{}{}
	defer func() { <-p.turn }()
	now := p.now()
	if p.taken == p.total || p.err != nil || !now.Before(p.until) {
		return time.Time{}, false
	}
	due := p.start.Add(time.Duration(float64(p.taken) * p.interval))
	p.err = p.wait(due.Sub(now))
	if p.err != nil {
		return time.Time{}, false
	}
	p.taken++
	return due, true
}

func (p *openLoop) end() (int64, error) {
	if p.ctx.Err() != nil {
		return 0, nil // The phase was interrupted, so the remaining requests never became due.
	}
	return p.total - p.taken, p.err
}
