package cluster

import (
	"fmt"
	"testing"
	"time"
)

// TestSimSlowDisks writes while the followers flush for longer than a leader's lease: they must answer its heartbeats
// meanwhile, or it steps down after every entry.
func TestSimSlowDisks(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 12, func(t *testing.T, c *simCluster) {
		leader := c.waitLeader()
		term := leader.process.Load().raft.CurrentTerm()
		for _, s := range c.others(leader) {
			s.log.flush.Store(int64(baseLeaderLease + 100*time.Millisecond))
		}
		for i := range 50 {
			if o := c.propose(leader, 10*time.Second, simClaim(fmt.Sprint("key ", i), "owner", time.Minute), 0); o.err != nil {
				t.Fatalf("entry %d: %v", i, o)
			}
		}
		if now := leader.process.Load().raft.CurrentTerm(); now != term {
			t.Errorf("%d terms have begun", now-term)
		}
		for _, s := range c.nodes {
			s.log.flush.Store(0)
		}
	})
}

// TestSimLateVotes holds many elections whose messages overtake each other. With raft's own path for heartbeats, about
// one in a thousand rounds ends with two leaders in a term.
func TestSimLateVotes(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 11, func(t *testing.T, c *simCluster) {
		faults := &simFaults{simCluster: c}
		for range 100 {
			faults.lateVotes()
			c.waitLeader()
		}
	})
}

// TestSimStrainedLeader has followers answer later than a leader's lease lasts. A leader that gets too little CPU time
// must not take that for their silence, and steps down all the same when they are gone.
func TestSimStrainedLeader(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 14, func(t *testing.T, c *simCluster) {
		leader := c.waitLeader()
		n := leader.process.Load()
		term := n.raft.CurrentTerm()
		n.starvation.note(time.Now())
		time.Sleep(baseHeartbeatTimeout) // until no heartbeat is in flight that raft waits for
		for _, s := range c.others(leader) {
			c.net.delay(s.addr, leader.addr, baseLeaderLease+100*time.Millisecond)
		}
		time.Sleep(starvationHold / 2)
		if now := n.raft.CurrentTerm(); now != term || !n.IsLeader() {
			t.Errorf("%d terms have begun while the followers answered late", now-term)
		}
		c.isolate(leader)
		c.eventually(2*starvedPatience*baseHeartbeatTimeout, "end of the leadership", func() bool { return !n.IsLeader() })
	})
}

// TestSimStrainedFollower wants longer timeouts on a node that gets too little CPU time, until it gets enough.
func TestSimStrainedFollower(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 15, func(t *testing.T, c *simCluster) {
		n := c.others(c.waitLeader())[0].process.Load()
		timeouts := func() [2]time.Duration {
			c := n.raft.ReloadableConfig()
			return [2]time.Duration{c.HeartbeatTimeout, c.ElectionTimeout}
		}
		usual := timeouts()
		n.starvation.note(time.Now())
		time.Sleep(2 * starvationProbeEvery)
		if got := timeouts(); got != [2]time.Duration{starvedBackoff * usual[0], starvedBackoff * usual[1]} {
			t.Errorf("timeouts %v, usually %v", got, usual)
		}
		time.Sleep(starvationHold)
		if got := timeouts(); got != usual {
			t.Errorf("timeouts %v after a calm time, usually %v", got, usual)
		}
	})
}

// TestSimTransferOutlastsASlowWrite transfers leadership to a follower whose disk takes longer for one write than raft waits.
func TestSimTransferOutlastsASlowWrite(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 12, func(t *testing.T, c *simCluster) {
		leader := c.waitLeader()
		next := c.others(leader)[0]
		c.eventually(time.Minute, "a healthy follower", func() bool { return leader.process.Load().memberStatus(next.id).Healthy })
		next.log.flush.Store(int64(5 * baseElectionTimeout))
		if o := c.propose(leader, time.Second, simClaim("key", "owner", time.Minute), 0); o.err != nil {
			t.Fatal(o)
		}
		time.Sleep(baseElectionTimeout / 10) // the follower begins to write
		next.log.flush.Store(0)
		if _, err := leader.process.Load().TransferLeadership(t.Context(), string(next.id)); err != nil {
			t.Fatal(err)
		}
		c.waitLeader(next)
	})
}

// TestSimTransferDoesNotMistakeALostMajority: a leader that steps down because it is cut off has transferred nothing.
func TestSimTransferDoesNotMistakeALostMajority(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 12, func(t *testing.T, c *simCluster) {
		leader := c.waitLeader()
		next := c.others(leader)[0]
		c.eventually(time.Minute, "a healthy follower", func() bool { return leader.process.Load().memberStatus(next.id).Healthy })
		c.isolate(next)
		defer time.AfterFunc(2*baseElectionTimeout, func() { c.isolate(leader) }).Stop()
		if id, err := leader.process.Load().TransferLeadership(t.Context(), string(next.id)); err == nil {
			t.Errorf("%s is said to lead, but reaches no node", id)
		}
	})
}

// TestSimSilentNodeIsNotHealthy: a silent member is not shown as healthy, and does not delay the news from the others.
func TestSimSilentNodeIsNotHealthy(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 15, func(t *testing.T, c *simCluster) {
		leader := c.waitLeader()
		n := leader.process.Load()
		c.eventually(time.Minute, "three healthy voters", func() bool { return n.Status().HealthyVoters == 3 })
		c.isolate(c.others(leader)[0])
		time.Sleep(time.Second)
		for range 100 {
			time.Sleep(30 * time.Millisecond)
			if s := n.Status(); s.HealthyVoters != 2 {
				t.Fatalf("%+v", s.Nodes)
			}
		}
		c.net.heal()
	})
}
