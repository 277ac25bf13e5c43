package cluster

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// awaitRecordedMembers waits until the state machine lists all nodes. The first leader records them soon after its election.
func (c *simCluster) awaitRecordedMembers() {
	c.t.Helper()
	c.eventually(time.Minute, "knowledge of the members", func() bool {
		return len(c.waitLeader().process.Load().Directory().Members()) == len(c.nodes)
	})
}

func (s *simNode) configuration() raft.Configuration {
	return raft.Configuration{Servers: s.process.Load().servers()}
}

// markRemoved makes only the first step of a removal, and gives all nodes time to log it.
func (c *simCluster) markRemoved(leader *Node, s *simNode) {
	c.t.Helper()
	s.leaving = true
	assert.Must(c.t, leader.commit(c.t.Context(), fsm.RemoveMember{NodeID: string(s.id)}))
	time.Sleep(simPoll)
}

// TestSimStaleVoter has a voter miss a newcomer's joining, or only its promotion. The two are then the only majority.
func TestSimStaleVoter(t *testing.T) {
	t.Parallel()
	limits := map[time.Duration]time.Duration{0: 3 * time.Second, 100 * time.Millisecond: 10 * time.Second}
	for flush, limit := range limits {
		for _, missed := range []string{"joining", "promotion"} {
			t.Run(fmt.Sprintf("%s with flushes of %v", missed, flush), func(t *testing.T) {
				t.Parallel()
				inSimulation(t, 3, 1, func(t *testing.T, c *simCluster) {
					leader := c.waitLeader()
					stale := c.others(leader)[0]
					replaced := c.others(leader)[1]
					newcomer := c.newcomer(3)
					if missed == "promotion" {
						assert.Must(t, leader.process.Load().addMember(t.Context(), joinRequestOf(newcomer)))
						c.eventually(time.Minute, "knowledge of the newcomer", func() bool { return newcomer.isIn(stale.configuration()) })
					}
					c.crash(stale)
					c.add(newcomer)
					c.remove(replaced)
					stored := c.fill("missed", 3)

					c.crash(leader)
					c.setFlushes(flush)
					c.restart(stale)
					c.eventually(limit, "leader", func() bool { return c.leader(c.nodes...) != nil })
					c.checkStored(stored)
					c.setFlushes(0)
				})
			})
		}
	}
}

// TestSimUncommittedRemoval has a leader of four voters log a removal that no other voter can get. The node must keep running and
// voting, because the others need it once that leader is lost.
func TestSimUncommittedRemoval(t *testing.T) {
	t.Parallel()
	for name, operatorWaits := range map[string]time.Duration{"operator waits": time.Minute, "operator gives up": time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inSimulation(t, 4, 1, func(t *testing.T, c *simCluster) {
				c.awaitRecordedMembers()
				leader := c.healthyLeader()
				n := leader.process.Load()
				leaving := c.others(leader)[0]
				voters := c.others(leader, leaving)
				stored := c.fill("before", 3)
				c.markRemoved(n, leaving)

				// The leader keeps its lease, and the leaving node hears only the leader.
				for _, s := range voters {
					c.net.stick(leader.addr, s.addr, n.raft.CurrentTerm())
					c.net.cut(leaving.addr, s.addr)
				}
				ctx, cancel := context.WithTimeout(t.Context(), operatorWaits)
				defer cancel()
				var removing sync.WaitGroup
				removing.Go(func() { _ = n.removeServer(ctx, leaving.id) }) // it cannot succeed
				time.Sleep(2 * changeTimeout)
				assert.MustEqual(t, "the leader has logged the removal", leaving.isIn(leader.configuration()), false)
				assert.Equal(t, "the node has ended", leaving.process.Load().removed.Load(), false)
				assert.Equal(t, "the node is a voter in its own log", leaving.votesIn(leaving.configuration()), true)

				c.net.setDown(leader.addr, true)
				c.net.heal()
				c.crash(leader)
				removing.Wait()
				c.awaitEnd(leaving)
				c.checkStored(stored)
			})
		})
	}
}

// TestSimRemovalArrivesInTheLog checks that a node needs no response to its pings in order to learn of its removal.
func TestSimRemovalArrivesInTheLog(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 1, func(t *testing.T, c *simCluster) {
		c.awaitRecordedMembers()
		leader := c.healthyLeader()
		leaving := c.others(leader)[0]
		c.net.deafen(leaving.addr)
		c.markRemoved(leader.process.Load(), leaving)
		assert.Must(t, leader.process.Load().removeServer(t.Context(), leaving.id))
		c.eventually(2*housekeepEvery, "knowledge of the removal", leaving.process.Load().removed.Load)
		c.awaitEnd(leaving)
	})
}

// TestSimOverruledRemoval has a leader fail with a removal that only its own log contains. The node that it wanted to remove later
// has the longest log, and needs the former leader's vote.
func TestSimOverruledRemoval(t *testing.T) {
	t.Parallel()
	inSimulation(t, 4, 1, func(t *testing.T, c *simCluster) {
		c.awaitRecordedMembers()
		former := c.healthyLeader()
		n := former.process.Load()
		leaving := c.others(former)[0]
		voters := c.others(former, leaving)
		stored := c.fill("before", 3)
		c.markRemoved(n, leaving)
		c.snapshot(former) // so that it knows the mark after a restart, too
		c.isolate(former)
		assert.ErrorIs(t, "the removal", n.removeServer(t.Context(), leaving.id), ErrNotLeader)
		c.crash(former)

		// The next leader fails before it completes the removal. Its last entry reaches only the leaving node.
		next := c.waitLeader()
		if next == leaving {
			next = voters[0]
			c.transferTo(next)
		}
		c.split([]*simNode{next, leaving})
		c.propose(next, 4*simPoll, simClaim("uncommitted", "owner", simLease), 0)
		c.crash(next)

		c.net.heal()
		c.restart(former)
		c.eventually(3*time.Second, "leader", func() bool { return c.leader(c.nodes...) != nil })
		c.awaitEnd(leaving)
		c.checkStored(stored)
	})
}

// TestSimRemovedNodeCannotTakeOver has a request to lead reach a node after its removal. Its log is as long as any other, and its
// connections are still open.
func TestSimRemovedNodeCannotTakeOver(t *testing.T) {
	t.Parallel()
	for name, leaderIsLost := range map[string]bool{"from a leader": false, "without a leader": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inSimulation(t, 4, 1, func(t *testing.T, c *simCluster) {
				c.awaitRecordedMembers()
				removed := c.others(c.waitLeader())[0]
				c.transferTo(removed) // it now has open connections to all others
				c.transferTo(c.others(removed)[0])
				leader := c.healthyLeader()
				n := leader.process.Load()
				term := n.raft.CurrentTerm()
				c.markRemoved(n, removed)
				assert.Must(t, n.removeServer(t.Context(), removed.id))
				time.Sleep(4 * simPoll) // for the entry to reach the removed node

				voters := c.others(removed, leader)
				if leaderIsLost { // and only the removed node could be elected
					c.net.setDown(leader.addr, true)
					c.net.cut(voters[0].addr, voters[1].addr)
					c.net.cut(voters[1].addr, voters[0].addr)
				}
				late := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
				_, err := c.net.end(removed.addr).take(late, nil)
				assert.Must(t, err)

				leads := waitUntil(removedGrace, func() bool { return removed.process.Load().raft.State() == raft.Leader })
				assert.Equal(t, "the removed node leads", leads, false)
				if !leaderIsLost {
					assert.Equal(t, "the leader's term", n.raft.CurrentTerm(), term)
				}
				c.net.setDown(leader.addr, false)
				c.crash(removed)
				c.setNodes(c.others(removed))
			})
		})
	}
}

// TestSimOverlappingJoinsOfOneID has two machines ask to join with the same id. Only the first may be told that it has joined.
func TestSimOverlappingJoinsOfOneID(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 1, func(t *testing.T, c *simCluster) {
		leader := c.waitLeader().process.Load()
		first := joinRequestOf(c.newcomer(3))
		second := first
		second.DiskID = "another-disk"
		second.RaftAddr = "10.0.0.99:4100"
		assert.Must(t, leader.checkJoin(first), leader.checkJoin(second))
		assert.Must(t, leader.addMember(t.Context(), first))
		wantRefused(t, leader.addMember(t.Context(), second), ReasonDifferentDisk)
	})
}

// TestSimInterruptedNonVoterStaysOne has a node ask to join after an operator's request has only been recorded.
func TestSimInterruptedNonVoterStaysOne(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 1, func(t *testing.T, c *simCluster) {
		leader := c.waitLeader().process.Load()
		own := joinRequestOf(c.newcomer(3))
		assert.Must(t, leader.commit(t.Context(), fsm.AddMember{NodeID: string(own.NodeID), DiskID: own.DiskID, NonVoter: true}))
		assert.Must(t, leader.addMember(t.Context(), own))
		time.Sleep(2 * leader.cfg.PromoteAfter)
		assert.Equal(t, "Voter", leader.memberStatus(own.NodeID).Voter, false)
	})
}
