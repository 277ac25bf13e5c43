package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/testcluster"
)

// withMemory runs f with three nodes that measure their memory. use sets the percent that each uses, the first leader first,
// and gives them time to act. With 0 a node reports nothing, like an older release.
func withMemory(t *testing.T, f func(t *testing.T, c *simCluster, use func(percent ...int64))) {
	inSimulation(t, 3, 1, func(t *testing.T, c *simCluster) {
		for _, s := range c.nodes {
			s.memory.Store(&Memory{})
			c.crash(s)
			c.restart(s)
		}
		leader := c.waitLeader()
		nodes := append([]*simNode{leader}, c.others(leader)...)
		f(t, c, func(percent ...int64) {
			for i, p := range percent {
				nodes[i].memory.Store(&Memory{Used: p, Budget: 100 * min(p, 1)})
			}
			time.Sleep(3 * transferAfter)
		})
	})
}

func TestSimMemoryOfAMajority(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	withMemory(t, func(t *testing.T, c *simCluster, use func(...int64)) {
		leader := c.waitLeader()
		want := func(what string, cmd fsm.Command, want error) {
			t.Helper()
			if err := c.propose(leader, time.Second, cmd, 0).err; !errors.Is(err, want) {
				t.Errorf("%s: %v, want %v", what, err, want)
			}
		}
		for i, step := range []struct {
			percent []int64
			err     error
		}{
			{[]int64{79, 79, 79}, nil},
			{[]int64{80, 79, 79}, ErrMemoryFull}, // and the others are too full to take over
			{[]int64{75, 10, 79}, ErrMemoryFull},
			{[]int64{74, 10, 80}, nil},
			{[]int64{10, 80, 80}, ErrMemoryFull},
			{[]int64{10, 0, 99}, nil},
		} {
			use(step.percent...)
			want(fmt.Sprint(step.percent), simClaim(fmt.Sprint(i), "a", 0), step.err)
		}
		held := simClaim("held", "a", 0)
		held.TTLMs = time.Hour.Milliseconds()
		want("a claim", held, nil)
		use(88, 88, 88)
		want("a result that would end the node", simComplete("held", held.Token), ErrMemoryFull)
		use(80, 80, 80)
		want("a re-entry", held, nil)
		want("a result without a lock", simComplete("new", fsm.Token{}), ErrStorageFull)
		want("a result for a lock", simComplete("held", held.Token), nil)
		want("a deletion", fsm.Delete{ID: held.ID}, nil)
		dead := c.others(leader)[0]
		use(10, 10, 80)
		c.crash(dead)
		use()
		want("the follower with room is down", simClaim("last", "a", 0), ErrMemoryFull)
		c.restart(dead)
	})
}

func TestSimFullLeaderHandsOverOnce(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	withMemory(t, func(t *testing.T, c *simCluster, use func(...int64)) {
		old := c.waitLeader()
		term := old.process.Load().raft.CurrentTerm()
		use(80, 69, 0)
		leader := c.waitLeader()
		if o := c.propose(leader, time.Second, simClaim("k", "a", 0), 0); leader == old || o.err != nil {
			t.Errorf("%s leads after %s: %v", leader.id, old.id, o.err)
		}
		use(10, 80, 80)
		time.Sleep(transferEvery)
		if now := c.waitLeader().process.Load().raft.CurrentTerm(); now != term+1 {
			t.Errorf("the term went from %d to %d", term, now)
		}
	})
}

// TestSimFullLeaderAvoidsNodesWithoutABudget: a node without a memory budget refuses nothing, so as leader it would fill
// all nodes until they die.
func TestSimFullLeaderAvoidsNodesWithoutABudget(t *testing.T) {
	t.Parallel()
	withMemory(t, func(t *testing.T, c *simCluster, use func(...int64)) {
		use(80, 0, 0)
		if o := c.propose(c.waitLeader(), time.Second, simClaim("k", "a", 0), 0); !errors.Is(o.err, ErrMemoryFull) {
			t.Errorf("a claim: %v", o)
		}
	})
}

// TestSimNoWaitingWithoutMemory: a waiter would take the lock over and do work whose result cannot be saved.
func TestSimNoWaitingWithoutMemory(t *testing.T) {
	t.Parallel()
	withMemory(t, func(t *testing.T, c *simCluster, use func(...int64)) {
		c.grant("k", "a", 10*time.Second)
		use(88, 88, 88)
		if o := c.propose(c.waitLeader(), time.Minute, simClaim("k", "b", 0), MaxWait); o.result.Outcome != fsm.InProgress {
			t.Errorf("a waiting claim: %v", o)
		}
	})
}

func TestSimRestoreMustFitEveryMember(t *testing.T) {
	t.Parallel()
	withMemory(t, func(t *testing.T, c *simCluster, use func(...int64)) {
		leader := c.waitLeader().process.Load()
		file := backupOf(t, leader)
		use(0, 0, 1) // one follower has 100 bytes
		if _, err := leader.Restore(t.Context(), bytes.NewReader(file), RestoreOptions{}); !errors.Is(err, ErrMemoryFull) {
			t.Fatalf("restore: %v", err)
		}
	})
}
