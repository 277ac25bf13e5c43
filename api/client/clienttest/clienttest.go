// Package clienttest gives tests a client that needs no cluster.
//
//	c, clock := clienttest.New(t)
//	pay(ctx, c, order)
//	clock.Advance(25 * time.Hour) // the result has expired
//
// The server's own state machine runs behind the client, in memory, so leases, fences and refusals are the real ones. It has the
// default limits, and serves the requests about one record: claim, complete, renew, release, read and delete. It opens no
// port, and works with testing/synctest. [NewCluster] also simulates crashes.
package clienttest

import (
	"crypto/rand"
	"hash/maphash"
	"net/http"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/fsm"
)

// New returns a client of an empty cluster, and the clock of that cluster.
func New(t testing.TB) (*client.Client, *Clock) {
	t.Helper()
	s := &server{
		machine:  fsm.New(fsm.Config{HashSeed: maphash.MakeSeed()}),
		now:      time.Now(),
		changed:  make(chan struct{}),
		dead:     map[fsm.Token]bool{},
		gone:     map[uint64]bool{},
		holders:  map[uint64]string{},
		skipping: map[string]bool{},
	}
	s.turn.L = &s.mu
	s.logf = t.Logf
	t.Cleanup(s.stopLogging)
	if _, err := s.apply(fsm.RaiseFeatureLevel{Level: fsm.FeatureLevel, Version: "clienttest"}); err != nil {
		t.Fatal(err)
	}
	if _, err := s.apply(fsm.CreateTenant{PublicID: "ten_test", Slug: "test"}); err != nil {
		t.Fatal(err)
	}
	c, err := client.New(client.WithServers("http://clienttest.invalid/"), client.WithAPIKey(rand.Text()),
		client.WithHTTPClient(&http.Client{Transport: s}))
	if err != nil {
		t.Fatal(err)
	}
	return c, &Clock{s}
}

// Clock is the cluster clock, by which leases and results expire. It stands still until Advance moves it.
//
// The client renews its leases in real time, not by this clock. A client from [New] also waits for locks in real time. To keep
// tests fast, such a wait ends after two seconds if the lock's holder seems idle, for example because it is blocked on
// another goroutine. [Clock.UseRealWaits] turns that shortcut off.
type Clock struct{ server *server }

// UseRealWaits makes a wait for a lock last as long as it would on a real cluster, even if the lock's holder seems idle.
// Call it if the holder's work waits for another goroutine, or for an HTTP response, for more than two seconds.
func (c *Clock) UseRealWaits() {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	c.server.realWaits = true
}

// Now returns the time of the cluster.
func (c *Clock) Now() time.Time {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	return c.server.now
}

// Advance moves the clock forward, as if all holders were stopped for d. A holder learns that its lock was taken over when it next
// renews or completes it.
func (c *Clock) Advance(d time.Duration) {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	c.server.now = c.server.now.Add(max(d, 0))
	c.server.wake()
}
