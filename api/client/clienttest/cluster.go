package clienttest

import (
	"net/http"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/fsm"
)

// Cluster is an empty cluster in memory, in which a test can also simulate crashes.
//
// When its client waits for a lock, the wait is measured on the cluster clock as well as in real time, so Advance can end it.
// (With [New], only real time ends a wait.) A caller does not sleep while it waits for a holder that has crashed or given up.
// Instead, the clock jumps to the end of the lease, or to the end of the wait if that comes first.
type Cluster struct {
	*Clock
	Client *client.Client
	t      testing.TB
}

// NewCluster returns an empty cluster.
func NewCluster(t testing.TB) *Cluster {
	t.Helper()
	c, clock := New(t)
	clock.server.waiters = map[string]time.Time{}
	return &Cluster{clock, c, t}
}

// Transport returns a transport that sends every request to this cluster, and ignores the URL's host and the API key. Pass
// it to [client.WithHTTPClient] to make a client with options of your own.
func (c *Cluster) Transport() http.RoundTripper { return c.server }

// CrashPoint says when a holder dies.
type CrashPoint int

const (
	// BeforeWork is the moment after the lock was granted.
	BeforeWork CrashPoint = iota + 1
	// BeforeSave is the moment after the work, when the holder wants to save its result.
	BeforeSave
)

// Crash calls action, and simulates a crash of the first lock holder that reaches the given point. The holder's call returns
// an error, and its lock stays until the lease expires. The test fails if no holder came that far. Unlike after a real
// crash, the program's error handlers and deferred calls still run.
func (c *Cluster) Crash(point CrashPoint, action func()) {
	c.t.Helper()
	if point != BeforeWork && point != BeforeSave {
		c.t.Fatal("clienttest: the crash point must be BeforeWork or BeforeSave")
	}
	if c.server.swapCrash(point) != 0 {
		c.t.Fatal("clienttest: another crash is pending; simulate one at a time")
	}
	action()
	if c.server.swapCrash(0) != 0 {
		c.t.Fatal("clienttest: nothing crashed, because no holder reached the crash point")
	}
}

func (s *server) swapCrash(point CrashPoint) (old CrashPoint) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old = s.crash
	s.crash = point
	return old
}

// crashes reports whether the holder of the token has crashed. If a crash is scheduled for this point, it makes the holder
// crash, and returns true.
func (s *server) crashes(point CrashPoint, id fsm.RecordID, token fsm.Token) bool {
	if s.crash == point && !token.IsZero() {
		s.crash = 0
		s.dead[token] = true
		s.noteGone(id)
	}
	return s.dead[token]
}

// noteGone remembers that the current holder of a record will never save a result.
func (s *server) noteGone(id fsm.RecordID) {
	fence := s.machine.Peek(id, s.now.UnixMilli()).Fence
	s.gone[fence] = true
	s.wake()
}
