package judge

import (
	"math/rand/v2"
	"sync"
	"time"
)

// episode injects one fault and places the orders (test payments) that run into it. The function `play` does both, and
// reports whether the fault has really happened.
type episode struct {
	name string
	play func(*process, *rand.Rand) bool
}

// episodes returns the episodes that a process goes through, in random order. For most processes, fixed episodes come
// before the shuffled ones.
func (p *process) episodes(random *rand.Rand) []episode {
	s := p.subject
	var first, rest []episode
	if p == s.a {
		// The kills come first, because the rules do not blame a process for anything that is unfinished when it is killed.
		// A later kill would therefore hide what the process has left undone in earlier episodes.
		first = []episode{{"a killed process", kill}}
		if !s.serves {
			first = append(first, episode{"lost responses before a kill", killAfterLostResponses})
		}
		rest = []episode{
			{"a paused process", pause}, {"a cancelled claim", cancelClaim}, {"an address that swallows packets", swallowAddress},
			{"lost responses for longer than the timeout", loseResponses}, {"408, 429 and 5xx", refuse}, {"resets", reset},
			{"a follower that redirects", redirect}, {"a blocked key that its caller is told about", meetBlock},
		}
		if !s.isProxy() {
			rest = append(rest, episode{"jobs that queue for a blocked thread", queue})
		}
	} else {
		if !s.isProxy() {
			// This episode comes first, because its order has a long lease that must run out. The other episodes are played
			// meanwhile.
			first = []episode{{"a bank call that outlives its caller", outlive}}
		}
		rest = []episode{
			{"forgotten connections", forget}, {"429 to a save", refuseSave}, {"a long refusal of a save and a release", refuseReports},
			{"a cancelled bank call", cancelWork},
		}
		if !s.serves {
			rest = append(rest, episode{"another card after a declined one", changeCard}, episode{"a decline", decline},
				episode{"an HTML 504 before the charge", gatewayPage}, episode{"plain work that fails", fail},
				episode{"new card tokens after a failure", changeTokens(withKeys, asking)},
				episode{"a customer who leaves", leave}, episode{"booking during a call", bookDuringCall})
		}
		if s.serves {
			for _, shape := range []shape{binary, zeros, latin1, large, broken, short, stream, crashing} {
				rest = append(rest, episode{string(shape), respond(shape)})
			}
		}
		if s.isProxy() {
			rest = append(rest, episode{"a broken upload", breakUpload})
		}
	}
	// Each subject (a client under test) runs as two processes, "a" and "b", and one of them plays the following episode.
	// The episode needs a short lease. A middleware or the proxy has a short lease only in "a", so it plays the episode
	// there. The other subjects play it in "b".
	if (p == s.a) == s.serves {
		rest = append(rest, episode{"work that lasts three leases", workLong})
	}
	random.Shuffle(len(rest), func(i, j int) { rest[i], rest[j] = rest[j], rest[i] })
	return append(first, rest...)
}

// tries is the least number of times that the checker tries to cause a fault before it gives up.
const tries = 8

// triedEnough reports whether to give up on a fault that has not happened yet. The number of tries alone does not decide
// that, because all tries may fall into the same few bad seconds, for example while a busy machine starts the workers. So
// the period of the tries must also include more than recoveryTime of calm time, in which no fault, slow cluster or stalled
// machine was seen.
func (all spans) triedEnough(try int, from, to moment) bool {
	_, calm := all.calm(from, to)
	return try >= tries && calm > recoveryTime
}

func (p *process) play() { p.playEach(p.episodes(p.subject.random(p.subject.name + p.name))...) }

// playEach plays the episodes in turn. It repeats an episode whose fault did not happen, as when another fault has
// interfered.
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

// trade places ordinary orders until the channel `done` is closed. These orders belong to no episode, but may run into the
// fault of any episode by chance.
func (s *subject) trade(done <-chan struct{}) {
	random := s.random(s.name)
	slots := make(chan struct{}, 3)
	for {
		o := order{atMostOnce: random.IntN(2) == 0}
		p := []*process{s.a, s.b}[random.IntN(2)]
		o.repeatable = random.IntN(2) == 0
		o.safeErrors = !o.repeatable && random.IntN(2) == 0
		if !o.repeatable {
			o.recipe = []recipe{noRecipe, withKeys, asking}[random.IntN(3)]
		}
		a := attempt{delay: between(random, 0, 400*time.Millisecond), decline: random.IntN(8) == 0}
		if random.IntN(6) == 0 {
			a.cancel = between(random, time.Millisecond, 100*time.Millisecond)
		}
		twice := random.IntN(3) == 0
		retries := random.IntN(3)
		o.leaves = retries == 0
		select {
		case <-done:
			return
		case <-time.After(between(random, 200*time.Millisecond, time.Second)):
		}
		select {
		case <-done:
			return
		case slots <- struct{}{}:
		}
		o = s.place("order", o)
		s.customers.Go(func() {
			defer func() { <-slots }()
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

// together runs the functions concurrently, and waits for all of them.
func together(all ...func()) {
	var group sync.WaitGroup
	for _, f := range all {
		group.Go(f)
	}
	group.Wait()
}

// each calls f concurrently for all elements, and waits for all calls.
func each[T any](all []T, f func(T)) {
	var group sync.WaitGroup
	for _, one := range all {
		group.Go(func() { f(one) })
	}
	group.Wait()
}
