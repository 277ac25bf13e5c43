package cluster

import (
	"context"
	"testing"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// TestSimSnapshotBehindTheState gives a follower of an idle cluster a snapshot that is older than its state. The follower must
// never declare a false age (R5), must stay ready, and must get its state back by itself.
func TestSimSnapshotBehindTheState(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 1, func(t *testing.T, c *simCluster) {
		follower, last := c.sendOlderSnapshot()
		hasLast := func() (bool, Staleness) {
			view, _, age := follower.ReadStale(last.id)
			return view.State == fsm.StateCompleted, age
		}

		c.eventually(5*time.Second, "older state", func() bool { has, _ := hasLast(); return !has })
		c.eventually(5*time.Second, "current state of a known age", func() bool {
			assert.MustEqual(t, "ready", follower.checkApplied().OK, true)
			has, age := hasLast()
			if !has && age.Known {
				assert.AtLeast(t, "declared age", age.Max, time.Since(last.ret))
			}
			return has && age.Known
		})
	})
}

// TestSimCatchUpAfterAnOlderSnapshot checks the wait with which a follower makes its state current, as it does for a backup.
func TestSimCatchUpAfterAnOlderSnapshot(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 1, func(t *testing.T, c *simCluster) {
		follower, last := c.sendOlderSnapshot()
		hasLast := func() bool {
			view, _, _ := follower.ReadStale(last.id)
			return view.State == fsm.StateCompleted
		}
		c.eventually(5*time.Second, "older state", func() bool { return !hasLast() })
		c.eventually(5*time.Second, "success of CatchUp", func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			return follower.CatchUp(ctx) == nil
		})
		assert.Equal(t, "the follower has the last result", hasLast(), true)
	})
}

// sendOlderSnapshot has a follower apply entries, but loses its response. The leader compacts its log meanwhile, and so will send
// a snapshot that lacks those entries. It returns the follower, and the last write.
func (c *simCluster) sendOlderSnapshot() (follower *Node, last *simOp) {
	c.t.Helper()
	leader := c.waitLeader()
	late := c.others(leader)[0]
	n := leader.process.Load()
	time.Sleep(5 * time.Second) // so that the cluster is idle
	c.crash(late)
	c.fill("before", 10)

	gate := make(chan struct{})
	hold := func(uint64) {
		leader.onSnapshot.Store(nil)
		<-gate
	}
	leader.onSnapshot.Store(&hold)
	snapshot := n.raft.Snapshot()
	time.Sleep(time.Second)
	stored := c.fill("after", 10)

	c.net.delay(late.addr, leader.addr, 100*time.Millisecond)
	c.restart(late)
	follower = late.process.Load()
	c.eventually(10*time.Second, "follower that has caught up", func() bool { return follower.applier.applied.get() >= c.journal.last() })
	c.net.cut(late.addr, leader.addr)

	config := n.raft.ReloadableConfig()
	config.TrailingLogs = 1
	assert.Must(c.t, n.raft.ReloadConfig(config))
	close(gate)
	assert.Must(c.t, snapshot.Error())
	time.Sleep(150 * time.Millisecond)
	c.net.heal()
	return follower, stored[len(stored)-1]
}
