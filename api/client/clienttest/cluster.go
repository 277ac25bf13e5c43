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
// Unlike with [New], the waits of its client go by the clock, too. Advance ends them. A caller does not sleep for a holder that has
// crashed or has given up: the clock moves to the end of the lease, or to the end of the wait if that comes first.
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

// Transport leads to the cluster, whatever the URL's host and the API key are. Give it to [client.WithHTTPClient] for a client with
// options of your own.
func (c *Cluster) Transport() http.RoundTripper { return c.server }

// CrashPoint says when a holder dies.
type CrashPoint int

const (
	// BeforeWork is the moment after the lock was granted.
	BeforeWork CrashPoint = iota + 1
	// BeforeSave is the moment after the work, when the holder wants to save its result.
	BeforeSave
)

// Crash calls action, and kills the first holder that reaches the point. The holder's call returns an error, and its lock stays
// until the lease expires. The test fails if no holder came that far. Unlike a real crash, that error still runs the
// program's error handlers and deferred calls.
func (c *Cluster) Crash(point CrashPoint, action func()) {
	c.t.Helper()
	if point != BeforeWork && point != BeforeSave {
		c.t.Fatal("clienttest: the point of a crash must be BeforeWork or BeforeSave")
	}
	if c.server.swapCrash(point) != 0 {
		c.t.Fatal("clienttest: another crash is waiting; simulate one at a time")
	}
	action()
	if c.server.swapCrash(0) != 0 {
		c.t.Fatal("clienttest: nothing crashed, because no holder reached the point")
	}
}

func (s *server) swapCrash(point CrashPoint) (old CrashPoint) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old, s.crash = s.crash, point
	return old
}

// crashes reports whether the holder of the token is dead, by now or before.
func (s *server) crashes(point CrashPoint, id fsm.RecordID, token fsm.Token) bool {
	if s.crash == point && !token.IsZero() {
		s.crash, s.dead[token] = 0, true
		s.noteGone(id)
	}
	return s.dead[token]
}

// noteGone remembers that the present holder of a record will not save a result.
func (s *server) noteGone(id fsm.RecordID) {
	s.gone[s.machine.Peek(id, s.now.UnixMilli()).Fence] = true
	s.wake()
}
