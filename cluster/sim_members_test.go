package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/fsm"
)

// newcomer is a node with an empty disk that runs and is bound to the cluster, but no member of it yet.
func (c *simCluster) newcomer(i int) *simNode {
	c.t.Helper()
	s := c.newNode(i)
	c.start(s)
	c.setNodes(append(c.nodes, s))
	return s
}

func joinRequestOf(s *simNode) JoinRequest {
	return JoinRequest{
		ClusterID: simClusterID, NodeID: s.id, DiskID: s.process.Load().handshake.diskID, RaftAddr: string(s.addr),
		Feature: fsm.FeatureLevel,
	}
}

// add makes the leader add a node, and waits until it votes.
func (c *simCluster) add(s *simNode) {
	c.t.Helper()
	request := joinRequestOf(s)
	c.eventually(time.Minute, "membership of "+string(s.id), func() bool {
		leader := c.leader(c.nodes...)
		if leader == nil {
			return false
		}
		ctx, cancel := context.WithTimeout(c.t.Context(), changeTimeout)
		defer cancel()
		n := leader.process.Load() // the simulation has no join service
		return n.checkJoin(request) == nil && n.addMember(ctx, request) == nil
	})
	c.eventually(time.Minute, "vote of "+string(s.id), func() bool {
		leader := c.leader(c.nodes...)
		return leader != nil && leader.process.Load().memberStatus(s.id).Voter
	})
}

// remove has whoever leads remove a member, which may be the leader itself, and waits until it knows.
func (c *simCluster) remove(s *simNode) {
	c.t.Helper()
	c.eventually(time.Minute, "removal of "+string(s.id), func() bool {
		leader := c.leader(c.nodes...)
		if leader == nil {
			return false
		}
		ctx, cancel := context.WithTimeout(c.t.Context(), changeTimeout)
		defer cancel()
		_, err := leader.process.Load().RemoveNode(ctx, string(s.id), RemoveOptions{})
		r, refused := refusalOf(err)
		return err == nil || refused && r.Reason == ReasonRemovedNode
	})
	c.awaitEnd(s)
}

// awaitEnd waits until a node ends because it was removed, and forgets it.
func (c *simCluster) awaitEnd(s *simNode) {
	c.t.Helper()
	c.eventually(time.Minute, "end of "+string(s.id), func() bool { return len(s.process.Load().Fatal()) > 0 })
	if err := <-s.process.Load().Fatal(); !errors.Is(err, ErrRemoved) {
		c.t.Errorf("%s ended with %v", s.id, err)
	}
	c.crash(s)
	c.setNodes(c.others(s))
}

// TestSimReplaceEveryMember replaces all members one after the other, with somebody out of reach most of the time:
// nothing stored is lost, and no two clusters come of one.
func TestSimReplaceEveryMember(t *testing.T) {
	t.Parallel()
	for seed := range uint64(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			inSimulation(t, 3, seed, func(t *testing.T, c *simCluster) {
				var stored []*simOp
				c.awaitRecordedMembers()
				for i, old := range slices.Clone(c.nodes) {
					stored = append(stored, c.fill(fmt.Sprintf("before-%d", i), 5)...)
					late := c.newcomer(3 + i)
					if c.random.IntN(2) == 0 {
						c.isolate(old) // perhaps the leader
						c.waitLeader(c.others(old, late)...)
					}
					c.add(late)
					c.net.heal()
					stored = append(stored, c.fill(fmt.Sprintf("between-%d", i), 5)...)
					c.remove(old)
				}
				c.checkStored(stored)
				if got := c.waitLeader().process.Load().Status(); got.Voters != 3 || len(got.Nodes) != 3 {
					t.Errorf("%+v", got)
				}
			})
		})
	}
}

// TestSimDeadMembersDoNotCount: members that are gone for good are removed, so that they are not needed for a majority.
func TestSimDeadMembersDoNotCount(t *testing.T) {
	t.Parallel()
	inSimulation(t, 5, 1, func(t *testing.T, c *simCluster) {
		c.awaitRecordedMembers()
		leader := c.waitLeader()
		dead := c.others(leader)[:2]
		for _, s := range dead {
			c.crash(s)
		}
		tolerance := func() int { return leader.process.Load().Status().FailureTolerance }
		c.eventually(time.Minute, "tolerance of nothing more", func() bool { return tolerance() == 0 })
		for _, s := range dead {
			if _, err := leader.process.Load().RemoveNode(t.Context(), string(s.id), RemoveOptions{}); err != nil {
				t.Fatal(err)
			}
			c.nodes = slices.DeleteFunc(c.nodes, func(other *simNode) bool { return other == s })
		}
		if got := tolerance(); got != 1 {
			t.Errorf("three of three are healthy, and %d may fail", got)
		}
		third := c.others(leader)[0]
		c.crash(third)
		c.grant("lock", "holder", simLease)
	})
}

// simProgress is how soon after the last fault a write must succeed. A lost snapshot alone costs simSnapshotTimeout.
const simProgress = simSnapshotTimeout + 3*time.Second

// checkProgress requires a write to succeed soon. No fault may be in effect.
func (f *simFaults) checkProgress() {
	f.t.Helper()
	f.eventually(simProgress, "write after the last fault", func() bool {
		s := f.leader(f.nodes...)
		return s != nil && f.propose(s, time.Second, simClaim(fmt.Sprint("progress ", simUnique.Add(1)), "owner", time.Second), 0).err == nil
	})
}

// interrupt has the leader do an operator's work, and mostly breaks something in the middle of it.
func (f *simFaults) interrupt(leader *simNode, work func(context.Context, *Node)) {
	ctx, cancel := context.WithTimeout(context.Background(), changeTimeout)
	defer cancel()
	n := leader.process.Load()
	var working sync.WaitGroup
	working.Go(func() { work(ctx, n) })
	time.Sleep(time.Duration(f.random.Int64N(int64(time.Millisecond) << f.random.IntN(7)))) // its steps take about a millisecond
	faults := []func(){
		func() {}, cancel, f.splitAtRandom, f.oneWay, f.lateVotes, f.crashOne, f.coldStart, f.transfer,
		func() { f.cutOff(leader) }, func() { f.crashFor(leader) },
	}
	faults[f.random.IntN(len(faults))]()
	working.Wait()
}

func (f *simFaults) interruptedTransfer() {
	to := []string{"", string(f.any().id)}[f.random.IntN(2)]
	f.interrupt(f.waitLeader(), func(ctx context.Context, n *Node) {
		_, _ = n.TransferLeadership(ctx, to) // may well fail
	})
}

// takeBackup replaces the backup that is restored, if the node can make one.
func (f *simFaults) takeBackup() {
	began := time.Now()
	if b, err := f.backup(f.someone().process.Load()); err == nil {
		f.latest = b
		f.history.backups = append(f.history.backups, simOp{operator: simSaves, call: began, ret: time.Now()})
	}
}

// interruptedRestore restores a backup up to three times in a row. In half of them, only a minority gets the state at first.
func (f *simFaults) interruptedRestore() {
	if f.latest.content == nil || f.random.IntN(2) == 0 {
		f.takeBackup()
		f.sleep(time.Second)
	}
	for i := f.random.IntN(3); i >= 0 && f.latest.content != nil; i-- {
		leader := f.waitLeader()
		if f.random.IntN(2) == 0 {
			minority := append(f.others(leader)[:f.random.IntN(len(f.nodes)/2)], leader)
			leader.atRestoredSnapshot(func() { f.split(minority) })
		}
		f.interrupt(leader, func(ctx context.Context, n *Node) {
			began := time.Now()
			_, err := f.latest.restore(ctx, n)
			f.history.restores = append(f.history.restores, simOp{call: began, ret: time.Now(), err: err})
		})
		leader.onSnapshot.Store(nil)
		if f.random.IntN(2) == 0 { // as raft may do by itself
			f.sleep(time.Second)
			_ = leader.process.Load().raft.Snapshot().Error() // there may be nothing new
		}
		if f.random.IntN(3) == 0 { // it then knows only what is on its disk
			f.crashFor(leader)
		}
		f.sleep(time.Second)
		f.net.heal()
	}
}

// interruptedReplacement adds a node and removes one. The operator repeats what was interrupted.
func (f *simFaults) interruptedReplacement() {
	added := f.newcomer(len(f.everyDisk()))
	request := joinRequestOf(added)
	f.interrupt(f.waitLeader(), func(ctx context.Context, n *Node) {
		if n.checkJoin(request) == nil {
			_ = n.addMember(ctx, request) // may well fail
		}
	})
	f.checkProgress()
	f.add(added)
	old := f.someone()
	old.leaving = true
	f.interrupt(f.waitLeader(), func(ctx context.Context, n *Node) {
		_, _ = n.RemoveNode(ctx, string(old.id), RemoveOptions{}) // may well fail
	})
	f.checkProgress()
	f.remove(old)
	f.eventually(time.Minute, "configuration without "+string(old.id), func() bool {
		return !slices.ContainsFunc(f.nodes, func(s *simNode) bool {
			_, member := s.process.Load().clusterView.serverOf(old.id)
			return member
		})
	})
}
