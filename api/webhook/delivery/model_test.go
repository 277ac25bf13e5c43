package delivery

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/time/rate"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// handlerFunc is a destination that sees only the provider's id of each event.
type handlerFunc func(r *http.Request, id string) (status int, err error)

func (f handlerFunc) RoundTrip(r *http.Request) (*http.Response, error) {
	status, err := f(r, r.Header.Get("Syllecta-Event-Id"))
	if err != nil {
		return nil, err
	}
	return &http.Response{StatusCode: status, Body: http.NoBody}, nil
}

// work takes that long, unless the request ends first.
func work(r *http.Request, d time.Duration) (status int, err error) {
	select {
	case <-time.After(d):
		return http.StatusOK, nil
	case <-r.Context().Done():
		return 0, r.Context().Err()
	}
}

func TestSlowMessageDelaysItsChatBriefly(t *testing.T) {
	t.Parallel()
	play(t, "17 s", 0, nil, func(_ *testing.T, s *scene) {
		s.respond = handlerFunc(func(r *http.Request, id string) (int, error) {
			if strings.HasPrefix(id, "bad") {
				return work(r, 17*time.Second)
			}
			return work(r, time.Second)
		})
		s.orderKey = 1
		s.send(1, "bad", "a")
		s.send(1, "good", "a")
		s.delivered(35 * time.Second)
	})
}

func TestEventThatCrashesTheHandlerLosesItsTurn(t *testing.T) {
	t.Parallel()
	play(t, "2 s", 0, nil, func(_ *testing.T, s *scene) {
		var mu sync.Mutex
		var upAt time.Time
		s.respond = handlerFunc(func(_ *http.Request, id string) (int, error) {
			mu.Lock()
			defer mu.Unlock()
			if time.Now().Before(upAt) {
				return 0, syscall.ECONNREFUSED
			}
			if strings.HasPrefix(id, "bad") {
				upAt = time.Now().Add(2 * time.Second)
				return 0, syscall.ECONNRESET
			}
			return http.StatusOK, nil
		})
		s.orderKey = 1
		s.send(1, "bad", "a")
		s.send(10, "good", "a")
		s.delivered(crashPatience + 2*breakerCooldown)
	})
}

func TestSeveralEventsThatHang(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		keys   []uint64
		within time.Duration
	}{
		"in one chat":  {[]uint64{1, 1}, crashPatience + 2*time.Minute}, // the successor fails too, as in an outage
		"in two chats": {[]uint64{1, 2}, 2 * time.Minute},
	} {
		play(t, name, hang, nil, func(_ *testing.T, s *scene) {
			for _, s.orderKey = range c.keys {
				s.send(1, "bad", "a")
			}
			for _, s.orderKey = range c.keys {
				s.send(2, "good", "a")
			}
			s.delivered(c.within)
		})
	}
}

func TestLongRetryAfterWarnsAndCanBeEnded(t *testing.T) {
	t.Parallel()
	for key := range uint64(2) {
		play(t, fmt.Sprint(key), 0, nil, func(t *testing.T, s *scene) {
			s.outbox.source("default", "", func(s *fsm.Source) { s.PublicID, s.Provider = "src_own", fsm.OwnProvider })
			s.retryAfter = "86400"
			s.watch = func(id, _ string) func() {
				if strings.HasPrefix(id, "slow") {
					time.Sleep(200 * time.Millisecond) // so it succeeds after the pause has begun
				}
				return func() {}
			}
			s.send(1, "slow", "a")
			s.once.Store(http.StatusServiceUnavailable)
			s.orderKey = key
			s.send(1, "good", "a")
			time.Sleep(time.Second)
			s.send(3, "good", "a")
			for _, step := range []struct {
				after    time.Duration
				warnings int
			}{{298 * time.Second, 0}, {2 * time.Second, 1}, {time.Hour, 1}} {
				time.Sleep(step.after)
				if n := s.count(fsm.EventIgnored); n != step.warnings { // the source for warnings has no URL
					t.Fatalf("%d warnings after %v, want %d", n, time.Since(s.began), step.warnings)
				}
			}
			if n := s.requests.Load(); n != 2 {
				t.Errorf("%d requests, want only the two before the pause", n)
			}
			if by := stateOf(s.worker, s.source).PausedBy; by != "retry_after" {
				t.Errorf("the destination is paused by %q, want retry_after", by)
			}
			s.apply(fsm.ReplayEvents{Tenant: tenantID, Events: s.good, Nonce: "now"})
			s.worker.Resume(s.source.ID)
			s.delivered(time.Second)
		})
	}
}

// limits return whether a handler takes another request, at five requests a second.
var limits = map[string]func() func() bool{
	"bucket": func() func() bool { return rate.NewLimiter(5, 5).Allow },
	"window": func() func() bool {
		var second, taken int64
		return func() bool {
			if now := time.Now().Unix(); now != second {
				second, taken = now, 0
			}
			taken++
			return taken <= 5
		}
	},
}

func TestRateLimitSetsThePace(t *testing.T) {
	t.Parallel()
	for name, status := range map[string]int{"bucket": 429, "window": 503} {
		play(t, name, 0, nil, func(t *testing.T, s *scene) {
			var mu sync.Mutex
			allow := limits[name]()
			s.respond = handlerFunc(func(r *http.Request, _ string) (int, error) {
				mu.Lock()
				allowed := allow()
				mu.Unlock()
				if !allowed {
					return status, nil
				}
				return work(r, 20*time.Millisecond)
			})
			s.send(150, "good", "a")
			for range 10 {
				s.send(1, "good", "a")
				time.Sleep(time.Second)
			}
			backlog := s.good
			s.delivered(160*time.Second/5 + 2*time.Second - time.Since(s.began))
			for _, id := range backlog {
				if used := s.event(id).ScheduleAttempts; used > 2 {
					t.Errorf("an event has used %d attempts of its schedule, want at most 2", used)
				}
			}
		})
	}
}

func TestOneFailureDelaysNoOtherEvent(t *testing.T) {
	t.Parallel()
	play(t, "beside a slow request", 0, nil, func(_ *testing.T, s *scene) {
		s.respond = handlerFunc(func(r *http.Request, id string) (int, error) {
			switch {
			case strings.HasPrefix(id, "bad"):
				return http.StatusInternalServerError, nil
			case strings.HasPrefix(id, "slow"):
				return work(r, 12*time.Second)
			}
			return http.StatusOK, nil
		})
		s.send(1, "slow", "a")
		s.send(1, "bad", "a")
		time.Sleep(time.Second)
		s.send(10, "good", "a")
		s.delivered(100 * time.Millisecond)
	})
}

func TestBadEventsAtBothEnds(t *testing.T) {
	t.Parallel()
	for _, status := range []int{500, 503} {
		play(t, fmt.Sprint(status), status, nil, func(_ *testing.T, s *scene) {
			s.send(10, "bad", "a")
			s.send(20, "good", "a")
			s.send(10, "bad", "a")
			s.delivered(time.Second)
		})
	}
}

func TestNewestBadEventHidesNoOther(t *testing.T) {
	t.Parallel()
	play(t, "500", 500, nil, func(_ *testing.T, s *scene) {
		s.send(200, "bad", "a")
		time.Sleep(100 * time.Second)
		s.send(1, "good", "a")
		s.send(1, "bad", "a")
		s.delivered(time.Second)
	})
}

func TestFailureAfterAnOutageKeepsTheOrder(t *testing.T) {
	t.Parallel()
	play(t, "502", 502, nil, func(_ *testing.T, s *scene) {
		var afterOutage atomic.Int32
		s.watch = func(_, _ string) func() {
			if !s.down.Load() && afterOutage.Add(1) == 3 {
				s.once.Store(http.StatusBadGateway)
			}
			return func() {}
		}
		s.down.Store(true)
		s.orderKey = 1
		s.send(12, "good", "a")
		time.Sleep(123 * time.Second) // the successors are tried meanwhile
		s.down.Store(false)
		s.deliveredInOrder(breakerCooldown + time.Second)
	})
}

func TestBadEventWithAShortRetryAfterLosesItsTurn(t *testing.T) {
	t.Parallel()
	play(t, "503", 503, nil, func(_ *testing.T, s *scene) {
		s.retryAfter = "5"
		s.orderKey = 1
		s.send(1, "bad", "a")
		s.send(2, "good", "a")
		s.deliveredInOrder(time.Minute)
	})
}

func TestNewEventsNeedNoScanOfTheBacklog(t *testing.T) {
	t.Parallel()
	play(t, "500", 500, nil, func(t *testing.T, s *scene) {
		s.send(5*maxPassed, "bad", "a")
		time.Sleep(time.Minute)
		s.mu.Lock()
		clear(s.reads)
		s.mu.Unlock()
		for range 20 {
			s.send(1, "good", "a") // its success ends the pauses, and the next retries begin them again
			s.delivered(100 * time.Millisecond)
			time.Sleep(200 * time.Millisecond)
		}
		s.stop()
		if n := s.reads[s.source.ID]; n > 20*10 {
			t.Errorf("the queue was read %d times for 20 events, want at most 200", n)
		}
	})
}

// sentEvents returns a function that reports which events the destination has got since the function's last call.
func (s *scene) sentEvents() func() []string {
	var mu sync.Mutex
	var ids []string
	synctest.Wait() // earlier requests have read s.watch by then
	s.watch = func(id, _ string) func() {
		mu.Lock()
		defer mu.Unlock()
		ids = append(ids, id)
		return func() {}
	}
	return func() []string {
		mu.Lock()
		defer mu.Unlock()
		sent := ids
		ids = nil
		return sent
	}
}

func TestReplayedEventIsSentDuringAPause(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		status     int
		retryAfter string
		key        uint64
	}{
		"500": {status: 500}, "refused": {status: refuse}, "Retry-After": {status: 503, retryAfter: "3600"},
		"behind others of its order key": {status: 502, key: 1},
	} {
		play(t, name, c.status, nil, func(t *testing.T, s *scene) {
			sent := s.sentEvents()
			s.retryAfter = c.retryAfter
			s.orderKey = c.key
			s.down.Store(true)
			s.send(200, "good", "a")
			time.Sleep(100 * time.Second)
			sent()

			wanted := s.good[20]
			s.worker.SendAgain(s.source.ID, []fsm.EventID{wanted})
			s.worker.Resume(s.source.ID)
			time.Sleep(time.Second)
			if got, want := sent(), s.event(wanted).ProviderID; !slices.Contains(got, want) || len(got) > DefaultConcurrency {
				t.Errorf("the destination got %v, want %s and few others", got, want)
			}
		})
	}
}

func TestReplayAfterAnOutageKeepsTheOrder(t *testing.T) {
	t.Parallel()
	play(t, "502", 502, nil, func(_ *testing.T, s *scene) {
		s.orderKey = 1
		s.down.Store(true)
		s.send(10, "good", "a")
		time.Sleep(100 * time.Second)
		s.down.Store(false)
		s.worker.SendAgain(s.source.ID, s.good)
		s.worker.Resume(s.source.ID)
		s.deliveredInOrder(time.Second)
	})
}

func TestReplayedDeadLetterIsSentDuringAPause(t *testing.T) {
	t.Parallel()
	play(t, "500", 500, nil, func(_ *testing.T, s *scene) {
		s.once.Store(http.StatusNotFound)
		s.send(1, "good", "a")
		time.Sleep(time.Second)
		s.apply(fsm.IgnoreEvents{Tenant: tenantID, Events: s.good})
		s.send(200, "bad", "a")
		time.Sleep(100 * time.Second)
		s.ClusterNowMs()
		s.apply(fsm.ReplayEvents{Tenant: tenantID, Events: s.good, Nonce: "again"})
		s.delivered(100 * time.Millisecond)
	})
}

func TestTurnedAwayEventsUseNoRetryForTheLengthOfTheSchedule(t *testing.T) {
	t.Parallel()
	schedule := func(s *fsm.Source) { s.RetryDelaysMs = []int64{5_000, 600_000} }
	for _, status := range []int{refuse, 429} {
		play(t, fmt.Sprint(status), status, schedule, func(t *testing.T, s *scene) {
			s.down.Store(true)
			s.send(1, "good", "a")
			time.Sleep(10 * time.Minute)
			assert.Equal(t, "used attempts after 10 minutes", s.event(s.good[0]).ScheduleAttempts, 0)
			time.Sleep(20 * time.Minute)
			assert.Equal(t, "status after 30 minutes", s.event(s.good[0]).Status, fsm.EventFailed)
		})
	}
	play(t, "429 beside good events", 429, schedule, func(t *testing.T, s *scene) {
		s.send(1, "bad", "a")
		for range 180 {
			s.send(1, "good", "a")
			time.Sleep(10 * time.Second)
		}
		assert.Equal(t, "dead letters", s.count(fsm.EventFailed), 1)
	})
}

// While retries pause, a 500 ends an ordered event's turn, but only the oldest event can use up a retry.
func TestOutageMakesFewDeadLetters(t *testing.T) {
	t.Parallel()
	for _, key := range []uint64{0, 1} {
		play(t, fmt.Sprint(key), 500, func(s *fsm.Source) { s.RetryDelaysMs = []int64{1_000} }, func(t *testing.T, s *scene) {
			s.orderKey = key
			s.down.Store(true)
			s.send(50, "good", "a")
			time.Sleep(10 * time.Minute)
			assert.Equal(t, "dead letters", s.count(fsm.EventFailed), 0)
		})
	}
}

func TestIgnoringABadEventFreesItsKey(t *testing.T) {
	t.Parallel()
	play(t, "503", 503, nil, func(_ *testing.T, s *scene) {
		s.orderKey = 1
		s.send(2, "good", "a")
		ignored := s.good
		s.good = nil
		s.down.Store(true)
		s.send(5, "good", "a")
		time.Sleep(100 * time.Second)
		s.down.Store(false)
		s.apply(fsm.IgnoreEvents{Tenant: tenantID, Events: ignored})
		s.deliveredInOrder(breakerCooldown + time.Second)
	})
}
