package judge

import (
	"math/rand/v2"
	"sync"
	"time"
)

// episode is a fault, with the orders that meet it. It reports whether the fault has really happened.
type episode struct {
	name string
	play func(*process, *rand.Rand) bool
}

// episodes returns what a process goes through, in the order of the seed.
func (p *process) episodes(random *rand.Rand) []episode {
	s := p.subject
	var first, rest []episode
	if p == s.a {
		first = []episode{{"a killed process", kill}} // later, it would excuse what the other episodes have left undone
		rest = []episode{
			{"a paused process", pause}, {"a cancelled claim", cancelClaim}, {"an address that swallows packets", swallowAddress},
			{"lost responses for longer than the timeout", loseResponses}, {"408, 429 and 5xx", refuse}, {"resets", reset},
			{"a follower that redirects", redirect},
		}
		if !s.isProxy() {
			rest = append(rest, episode{"jobs that queue for a blocked thread", queue})
		}
	} else {
		if !s.isProxy() {
			first = []episode{{"a bank call that outlives its caller", outlive}} // it takes a long lease to settle
		}
		rest = []episode{
			{"forgotten connections", forget}, {"429 to a save", refuseSave}, {"a long refusal of a save and a release", refuseReports},
			{"a cancelled bank call", cancelWork},
		}
		if !s.serves {
			rest = append(rest, episode{"another card after a declined one", changeCard}, episode{"a decline with the defaults", decline},
				episode{"an HTML 504 before the charge", gatewayPage}, episode{"plain work that fails", fail})
		}
		for _, shape := range []shape{binary, zeros, latin1, large, broken, short, stream, crashing} {
			if s.serves {
				rest = append(rest, episode{string(shape), respond(shape)})
			}
		}
		if s.isProxy() {
			rest = append(rest, episode{"a broken upload", breakUpload})
		}
	}
	if (p == s.a) == s.serves { // a middleware has a short lease only in "a"
		rest = append(rest, episode{"work that lasts three leases", workLong})
	}
	random.Shuffle(len(rest), func(i, j int) { rest[i], rest[j] = rest[j], rest[i] })
	return append(first, rest...)
}

// tries is how often a fault is made until it has happened.
const tries = 8

// triedEnough reports whether a fault that has not happened yet is given up. All tries may have met the same bad seconds, such as
// those in which a busy machine starts the workers, so they also need the calm time in which a client must work again.
func (all spans) triedEnough(try int, from, to moment) bool {
	_, calm := all.calm(from, to)
	return try >= tries && calm > recoveryTime
}

func (p *process) play() { p.playEach(p.episodes(p.subject.random(p.subject.name + p.name))...) }

// playEach repeats an episode that another fault has spoilt.
func (p *process) playEach(episodes ...episode) {
	s := p.subject
	for _, e := range episodes {
		random := s.random(s.name + e.name)
		for try, from := 1, now(); ; try++ {
			for s.cluster.down.Load() && sleep(s.ctx, 100*time.Millisecond) {
			}
			if e.play(p, random) {
				break
			}
			if s.ctx.Err() != nil || s.spans().of(p.name).triedEnough(try, from, now()) {
				s.t.Errorf("seed %d, %s: this fault did not happen in %d tries: %s", s.seed, s.name, try, e.name)
				break
			}
			sleep(s.ctx, 500*time.Millisecond)
		}
	}
}

// trade places ordinary orders until done is closed. They meet the faults of all episodes by chance.
func (s *subject) trade(done <-chan struct{}) {
	random, room := s.random(s.name), make(chan struct{}, 3)
	for {
		o, p := order{atMostOnce: random.IntN(2) == 0}, []*process{s.a, s.b}[random.IntN(2)]
		o.repeatable = random.IntN(2) == 0
		o.safeErrors = !o.repeatable && random.IntN(2) == 0
		a := attempt{delay: between(random, 0, 400*time.Millisecond), decline: random.IntN(8) == 0}
		if random.IntN(6) == 0 {
			a.cancel = between(random, time.Millisecond, 100*time.Millisecond)
		}
		twice, retries := random.IntN(3) == 0, random.IntN(3)
		select {
		case <-done:
			return
		case <-time.After(between(random, 200*time.Millisecond, time.Second)):
		}
		select {
		case <-done:
			return
		case room <- struct{}{}:
		}
		o = s.place("order", o)
		s.customers.Go(func() {
			defer func() { <-room }()
			together(func() { p.call(o, a) }, func() {
				if twice {
					s.other(p).call(o, attempt{})
				}
			})
			s.retry(o, retries, s.other(p))
		})
	}
}

func between(random *rand.Rand, least, most time.Duration) time.Duration {
	return least + time.Duration(random.Int64N(int64(most-least)))
}

func together(all ...func()) {
	var group sync.WaitGroup
	for _, f := range all {
		group.Go(f)
	}
	group.Wait()
}

func each[T any](all []T, f func(T)) {
	var group sync.WaitGroup
	for _, one := range all {
		group.Go(func() { f(one) })
	}
	group.Wait()
}
