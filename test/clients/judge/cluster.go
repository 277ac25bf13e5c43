package judge

import (
	"cmp"
	"context"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/syllecta/syllecta/test/testcluster"
)

// cluster is the nodes, and what is seen of their health and of the machine's.
type cluster struct {
	testcluster.Cluster
	timeline  timeline
	transport http.Transport
	place     atomic.Int32 // of the node that gets the requests of all gateways
	down      atomic.Bool
	brink     atomic.Pointer[chan struct{}] // set just before an outage, and closed when that has begun
}

// after returns the URL of the node that is so many places after the leader.
func (c *cluster) after(places int32) string {
	return strings.Split(c.Servers, ",")[(c.place.Load()+places)%3]
}

// watch follows the leader, as a balancer's health check does, and notes when there is none.
func (c *cluster) watch(ctx context.Context) {
	end := func() {}
	for sleep(ctx, 100*time.Millisecond) {
		asking, cancel := context.WithTimeout(ctx, time.Second)
		from := now()
		status, err := c.Node(int(c.place.Load())).Status(asking)
		cancel()
		if err == nil && status.Role == "leader" {
			end()
			c.down.Store(false)
			continue
		}
		if !c.down.Swap(true) {
			c.timeline.add(span{"no leader is seen", "", from, now()})
			end = c.timeline.begin("no leader", "")
		}
		c.place.Store((c.place.Load() + 1) % 3)
	}
}

// watchMachine notes when this process did not get to run. The workers then had no better chance.
func (c *cluster) watchMachine(ctx context.Context) {
	for last := now(); sleep(ctx, machineTick); last = now() {
		if s, late := lateTick(last, now()); late {
			c.timeline.add(s)
		}
	}
}

const machineTick = 50 * time.Millisecond

// lateTick returns the span for a sleep of machineTick that has taken too long.
func lateTick(from, to moment) (_ span, late bool) {
	if to-from > shortLease/5 {
		return span{stalled, "", from, to}, true
	}
	return span{lagging, "", from + machineTick, to}, to-from > machineTick*3/2
}

// elect kills the leader, and waits for the next.
func (c *cluster) elect() error {
	place, term, err := c.Leader()
	if err != nil {
		return err
	}
	defer c.timeline.begin("election", "")()
	if err := c.Restart(place); err != nil {
		return err
	}
	for next := term; next <= term && err == nil; {
		_, next, err = c.Leader()
	}
	return cmp.Or(err, c.WaitReady())
}

// loseMajority calls before, and then freezes the leader and a follower, or both followers, while during runs.
func (c *cluster) loseMajority(withLeader bool, before, during func()) error {
	place, _, err := c.Leader()
	if err != nil {
		return err
	}
	defer c.timeline.begin("the majority is gone", "")()
	gone := make(chan struct{})
	c.brink.Store(&gone)
	begin := sync.OnceFunc(func() { c.brink.Store(nil); close(gone) })
	defer begin()
	before()
	if !withLeader {
		place++
	}
	var inner error
	err = c.Freeze(place%3, func() { inner = c.Freeze((place+1)%3, func() { begin(); during() }) })
	return cmp.Or(err, inner, c.WaitReady())
}

// sleep reports whether the context has lasted for d.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}
