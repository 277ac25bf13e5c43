package delivery

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/time/rate"

	"github.com/syllecta/syllecta/fsm"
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
	for name, keys := range map[string][]uint64{"in one chat": {1, 1}, "in two chats": {1, 2}} {
		play(t, name, hang, nil, func(_ *testing.T, s *scene) {
			for _, s.orderKey = range keys {
				s.send(1, "bad", "a")
			}
			for _, s.orderKey = range keys {
				s.send(2, "good", "a")
			}
			s.delivered(2 * time.Minute)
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
			backlog := s.good
			for range 10 {
				s.good = nil
				s.send(1, "good", "a")
				s.delivered(3 * time.Second)
				time.Sleep(time.Second)
			}
			s.good = backlog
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
			s.delivered(3 * time.Minute)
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
		s.delivered(4 * breakerCooldown)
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

func TestWebhooksDuringAPauseCauseFewSearches(t *testing.T) {
	t.Parallel()
	play(t, "refused", refuse, nil, func(t *testing.T, s *scene) {
		s.down.Store(true)
		s.orderKey = 1
		for range 200 {
			s.send(1, "good", "a")
			time.Sleep(50 * time.Millisecond)
		}
		s.stop()
		if n := s.reads[s.source.ID]; n > 40 {
			t.Errorf("the queue was read %d times in 10 s, want at most 40", n)
		}
	})
}
