package delivery

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/testcluster"
)

// hang stands for a status that never comes, and refuse for a refused connection.
const hang, refuse = -1, -2

// dialError is an error that a simulated request gets before it has a connection.
type dialError struct{ error }

func (e dialError) Unwrap() error { return e.error }

// scene is a source and its destination on a simulated clock, without a network. The destination takes 20 ms. It responds
// with badStatus to events whose id begins with "bad", and to all while it is down.
type scene struct {
	*outbox
	source     *fsm.Source
	began      time.Time
	badStatus  int
	down       atomic.Bool
	once       atomic.Int64 // the status for the next request of a good event; 0 is 200
	requests   atomic.Int64
	inFlight   atomic.Int64
	good       []fsm.EventID
	stop       func()
	worker     *Worker                                 // of the leader
	retryAfter string                                  // of each failed response
	orderKey   uint64                                  // of the events that send accepts
	watch      func(id, attempt string) (ended func()) // sees each request; may be nil
	respond    http.RoundTripper                       // replaces the destination; may be nil
}

func play(t *testing.T, name string, badStatus int, change func(*fsm.Source), script func(*testing.T, *scene)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := &scene{outbox: newOutbox(t), began: time.Now(), badStatus: badStatus, stop: func() {}}
			s.source = s.outbox.source("default", "http://127.0.0.1/", change)
			s.elect()
			script(t, s)
		})
	})
}

// elect replaces the leader by one that knows only the log.
func (s *scene) elect() { s.electFor(s) }

// electFor is like elect, for an outbox that wraps s.
func (s *scene) electFor(outbox Outbox) {
	s.stop()
	w := workerOf(s.t, s.outbox, nil)
	s.worker = w
	w.transports.of("http").RegisterProtocol("http", s)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		w.Run(ctx, outbox)
	}()
	s.stop = func() {
		cancel()
		<-ended
	}
	s.t.Cleanup(s.stop)
}

func (s *scene) ClusterNowMs() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.nowMs = noon2026 + time.Since(s.began).Milliseconds()
	return s.nowMs
}

func (s *scene) Propose(ctx context.Context, calls ...cluster.Call) ([]fsm.Result, cluster.Receipt, error) {
	s.ClusterNowMs()
	return s.outbox.Propose(ctx, calls...)
}

// someConn stands for the connection of a simulated request.
type someConn struct{ net.Conn }

func (someConn) RemoteAddr() net.Addr { return new(net.UnixAddr) }

func (s *scene) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := s.handle(r)
	_, dialFailed := errors.AsType[dialError](err)
	if !dialFailed && !errors.Is(err, syscall.ECONNREFUSED) {
		httptrace.ContextClientTrace(r.Context()).GotConn(httptrace.GotConnInfo{Conn: someConn{}})
	}
	return resp, err
}

func (s *scene) handle(r *http.Request) (*http.Response, error) {
	s.requests.Add(1)
	defer s.inFlight.Add(-1)
	if n := s.inFlight.Add(1); n > int64(concurrency(s.source)) && len(s.Directory().Sources(tenantID)) == 1 {
		s.t.Errorf("concurrent requests = %d, want at most %d", n, concurrency(s.source))
	}
	if s.watch != nil {
		defer s.watch(r.Header.Get("Syllecta-Event-Id"), r.Header.Get("Syllecta-Attempt"))()
	}
	if s.respond != nil {
		return s.respond.RoundTrip(r)
	}
	status := http.StatusOK
	if s.down.Load() || strings.HasPrefix(r.Header.Get("Syllecta-Event-Id"), "bad") {
		status = s.badStatus
	} else if once := s.once.Swap(0); once != 0 {
		status = int(once)
	}
	if status == refuse {
		return nil, syscall.ECONNREFUSED
	}
	if status == hang {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	time.Sleep(20 * time.Millisecond)
	return &http.Response{StatusCode: status, Header: http.Header{"Retry-After": {s.retryAfter}}, Body: http.NoBody}, nil
}

// send accepts n events whose ids begin with kind.
func (s *scene) send(n int, kind, rawType string) {
	plain, err := webhook.EncodeStored(webhook.Stored{Payload: []byte(`{}`)})
	if err != nil {
		s.t.Fatal(err)
	}
	payload := s.key().Seal(payloadPurpose(s.source), plain)
	s.ClusterNowMs()
	for range n {
		s.nonce++
		e := s.apply(fsm.AcceptEvent{
			Tenant: tenantID, Source: s.source.ID, Nonce: s.nonce, ProviderID: fmt.Sprint(kind, s.nonce), RawType: rawType, Payload: payload,
			Routing: fsm.Routing{OrderKey: s.orderKey},
		})[0].Event
		if kind == "good" {
			s.good = append(s.good, e.ID)
		}
	}
}

// delivered fails unless all good events are delivered within that much simulated time.
func (s *scene) delivered(within time.Duration) {
	s.t.Helper()
	for start := time.Now(); len(s.good) > 0; {
		switch {
		case s.event(s.good[0]).Status == fsm.EventProcessed:
			s.good = s.good[1:]
		case time.Since(start) > within:
			s.t.Fatalf("after %v, up to %d good events wait; %d requests", within, len(s.good), s.requests.Load())
		default:
			time.Sleep(max(100*time.Millisecond, time.Since(start)/1_000))
		}
	}
}

// timeOfBad is how long a number of bad events take the slots of a destination for one attempt each.
func timeOfBad(n, status, slots int) time.Duration {
	each := 20 * time.Millisecond
	if status == hang {
		each = AttemptTimeout
	}
	return time.Duration(n/slots+1) * each
}

func TestGoodEventsPassBadOnes(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	for _, c := range []struct{ status, bad int }{{500, 20}, {500, 2_000}, {422, 20}, {422, 2_000}, {hang, 20}, {hang, 200}} {
		// first is the wait behind first attempts, which two probes after each pause may slow down. soon is the wait behind retries.
		first := time.Second + 2*timeOfBad(c.bad+breakerFailures, c.status, DefaultConcurrency)
		soon := time.Second + 2*timeOfBad(breakerFailures, c.status, DefaultConcurrency)
		if c.status == 422 { // such a refusal pauses nothing, so each retry is sent when it is due
			soon = first
		}
		name := fmt.Sprint(c.status, "/", c.bad)
		play(t, name+"/ahead", c.status, nil, func(_ *testing.T, s *scene) {
			s.send(c.bad, "bad", "a")
			s.send(50, "good", "a")
			s.delivered(first)
			for _, pause := range []time.Duration{time.Second, 7 * time.Second, 40 * time.Second, 5 * time.Minute} {
				time.Sleep(pause) // the bad ones are retried meanwhile
				s.send(3, "good", "a")
				s.delivered(soon)
			}
			s.elect()
			s.send(3, "good", "a")
			s.delivered(soon)
		})
		play(t, name+"/long before", c.status, nil, func(_ *testing.T, s *scene) {
			s.send(c.bad, "bad", "a")
			time.Sleep(first + 100*time.Second)
			s.send(5, "good", "a")
			s.delivered(soon)
		})
		play(t, name+"/mixed", c.status, nil, func(_ *testing.T, s *scene) {
			for range c.bad / 5 {
				s.send(5, "bad", "a")
				s.send(1, "good", "a")
			}
			s.delivered(2 * first)
		})
	}
}

func TestGoodEventsPassOneAtATime(t *testing.T) {
	t.Parallel()
	// With a single slot, up to two probes run between two first attempts.
	for status, within := range map[int]time.Duration{500: time.Second, hang: 3 * timeOfBad(20, hang, 1)} {
		play(t, fmt.Sprint(status), status, withSlots(1), func(_ *testing.T, s *scene) {
			s.send(20, "bad", "a")
			s.send(20, "good", "a")
			s.send(20, "bad", "a")
			s.delivered(within)
		})
	}
}

func TestDestinationThatIsDownIsSpared(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	for _, status := range []int{503, 429, hang} {
		script := func(t *testing.T, s *scene) {
			var mu sync.Mutex
			tried := make(map[string]bool)
			var retries atomic.Int64
			s.watch = func(id, _ string) func() {
				mu.Lock()
				defer mu.Unlock()
				if tried[id] {
					retries.Add(1)
				}
				tried[id] = true
				return func() {}
			}
			s.down.Store(true)
			s.send(500, "good", "a")
			for _, most := range []int64{30, 16, 12, 6, 6, 6} { // in each minute
				for i := range 60 {
					s.send(1, "good", fmt.Sprint("type", i%3))
					time.Sleep(time.Second)
				}
				if n := retries.Swap(0); n > most {
					t.Errorf("%d retries in the minute before %v, want at most %d", n, time.Since(s.began), most)
				}
			}
			for _, id := range s.good {
				// The history also has the attempts that use up no retry.
				e := s.event(id)
				if e.ScheduleAttempts > 1 {
					t.Errorf("a good event has used up %d attempts of its schedule, want at most 1", e.ScheduleAttempts)
				}
			}
			s.down.Store(false)
			s.delivered(breakerCooldown + AttemptTimeout)
		}
		play(t, fmt.Sprint(status), status, nil, script)
	}
	play(t, "short schedule", 503, func(s *fsm.Source) { s.RetryDelaysMs = []int64{1_000} }, func(_ *testing.T, s *scene) {
		s.down.Store(true)
		s.send(8, "good", "a")
		time.Sleep(25 * time.Second)
		s.down.Store(false)
		s.delivered(10 * time.Second)
	})
}
