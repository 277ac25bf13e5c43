package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// thrifty makes one follower slower than the other, so that commits do not need it.
func (c *simCluster) thrifty() (leader, needed, spare *simNode) {
	leader = c.waitLeader()
	needed, spare = c.others(leader)[0], c.others(leader)[1]
	c.net.setMaxDelay(10 * time.Microsecond)
	leader.log.flush.Store(0)
	needed.log.flush.Store(int64(500 * time.Microsecond))
	spare.log.flush.Store(int64(600 * time.Microsecond))
	time.Sleep(time.Second)
	return leader, needed, spare
}

// grantMany commits entries one after the other, and returns how long the slowest took.
func (c *simCluster) grantMany(count int) (slowest time.Duration) {
	for range count {
		o := c.grant(fmt.Sprint("key ", simUnique.Add(1)), "owner", time.Minute)
		slowest = max(slowest, o.ret.Sub(o.call))
	}
	return slowest
}

func TestSimThriftSavesFlushes(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 1, func(t *testing.T, c *simCluster) {
		leader, _, spare := c.thrifty()
		before := spare.log.appends.Load()
		if slowest := c.grantMany(200); slowest > time.Millisecond {
			t.Errorf("a commit took %v", slowest)
		}
		if flushes := spare.log.appends.Load() - before; flushes > 20 {
			t.Errorf("%d flushes for 200 entries", flushes)
		}
		time.Sleep(thriftPause + 2*time.Millisecond)
		if got, want := spare.process.Load().raft.LastIndex(), leader.process.Load().raft.LastIndex(); got != want {
			t.Errorf("after a pause the follower's log ends at %d, the leader's at %d", got, want)
		}
	})
}

func TestSimThriftEndsWhenTheMajorityStalls(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 2, func(t *testing.T, c *simCluster) {
		_, needed, _ := c.thrifty()
		c.grantMany(3)
		needed.log.held.Store(true)
		defer needed.log.held.Store(false)
		if first, later := c.grantMany(1), c.grantMany(20); first > 2*thriftPatience+time.Millisecond || later > time.Millisecond {
			t.Errorf("the first commit took %v, later ones up to %v", first, later)
		}
	})
}

func TestSimThriftLetsAFollowerCatchUp(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 3, func(t *testing.T, c *simCluster) {
		leader, _, spare := c.thrifty()
		spare.log.held.Store(true)
		c.grantMany(6 * maxAppendEntries)
		spare.log.held.Store(false)
		time.Sleep(simPoll + 2*thriftPause)
		if got, want := spare.process.Load().raft.LastIndex(), leader.process.Load().raft.LastIndex(); got != want {
			t.Errorf("the follower's log ends at %d, the leader's at %d", got, want)
		}
	})
}

// TestSimElectionWithALaggingFollower: a leader is elected as soon as both followers miss the old one, whichever does so first.
func TestSimElectionWithALaggingFollower(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 4, func(t *testing.T, c *simCluster) {
		for range 12 {
			leader, _, _ := c.thrifty()
			c.grantMany(5)
			c.crash(leader)
			followers := c.others(leader)
			c.eventually(simElectionPatience, "end of the old leader", func() bool {
				return !slices.ContainsFunc(followers, func(s *simNode) bool {
					_, id := s.process.Load().raft.LeaderWithID()
					return id == leader.id
				})
			})
			missed := time.Now()
			c.waitLeader(followers...)
			if took := time.Since(missed); took > 6*preVotePoll {
				t.Errorf("the election took %v", took)
			}
			c.restart(leader)
			c.checkAgreement()
		}
	})
}
