package cluster

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// copyOf is a copy of a node's disk, which is down.
func copyOf(from *simDisk) (*simDisk, error) {
	to := newSimDisk()
	first, _ := from.FirstIndex() // fails never
	last, _ := from.LastIndex()
	for index := max(first, 1); index <= last; index++ {
		var l raft.Log
		if from.GetLog(index, &l) != nil {
			continue // the gap of a restore
		}
		if err := to.StoreLog(&l); err != nil {
			return nil, err
		}
	}
	for _, key := range []string{"CurrentTerm", "LastVoteTerm"} {
		if v, err := from.GetUint64([]byte(key)); err == nil {
			_ = to.SetUint64([]byte(key), v) // fails never
		}
	}
	if v, err := from.Get([]byte("LastVoteCand")); err == nil {
		_ = to.Set([]byte("LastVoteCand"), v)
	}
	return to, nil
}

// recovered is what a node that is down becomes when it is recovered alone: another node on a copy of its disk.
func (c *simCluster) recovered(s *simNode) *simNode {
	c.t.Helper()
	log, err := copyOf(s.log)
	if err != nil {
		c.t.Fatal(err)
	}
	dir := c.t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(s.dir)); err != nil {
		c.t.Fatal(err)
	}
	voters := []RecoveryPeer{{string(s.id), string(s.addr)}}
	astray := &simNode{
		id: s.id, addr: s.addr, log: log, dir: dir, wall: s.wall, journal: newSimJournal(),
		binding: &clusterBinding{kept: s.binding.kept}, recovered: true,
	}
	r := newRecovery(c.config(s), newHandshake(c.config(s), s.id, "", astray.binding), log, c.openSnapshots(astray))
	r.plan = recoveryPlan{
		NodeID: string(s.id), ClusterID: simClusterID, NewClusterID: recoveredID(simClusterID, voters), Voters: voters,
		AbandonLiving: true, Epoch: s.epoch + 1,
	}
	for _, other := range c.others(s) {
		r.plan.LeftOut = append(r.plan.LeftOut, RecoveryPeer{string(other.id), string(other.addr)})
	}
	if err := errors.Join(r.leave(), r.rewrite()); err != nil {
		c.t.Fatalf("recover %s: %v", s.id, err)
	}
	return astray
}

// recoverByMistake has an operator recover a node that is cut off, or merely down, although the others live on. It goes on
// as a cluster of its own and meets them again. In the end it is put back as it was, and the one that leads the others is
// gone for a while: should the recovered node have counted for their majority, what they acknowledged with it is lost.
func (f *simFaults) recoverByMistake() {
	s := f.someone()
	f.crash(s)
	astray := f.recovered(s)
	if f.random.IntN(2) == 0 {
		f.isolate(astray)
	}
	f.restart(astray)
	f.sleep(simFaultDuration)
	f.net.heal()
	f.sleep(simFaultDuration)
	away := f.others(s)[f.random.IntN(len(f.nodes)/2)]
	f.crash(away)
	f.sleep(simFaultDuration)
	leader := f.leader(f.others(s, away)...)
	if leader != nil {
		f.crash(leader)
	}
	f.crash(astray)
	f.restart(s)
	f.restart(away)
	f.sleep(simFaultDuration)
	if leader != nil {
		f.restart(leader)
	}
}

// TestSimRecoverByMistake: whoever recovers a node although a majority lives makes a second cluster, and harms the first in
// nothing: all that it acknowledges stays, none of its members ends, and the recovered one serves alone.
func TestSimRecoverByMistake(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 11, func(t *testing.T, c *simCluster) {
		stored := c.fill("before", 20)
		s := c.others(c.waitLeader())[0]
		c.crash(s)
		stored = append(stored, c.fill("without it", 20)...)
		astray := c.recovered(s)
		c.isolate(astray)
		c.restart(astray)
		c.waitLeader(astray)
		c.net.heal()
		for range 3 {
			old := c.waitLeader()
			c.crash(old)
			c.restart(old)
			stored = append(stored, c.fill("beside it "+string(old.id)+time.Now().String(), 5)...)
		}
		alone := astray.process.Load()
		assert.Equal(t, "recovered node leads", alone.IsLeader(), true)
		assert.NotEqual(t, "recovered node's cluster", alone.Directory().ClusterID, simClusterID)
		assert.Equal(t, "recovered node's voters", len(alone.clusterView.voters()), 1)
		if o := c.propose(astray, time.Second, simClaim("alone", "owner", time.Minute), 0); o.result.Outcome != fsm.Granted || o.result.Fence>>40 != 2 {
			t.Errorf("alone, it answers %v", o)
		}
		c.crash(astray)
		c.restart(s)
		c.checkStored(stored)
	})
}
