package judge

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"
)

// disturb makes the gateway apply a fault until end is called.
func (p *process) disturb(name string, f *fault) (end func()) {
	endSpan := p.subject.timeline.begin(name, p.name)
	p.gateway.fault.Store(f)
	return func() {
		p.gateway.fault.CompareAndSwap(f, nil)
		endSpan()
	}
}

// recover places new orders until two in a row succeed. A process that fails rule 6 is replaced, so that the run can go on.
func (p *process) recover() {
	s := p.subject
	recovery, end := span{process: p.name, from: now(), to: forever}, s.timeline.begin(recovering, p.name)
	defer end()
	for good := 0; good < 2 && s.ctx.Err() == nil; {
		if good++; !p.call(s.place("probe", order{atMostOnce: true}), attempt{}) {
			if good = 0; s.spans().calmIn(recovery, now()) > recoveryTime {
				p.restart()
				return
			}
			sleep(s.ctx, 100*time.Millisecond)
		}
	}
}

// meet sends orders into a fault, which lasts for a time, or until they have ended if that is 0.
func (p *process) meet(name string, f *fault, length time.Duration) bool {
	s, end := p.subject, p.disturb(name, f)
	if length > 0 {
		defer time.AfterFunc(length, end).Stop()
	}
	each(s.bothKinds("gateway", shortLease), func(o order) { p.call(o, attempt{}) })
	end()
	return f.hits.Load() > 0
}

// refuse responds with each status, before or after the cluster has got the request.
func refuse(p *process, random *rand.Rand) bool {
	defer p.recover()
	statuses, happened := []int{408, 429, 500, 502, 503, 504}, true
	for _, i := range random.Perm(len(statuses)) {
		f := &fault{status: statuses[i], forward: statuses[i] >= 500 && random.IntN(2) == 0}
		happened = p.meet(fmt.Sprint("status ", f.status), f, between(random, 200*time.Millisecond, 400*time.Millisecond)) && happened
	}
	return happened
}

func reset(p *process, random *rand.Rand) bool {
	defer p.recover()
	p.gateway.wire.each(nil, (*conn).reset)
	only := []string{"", "claim", "save"}[random.IntN(3)]
	return p.meet("resets", &fault{only: only, reset: true, forward: random.IntN(2) == 0}, between(random, 500*time.Millisecond, time.Second))
}

// loseResponses lets the cluster grant claims whose callers never learn of it.
func loseResponses(p *process, random *rand.Rand) bool {
	defer p.recover()
	f := &fault{forward: true, status: http.StatusGatewayTimeout, reset: random.IntN(2) == 0}
	return p.meet("lost responses", f, 0)
}

// forget is a balancer that has lost its table of connections. New connections work, so the recovery begins at once.
func forget(p *process, _ *rand.Rand) bool {
	p.recover() // so that there is a connection
	defer p.recover()
	defer p.subject.timeline.begin("forgotten connections", p.name)()
	return p.gateway.wire.each(nil, (*conn).forget) > 0
}

// swallowAddress silences the address that the process uses. The other one works, so the recovery begins at once.
func swallowAddress(p *process, _ *rand.Rand) bool {
	p.recover()
	dead := p.gateway.lastUsed.Load()
	if dead == nil {
		return false
	}
	if err := dead.swallow(true); err != nil {
		p.subject.t.Errorf("dropping the packets of a listener: %v", err)
	}
	p.subject.timeline.begin("an address swallows packets", p.name)()
	silenced := p.gateway.wire.each(dead, (*conn).forget)
	p.recover()
	if err := dead.swallow(false); err != nil {
		p.subject.t.Errorf("ending the drop of packets: %v", err)
	}
	return silenced > 0
}

// refuseSave responds 429 to the first save of a result.
func refuseSave(p *process, _ *rand.Rand) bool {
	s, f := p.subject, &fault{only: "save", status: http.StatusTooManyRequests}
	o, end := s.place("save", order{lease: longLease, atMostOnce: true}), p.disturb("429 to saves", f)
	defer end()
	p.call(o, attempt{atBank: func() { time.AfterFunc(500*time.Millisecond, end) }})
	return s.saw(o, finished) && f.hits.Load() > 0
}

// refuseReports lets the gateway fail from the end of the work until its callers have given up, but not for the whole lease.
func refuseReports(p *process, random *rand.Rand) bool {
	const length = 11 * time.Second
	s, f := p.subject, &fault{status: []int{408, 429, 502, 503}[random.IntN(4)]}
	ended := make(chan struct{})
	begin := sync.OnceFunc(func() {
		end := p.disturb(fmt.Sprint("status ", f.status), f)
		time.AfterFunc(length, func() { end(); close(ended) })
	})
	paid, unpaid := s.place("report", order{lease: longLease, atMostOnce: true}), s.place("report", order{lease: longLease, atMostOnce: true})
	together(
		func() { p.call(paid, attempt{delay: 500 * time.Millisecond, atBank: begin}) },
		func() { p.call(unpaid, attempt{delay: 500 * time.Millisecond, atBank: begin, decline: true}) },
	)
	if !s.saw(paid, began) && !s.saw(unpaid, began) {
		return false
	}
	begin()
	<-ended
	p.recover()
	return f.hits.Load() > 0
}

// redirect lets the address that the process uses lead to a follower: once before the claim, and once before the save.
func redirect(p *process, _ *rand.Rand) bool {
	s, g := p.subject, &p.gateway
	defer g.follower.Store(nil)
	demote := func() { g.follower.Store(g.lastUsed.Load()) }
	demote()
	before := g.redirects.Load()
	return p.call(s.place("redirect", order{repeatable: true}), attempt{atBank: demote}) && g.redirects.Load() >= before+2
}
