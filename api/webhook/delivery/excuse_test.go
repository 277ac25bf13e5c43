package delivery

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"golang.org/x/time/rate"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

func withSlots(n int64) func(*fsm.Source) { return func(s *fsm.Source) { s.MaxConcurrency = n } }

func TestRetryPassesBadEvents(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	for _, c := range []struct{ bad, status, once int }{
		{1, 500, 500}, {8, 500, 500}, {100, 500, 500}, {8, 502, 502}, {8, 503, 503}, {8, 429, 429},
		{100, 500, 503}, {100, 502, 500}, {100, 502, refuse}, {8, hang, 500}, {100, hang, 503}, {8, 500, hang},
	} {
		for _, slots := range []int64{1, 4} {
			for _, after := range []time.Duration{0, 20 * time.Second} {
				play(t, fmt.Sprint(c, slots, after), c.status, withSlots(slots), func(_ *testing.T, s *scene) {
					s.send(c.bad, "bad", "a")
					time.Sleep(after)
					s.once.Store(int64(c.once))
					s.send(1, "good", "a")
					for s.event(s.good[0]).Attempts == 0 {
						time.Sleep(100 * time.Millisecond)
					}
					// Each pause ends with the oldest retry. An event that gets 429 stays the oldest, so then only luck helps.
					within := time.Duration(2*c.bad+2) * (breakerCooldown + AttemptTimeout)
					if c.status == 429 {
						within *= 10
					}
					s.delivered(within)
				})
			}
		}
	}
	play(t, "new leader", 500, nil, func(_ *testing.T, s *scene) {
		s.send(8, "bad", "a")
		time.Sleep(3 * time.Second)
		s.once.Store(500)
		s.send(1, "good", "b")
		time.Sleep(4 * time.Second)
		s.elect()
		s.delivered(7 * time.Second)
	})
}

// deliveredInOrder is like delivered, and also checks the order within each key.
func (s *scene) deliveredInOrder(within time.Duration) {
	s.t.Helper()
	ids, lastMs := s.good, map[uint64]int64{}
	s.delivered(within)
	for _, id := range ids {
		e := s.event(id)
		atMs := e.Kept[len(e.Kept)-1].StartedAtMs
		if atMs < lastMs[e.OrderKey] {
			s.t.Fatalf("%s has overtaken the event before it", e.ProviderID)
		}
		lastMs[e.OrderKey] = atMs
	}
}

func TestOrderOutlastsAnOutage(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	for _, status := range []int{502, 503, 504, 429, refuse, hang} {
		for _, c := range []struct {
			chats uint64
			slots int64
			elect bool
		}{{1, 4, false}, {1, 1, true}, {7, 1, false}, {7, 4, true}} {
			play(t, fmt.Sprint(status, c), status, withSlots(c.slots), func(_ *testing.T, s *scene) {
				for i := range uint64(60) {
					s.down.Store(i >= 10 && i < 40)
					s.orderKey = 1 + i%c.chats
					s.send(1, "good", "a")
					if time.Sleep(100 * time.Millisecond); c.elect && i == 25 {
						s.elect()
					}
				}
				within := 3 * time.Second
				if status == hang || status == 429 {
					within += breakerCooldown
				}
				s.deliveredInOrder(within)
			})
		}
	}
	play(t, "for an hour", 503, nil, func(t *testing.T, s *scene) {
		s.down.Store(true)
		s.orderKey = 1
		s.send(10, "good", "a")
		if time.Sleep(time.Hour); s.requests.Load() > 5*60 {
			t.Errorf("requests = %d, want at most %d", s.requests.Load(), 5*60)
		}
		s.down.Store(false)
		s.deliveredInOrder(breakerCooldown + time.Second)
	})
}

func TestBadEventLosesItsTurn(t *testing.T) {
	t.Parallel()
	for _, status := range []int{502, 503, 429, hang} {
		for _, bad := range []uint64{1, 8, 100} {
			if bad > 1 && (status == 429 || status == hang) {
				continue // the probes pause, or the bad events take all slots
			}
			play(t, fmt.Sprint("beside another chat/", status, "/", bad), status, nil, func(_ *testing.T, s *scene) {
				for s.orderKey = 1; s.orderKey <= bad; s.orderKey++ {
					s.send(1, "bad", "a")
					s.send(2, "good", "a")
				}
				behind := s.good
				s.good = nil
				for range 50 {
					s.send(1, "good", "a")
					s.delivered(10 * time.Second)
					time.Sleep(time.Second)
				}
				s.good = behind
				s.deliveredInOrder(0)
			})
		}
	}
	alone := func(within time.Duration) func(*testing.T, *scene) {
		return func(_ *testing.T, s *scene) {
			s.orderKey = 1
			s.send(1, "bad", "a")
			s.send(3, "good", "a")
			s.deliveredInOrder(within)
		}
	}
	play(t, "500", 500, nil, alone(time.Second))
	play(t, "502", 502, nil, alone(35*time.Second))
	play(t, "503", 503, nil, alone(35*time.Second))
	play(t, "hang", hang, nil, alone(50*time.Second))
	play(t, "short schedule", 503, func(s *fsm.Source) { s.RetryDelaysMs = []int64{1_000} }, alone(5*time.Second))
}

func TestOutageIsReportedOnce(t *testing.T) {
	t.Parallel()
	for _, status := range []int{503, 404, refuse, hang} {
		for key := range uint64(2) {
			play(t, fmt.Sprint(status, "/", key), status, nil, func(t *testing.T, s *scene) {
				s.outbox.source("default", "", func(s *fsm.Source) { s.PublicID, s.Provider = "src_own", fsm.OwnProvider })
				s.down.Store(true)
				s.orderKey = key
				s.send(1, "good", "a")
				for _, want := range []int{0, 1, 1, 1} {
					time.Sleep(4 * time.Minute)
					if n := s.count(fsm.EventIgnored); n != want { // the source for warnings has no URL
						t.Fatalf("warnings after %v = %d, want %d", time.Since(s.began), n, want)
					}
					s.elect()
				}
			})
		}
	}
}

func TestRetriesSpareADestinationThatIsDown(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	for _, status := range []int{503, 429, refuse} {
		play(t, fmt.Sprint(status), status, func(s *fsm.Source) { s.RetryDelaysMs = []int64{10_000, 600_000} }, func(t *testing.T, s *scene) {
			for range 200 {
				s.once.Store(404)
				s.send(1, "good", "a")
				time.Sleep(30 * time.Millisecond)
			}
			s.down.Store(true)
			s.requests.Store(0)
			if time.Sleep(time.Minute); s.requests.Load() > 35 {
				t.Errorf("requests = %d, want at most 35", s.requests.Load())
			}
		})
	}
}

func TestElectionsDoNotProlongATurn(t *testing.T) {
	t.Parallel()
	play(t, "503", 503, func(s *fsm.Source) { s.RetryDelaysMs = []int64{60_000} }, func(t *testing.T, s *scene) {
		s.orderKey = 1
		s.send(1, "bad", "a")
		s.send(1, "good", "a")
		for range 6 {
			time.Sleep(50 * time.Second)
			s.elect()
		}
		if s.delivered(0); s.count(fsm.EventFailed) != 1 {
			t.Error("there is no dead letter")
		}
	})
}

func TestReplayedEventTakesNoTurn(t *testing.T) {
	t.Parallel()
	play(t, "hang", hang, nil, func(_ *testing.T, s *scene) {
		s.orderKey = 1
		s.once.Store(404)
		s.send(1, "good", "a")
		time.Sleep(time.Second)
		s.apply(fsm.IgnoreEvents{Tenant: tenantID, Events: s.good})
		s.once.Store(hang)
		s.apply(fsm.ReplayEvents{Tenant: tenantID, Events: s.good, Nonce: "again"})
		time.Sleep(time.Second)
		s.good = nil
		s.send(1, "good", "a")
		s.delivered(time.Second)
	})
}

func TestRateLimitSlowsProbes(t *testing.T) {
	t.Parallel()
	play(t, "429", 429, nil, func(t *testing.T, s *scene) {
		limit := rate.NewLimiter(10, 10)
		s.watch = func(_, _ string) func() {
			s.down.Store(!limit.Allow())
			return func() {}
		}
		s.send(200, "good", "a")
		time.Sleep(15 * time.Second)
		if refused := s.requests.Load() - int64(s.count(fsm.EventProcessed)); refused > 2*200 {
			t.Errorf("the handler has refused %d requests, want at most each event's first attempt and one retry", refused)
		}
	})
}

func TestReplayedOrderedEventsOutlastARateLimit(t *testing.T) {
	t.Parallel()
	oneLateRetry := func(s *fsm.Source) { s.RetryDelaysMs = []int64{3_600_000} }
	play(t, "429", http.StatusTooManyRequests, oneLateRetry, func(_ *testing.T, s *scene) {
		for s.orderKey = 1; s.orderKey <= 10; s.orderKey++ {
			s.once.Store(http.StatusNotFound)
			s.send(1, "good", "a")
			time.Sleep(100 * time.Millisecond)
		}
		replayed := s.good
		s.apply(fsm.IgnoreEvents{Tenant: tenantID, Events: replayed})
		s.down.Store(true)
		s.apply(fsm.ReplayEvents{Tenant: tenantID, Events: replayed, Nonce: "again"})
		for range 20 {
			time.Sleep(200 * time.Millisecond)
			s.send(1, "good", "a")
		}
		s.down.Store(false)
		s.delivered(10 * time.Second)
	})
}

// Such events are, for example, the history that is replayed to a new destination.
func TestReplayedEventsWithoutAnAttemptKeepTheirOrder(t *testing.T) {
	t.Parallel()
	play(t, "503", http.StatusServiceUnavailable, nil, func(_ *testing.T, s *scene) {
		s.stop()
		s.orderKey = 1
		s.send(10, "good", "a")
		s.apply(fsm.IgnoreEvents{Tenant: tenantID, Events: s.good})
		s.apply(fsm.ReplayEvents{Tenant: tenantID, Events: s.good, Nonce: "again"})
		s.down.Store(true)
		s.elect()
		time.Sleep(4 * time.Second)
		s.down.Store(false)
		s.deliveredInOrder(10 * time.Second)
	})
}

func TestOrderedEventsOutlastAChangeOfTheFailure(t *testing.T) {
	t.Parallel()
	for _, second := range []int{429, 502, 503, reset, refuse} {
		play(t, fmt.Sprint("500, then ", second), 0, nil, func(_ *testing.T, s *scene) {
			h := &handler{handledAt: make(map[int]time.Duration), requests: make(map[int]int), began: time.Now()}
			h.DownFor = 30 * time.Second
			h.DownWith = http.StatusInternalServerError
			s.respond = h
			for s.orderKey = 1; s.orderKey <= 20; s.orderKey++ {
				s.send(1, "good", "a")
				time.Sleep(100 * time.Millisecond)
			}
			h.mu.Lock()
			h.DownWith = second
			h.mu.Unlock()
			s.delivered(time.Minute)
		})
	}
}

func TestIgnoringAnEventInAnOutageKeepsTheOrderOfTheOthers(t *testing.T) {
	t.Parallel()
	for seed := range 10 { // the second probe is a random choice
		play(t, fmt.Sprint(seed), hang, nil, func(t *testing.T, s *scene) {
			s.down.Store(true)
			s.orderKey = 1
			s.send(3, "good", "a")
			time.Sleep(2*AttemptTimeout - time.Second) // the first probe hangs
			sent := s.sentEvents()
			s.apply(fsm.IgnoreEvents{Tenant: tenantID, Events: s.good[:1]})
			time.Sleep(2 * time.Second)
			assert.Equal(t, "the next request", fmt.Sprint(sent()), "[good2]")
		})
	}
}
