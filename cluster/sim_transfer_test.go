package cluster

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/testcluster"
)

// untilWrite returns how long no node acknowledges a write, up to a minute.
func (c *simCluster) untilWrite() time.Duration {
	began := time.Now()
	waitUntil(time.Minute, func() bool {
		s := c.leader(c.nodes...)
		return s != nil && c.propose(s, time.Second, simClaim(fmt.Sprint(simUnique.Add(1)), "owner", time.Minute), 0).err == nil
	})
	return time.Since(began)
}

// writesLost returns how long writes stood still in all while f ran, and for a second after it.
func (c *simCluster) writesLost(f func()) (lost time.Duration) {
	const usual = 30 * time.Millisecond
	ctx, stop := context.WithCancel(c.t.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(simPoll) {
			lost += max(0, c.untilWrite()-usual)
		}
	})
	f()
	time.Sleep(time.Second)
	stop()
	writer.Wait()
	return lost
}

// healthyLeader returns the leader once it finds all nodes healthy.
func (c *simCluster) healthyLeader() *simNode {
	leader := c.waitLeader()
	c.eventually(time.Minute, "healthy voters", func() bool { return leader.process.Load().Status().HealthyVoters == len(c.nodes) })
	return leader
}

// TestSimTransferCostsOneTimeout: no caller stops writes for longer, whatever is wrong with a follower.
func TestSimTransferCostsOneTimeout(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	faults := map[string]func(c *simCluster, leader, bad *simNode){
		"cut off":   func(c *simCluster, _, bad *simNode) { c.isolate(bad) },
		"hung disk": func(_ *simCluster, _, bad *simNode) { bad.log.flush.Store(int64(3 * time.Second)) },
		"slow disk": func(_ *simCluster, _, bad *simNode) { bad.log.flush.Store(int64(2 * baseElectionTimeout)) },
		"no entries": func(c *simCluster, leader, bad *simNode) {
			c.net.stick(leader.addr, bad.addr, leader.process.Load().raft.CurrentTerm())
		},
	}
	callers := map[string]func(ctx context.Context, n *Node, bad string){
		"named":   func(ctx context.Context, n *Node, bad string) { _, _ = n.TransferLeadership(ctx, bad) },
		"any":     func(ctx context.Context, n *Node, _ string) { _, _ = n.TransferLeadership(ctx, "") },
		"drain":   func(_ context.Context, n *Node, _ string) { n.Drain() },
		"removal": func(ctx context.Context, n *Node, _ string) { _, _ = n.RemoveNode(ctx, n.ID(), RemoveOptions{}) },
	}
	for fault, begin := range faults {
		for caller, call := range callers {
			t.Run(fault+"/"+caller, func(t *testing.T) {
				inSimulation(t, 3, 1, func(t *testing.T, c *simCluster) {
					leader := c.healthyLeader()
					time.Sleep(time.Second)
					bad, want := c.others(leader)[0], c.others(leader)[1]
					if caller == "named" {
						want = leader
					}
					begin(c, leader, bad)
					if lost := c.writesLost(func() { call(t.Context(), leader.process.Load(), string(bad.id)) }); lost > baseElectionTimeout {
						t.Errorf("no write for %v", lost)
					}
					if c.leader(c.nodes...) != want {
						t.Errorf("%s does not lead", want.id)
					}
					bad.log.flush.Store(0)
					c.net.heal()
					c.stop(leader)
				})
			})
		}
	}
}

// TestSimTransferResumesWrites loses the successor at the last moment, when writes wait already.
func TestSimTransferResumesWrites(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newSimCluster(t, 3, 2)
		var next *simNode
		sent := c.net.sent
		c.net.sent = func(command any) {
			if _, ok := command.(*raft.TimeoutNowRequest); ok {
				c.isolate(next)
			}
			sent(command)
		}
		c.form()
		leader := c.healthyLeader()
		next = c.others(leader)[0]
		lost := c.writesLost(func() {
			_, err := leader.process.Load().TransferLeadership(t.Context(), string(next.id))
			wantRefused(t, err, ReasonNotCaughtUp, "did not start an election")
		})
		if lost > baseElectionTimeout {
			t.Errorf("no write for %v", lost)
		}
	})
}

// TestSimTransferLeavesNothingBehind: a node whose term ended during a transfer serves when it leads again.
func TestSimTransferLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 3, func(t *testing.T, c *simCluster) {
		leader := c.healthyLeader()
		n, next := leader.process.Load(), c.others(leader)[0]
		c.net.stick(leader.addr, next.addr, n.raft.CurrentTerm())
		c.untilWrite()
		time.AfterFunc(5*baseElectionTimeout, func() { c.isolate(leader) })
		_, _ = n.TransferLeadership(t.Context(), string(next.id))
		c.waitLeader(c.others(leader)...)
		c.net.heal()
		time.Sleep(peerFresh)
		if _, err := c.healthyLeader().process.Load().TransferLeadership(t.Context(), n.ID()); err != nil {
			t.Fatal(err)
		}
		if took := c.untilWrite(); took > baseElectionTimeout || !n.IsLeader() {
			t.Errorf("no write for %v; it leads: %v", took, n.IsLeader())
		}
	})
}

// TestSimReturnedNodeTakesOver: a follower that was away for long gets entries as soon as it is back.
func TestSimReturnedNodeTakesOver(t *testing.T) {
	t.Parallel()
	for _, away := range []time.Duration{30 * time.Second, 33 * time.Second, 36 * time.Second} {
		t.Run(away.String(), func(t *testing.T) {
			inSimulation(t, 3, 1, func(t *testing.T, c *simCluster) {
				leader := c.waitLeader()
				back, other := c.others(leader)[0], c.others(leader)[1]
				c.crash(back)
				time.Sleep(away)
				c.restart(back)
				c.healthyLeader()
				c.crash(other)
				if took := c.untilWrite(); took > baseElectionTimeout {
					t.Errorf("no write for %v", took)
				}
			})
		})
	}
}

// TestSimLeaderThatCannotStart elects a node whose heartbeats arrive, but none of its entries.
func TestSimLeaderThatCannotStart(t *testing.T) {
	t.Parallel()
	elect := func(c *simCluster) *simNode {
		leader := c.healthyLeader()
		n, next := leader.process.Load(), c.others(leader)[0]
		for _, s := range c.others(next) {
			c.net.stick(next.addr, s.addr, n.raft.CurrentTerm()+1)
		}
		if _, err := n.TransferLeadership(c.t.Context(), string(next.id)); err != nil {
			c.t.Fatal(err)
		}
		return next
	}
	t.Run("gives way", func(t *testing.T) {
		inSimulation(t, 3, 4, func(t *testing.T, c *simCluster) {
			elect(c)
			if took := c.untilWrite(); took > 2*startTermTimeout {
				t.Errorf("no write for %v", took)
			}
		})
	})
	t.Run("exits if it finds nobody", func(t *testing.T) {
		inSimulation(t, 3, 4, func(t *testing.T, c *simCluster) {
			stuck := elect(c)
			c.net.deafen(stuck.addr)
			select {
			case <-stuck.process.Load().Fatal():
			case <-time.After(stallAfter + startTermTimeout):
				t.Error("it still runs")
			}
		})
	})
}

// TestSimHaltedNodeWritesNothing: a node that cannot apply its log would take its state for that of a new cluster.
func TestSimHaltedNodeWritesNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newSimCluster(t, 1, 1)
		c.form()
		s := c.nodes[0]
		newer := fsm.Encode(fsm.RaiseFeatureLevel{Level: fsm.FeatureLevel + 1, Version: "9.1.0"})
		unreadable := s.process.Load().raft.Apply(fsm.EncodeEntry(s.process.Load().clock.nowMs(), fsm.BatchID{}, newer), 0)
		if err := unreadable.Error(); err != nil {
			t.Fatal(err)
		}
		for start := range 2 {
			if start > 0 {
				c.restart(s)
			}
			<-s.process.Load().Fatal()
			time.Sleep(time.Second)
			if o := c.propose(s, time.Second, simClaim("key", "owner", time.Minute), 0); !o.unapplied() {
				t.Errorf("a claim: %v", o)
			}
			c.stop(s)
		}
		var entry raft.Log
		for index := unreadable.Index() + 1; s.log.GetLog(index, &entry) == nil; index++ {
			if entry.Type == raft.LogCommand {
				t.Errorf("it wrote entry %d", index)
			}
		}
	})
}

// TestSimTransferReportsALateElection: the successor catches up late, and its election is slow, too.
func TestSimTransferReportsALateElection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newSimCluster(t, 3, 5)
		sent := c.net.sent
		c.net.sent = func(command any) {
			if _, ok := command.(*raft.TimeoutNowRequest); ok {
				time.Sleep(2 * time.Second)
			}
			sent(command)
		}
		c.form()
		leader := c.healthyLeader()
		time.Sleep(peerFresh)
		next := c.others(leader)[0]
		next.log.held.Store(true)
		time.AfterFunc(transferPatience*7/10, func() { next.log.held.Store(false) })
		if _, err := leader.process.Load().TransferLeadership(t.Context(), string(next.id)); err != nil {
			t.Error(err)
		}
		c.waitLeader(next)
	})
}
