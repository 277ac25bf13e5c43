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

// cluster holds the three nodes under test. Its timeline records when the nodes or the machine were unhealthy.
type cluster struct {
	testcluster.Cluster
	timeline  timeline
	transport http.Transport

	// Only the method watch writes the fields leaderIndex and down.
	leaderIndex atomic.Int32 // the presumed leader, which gets the requests of all gateways
	down        atomic.Bool  // true while the method watch sees no leader

	// imminentOutage is set just before an outage. Once the outage has begun, the pointer is cleared and the channel closed.
	imminentOutage atomic.Pointer[chan struct{}]
}

// after returns the URL of the node that is `offset` places after the leader in the list of nodes. An offset of 0 gives the
// leader.
func (c *cluster) after(offset int32) string {
	return strings.Split(c.Servers, ",")[(c.leaderIndex.Load()+offset)%3]
}

// watch keeps track of which node leads, as the health check of a load balancer does. It records the periods without a
// leader in the timeline.
func (c *cluster) watch(ctx context.Context) {
	end := func() {}
	for sleep(ctx, 100*time.Millisecond) {
		asking, cancel := context.WithTimeout(ctx, time.Second)
		from := now()
		status, err := c.Node(int(c.leaderIndex.Load())).Status(asking)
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
		c.leaderIndex.Store((c.leaderIndex.Load() + 1) % 3)
	}
}

// watchMachine records the periods in which this process did not get to run. The worker processes run on the same machine,
// so the checker assumes that they could not run either.
func (c *cluster) watchMachine(ctx context.Context) {
	for last := now(); sleep(ctx, machineTick); last = now() {
		if s, late := lateTick(last, now()); late {
			c.timeline.add(s)
		}
	}
}

const machineTick = 50 * time.Millisecond

// lateTick reports whether a sleep of machineTick has taken too long, and returns the span of that stall or lag.
func lateTick(from, to moment) (_ span, late bool) {
	if to-from > shortLease/5 {
		return span{stalled, "", from, to}, true
	}
	return span{lagging, "", from + machineTick, to}, to-from > machineTick*3/2
}

// elect kills and restarts the leader, and waits until a new leader is elected.
func (c *cluster) elect() error {
	index, term, err := c.Leader()
	if err != nil {
		return err
	}
	defer c.timeline.begin("election", "")()
	if err := c.Restart(index); err != nil {
		return err
	}
	for next := term; next <= term && err == nil; {
		_, next, err = c.Leader()
	}
	return cmp.Or(err, c.WaitReady())
}

// loseMajority calls the function `before`, and then freezes two nodes while the function `during` runs. If withLeader is
// set, it freezes the leader and a follower. Otherwise it freezes both followers.
func (c *cluster) loseMajority(withLeader bool, before, during func()) error {
	index, _, err := c.Leader()
	if err != nil {
		return err
	}
	defer c.timeline.begin("the majority is gone", "")()
	gone := make(chan struct{})
	c.imminentOutage.Store(&gone)
	begin := sync.OnceFunc(func() {
		c.imminentOutage.Store(nil)
		close(gone)
	})
	defer begin()
	before()
	if !withLeader {
		index++
	}
	var inner error
	err = c.Freeze(index%3, func() {
		inner = c.Freeze((index+1)%3, func() {
			begin()
			during()
		})
	})
	return cmp.Or(err, inner, c.WaitReady())
}

// sleep waits for d or until ctx ends. It reports whether ctx is still live.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}
