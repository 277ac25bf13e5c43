package delivery

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// watchOrder fails the test if a first attempt begins while an earlier one of its key has not ended. It returns the function that
// sends events with a key.
func (s *scene) watchOrder() (send func(n int, kind string, key uint64)) {
	var mu sync.Mutex
	last, before, ended := map[uint64]uint64{}, map[uint64]uint64{}, map[uint64]bool{0: true}
	s.watch = func(id, attempt string) func() {
		n, _ := strconv.ParseUint(strings.TrimLeft(id, "badgo"), 10, 64) // send has written it
		mu.Lock()
		defer mu.Unlock()
		if attempt == "1" && !ended[before[n]] {
			s.t.Errorf("event %d begins before event %d has ended", n, before[n])
		}
		return func() {
			mu.Lock()
			defer mu.Unlock()
			ended[n] = true
		}
	}
	return func(n int, kind string, key uint64) {
		for range n {
			if key != 0 {
				mu.Lock()
				before[s.nonce+1], last[key] = last[key], s.nonce+1
				mu.Unlock()
			}
			s.orderKey = key
			s.send(1, kind, "a")
		}
	}
}

func TestOrderOfFirstAttempts(t *testing.T) {
	t.Parallel()
	for seed := range uint64(6) {
		change := func(s *fsm.Source) { s.MaxConcurrency, s.RetryDelaysMs = 1+int64(seed)*3, []int64{0, 30} }
		play(t, fmt.Sprint("random/", seed), 500, change, func(_ *testing.T, s *scene) {
			send, random := s.watchOrder(), rand.New(rand.NewPCG(seed, 0))
			for range 120 {
				switch random.IntN(20) {
				case 0:
					s.elect()
				case 1:
					s.setRefuse(cluster.ErrBusy)
				case 2, 3, 4:
					s.setRefuse(nil)
				case 5, 6:
					send(1+random.IntN(3), "bad", random.Uint64N(4))
				case 7, 8, 9, 10:
					time.Sleep(time.Duration(random.IntN(100)) * time.Millisecond)
				default:
					send(1+random.IntN(4), "good", random.Uint64N(4))
				}
			}
			s.setRefuse(nil)
			s.delivered(5 * time.Minute)
		})
	}
	play(t, "a busy key", 500, nil, func(t *testing.T, s *scene) {
		send := s.watchOrder()
		send(maxPassed+100, "good", 1)
		s.good = nil
		time.Sleep(time.Millisecond)
		send(10, "good", 2)
		send(10, "good", 0)
		s.delivered(500 * time.Millisecond)
	})
	play(t, "behind failed events of the key", 500, nil, func(_ *testing.T, s *scene) {
		send := s.watchOrder()
		send(breakerFailures+2, "bad", 1)
		send(20, "good", 1)
		s.delivered(8 * time.Second)
	})
	play(t, "behind a key that fails", 500, nil, func(_ *testing.T, s *scene) {
		send := s.watchOrder()
		send(300, "bad", 1)
		time.Sleep(time.Minute)
		send(20, "good", 2)
		s.delivered(5 * time.Second)
	})
}

// The clock of this outbox stands still, so each retry and replay has the time that the cursor has reached.
func TestEventsBehindTheCursor(t *testing.T) {
	t.Parallel()
	o := newOutbox(t)
	o.apply(fsm.UpdateTenant{Tenant: tenantID, SetPayloadPolicy: true, PayloadPolicy: fsm.PayloadRawDebugWindow})
	_, url := newReceiver(t)
	s := o.source("default", url, nil)
	start(t, o, nil)
	first := o.accept(s, "evt_first")
	for n := range uint32(20) {
		o.accept(s, fmt.Sprint("evt_", n))
		o.waitAttempts(first, n+1)
		o.apply(audited(fsm.ReplayEvents{Tenant: tenantID, Events: []fsm.EventID{first}, Nonce: fmt.Sprint(n)}))
	}
	waitFor(t, "all is delivered", func() bool { return o.count(fsm.EventProcessed) == 21 })
}

func TestOnlyItsOwnChangesWakeADestination(t *testing.T) {
	t.Parallel()
	play(t, "beside a busy one", 500, nil, func(t *testing.T, s *scene) {
		quiet := s.outbox.source("quiet", s.source.CallbackURL, func(s *fsm.Source) { s.RetryDelaysMs = []int64{3_600_000} })
		s.accept(quiet, "bad")
		time.Sleep(time.Second)
		reads := func() map[fsm.SourceID]int {
			s.mu.Lock()
			defer s.mu.Unlock()
			return maps.Clone(s.reads)
		}
		before := reads()
		s.send(100, "good", "a")
		s.outbox.source("new", s.source.CallbackURL, nil)
		s.delivered(time.Second)
		synctest.Wait()
		assert.Equal(t, "reads of another destination's queue", reads()[quiet.ID]-before[quiet.ID], 0)
	})
}
