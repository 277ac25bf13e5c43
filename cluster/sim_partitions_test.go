package cluster

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/cluster/internal/propose"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// TestSimMinorityLeader cuts a leader off: it acknowledges no write, answers no read, and what it was asked meanwhile
// is settled by the log once the cut heals.
func TestSimMinorityLeader(t *testing.T) {
	t.Parallel()
	for _, size := range []int{3, 5} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			inSimulation(t, size, 1, func(t *testing.T, c *simCluster) {
				old := c.waitLeader()
				c.store("stored", time.Hour)
				c.isolate(old)
				alone := &simPending{c: c}
				for i := range 5 {
					alone.propose(old, 20*time.Second, simClaim(fmt.Sprint("key ", i), "old leader", time.Minute), 0)
					if o := c.read(old, time.Second, simRecordID("stored")); o.err == nil {
						t.Errorf("a leader without a majority answered: %v", o)
					}
				}
				leader := c.waitLeader(c.others(old)...)
				for i := range 5 {
					key := fmt.Sprint("key ", i)
					o := c.propose(leader, time.Second, simClaim(key, "new leader", time.Minute), 0)
					if o.result.Outcome != fsm.Granted {
						t.Errorf("not granted by the majority: %v", o)
					}
				}
				c.net.heal()
				for _, o := range alone.answers() {
					if o.err == nil {
						t.Errorf("a leader without a majority acknowledged: %v", o)
					}
				}
				alone.history.check(t, c.journal)
			})
		})
	}
}

// TestSimRefusedAfterAllTells has a deposed leader learn from the log that an entry of its was replaced: its callers
// are told for certain that nothing was applied.
func TestSimRefusedAfterAllTells(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 2, func(t *testing.T, c *simCluster) {
		old := c.waitLeader()
		c.isolate(old)
		calls := &simPending{c: c}
		calls.propose(old, time.Minute, simClaim("lock", "old leader", time.Minute), 0)
		leader := c.waitLeader(c.others(old)...)
		for i := range 3 {
			c.propose(leader, time.Second, simClaim(fmt.Sprint("key ", i), "new leader", time.Minute), 0)
		}
		c.net.heal()
		if o := calls.answers()[0]; o.err != ErrNotLeader {
			t.Errorf("an entry that was replaced: %v", o)
		}
	})
}

// TestSimAcknowledgedByADeposedLeader loses only the answers to a leader: its entry is committed by the next leader,
// and its caller gets the result all the same.
func TestSimAcknowledgedByADeposedLeader(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 3, func(t *testing.T, c *simCluster) {
		old := c.waitLeader()
		for _, peer := range c.others(old) {
			c.net.cut(peer.addr, old.addr)
		}
		calls := &simPending{c: c}
		calls.propose(old, time.Minute, simClaim("lock", "owner", time.Minute), 0)
		for _, peer := range c.others(old) { // so that it is deposed
			c.net.cut(old.addr, peer.addr)
		}
		c.waitLeader(c.others(old)...)
		c.net.heal()
		if o := calls.answers()[0]; o.err != nil || o.result.Outcome != fsm.Granted {
			t.Errorf("an entry that the next leader committed: %v", o)
		}
		calls.history.check(t, c.journal)
	})
}

// TestSimUnknownBehindASnapshot is the same, but the deposed leader jumps over its entry with a snapshot: it must not
// say that nothing was applied.
func TestSimUnknownBehindASnapshot(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 10, func(t *testing.T, c *simCluster) {
		c.trailing = 8
		c.restartAll(time.Second)
		old := c.waitLeader()
		for _, peer := range c.others(old) {
			c.net.cut(peer.addr, old.addr)
		}
		calls := &simPending{c: c}
		calls.propose(old, time.Minute, simClaim("lock", "owner", time.Minute), 0)
		for _, peer := range c.others(old) {
			c.net.cut(old.addr, peer.addr)
		}
		leader := c.waitLeader(c.others(old)...)
		for i := range 100 {
			c.propose(leader, time.Second, simClaim(fmt.Sprint("key ", i), "new leader", time.Minute), 0)
		}
		c.snapshot(leader)
		c.net.heal()
		o := calls.answers()[0]
		if o.err != ErrOutcomeUnknown || o.ret.Sub(o.call) > propose.SettleTimeout {
			t.Errorf("an entry that a snapshot hides: %v", o)
		}
		if len(c.journal.places()[identify(o.command)]) == 0 {
			t.Error("the next leader did not commit the entry")
		}
	})
}

// TestSimLongPartition cuts nodes off for so long that raft hardly tries to reach them any more. The cluster comes together
// again without anyone's help.
func TestSimLongPartition(t *testing.T) {
	t.Parallel()
	for name, split := range map[string]func(c *simCluster){
		"of the leader":   func(c *simCluster) { c.isolate(c.waitLeader()) },
		"of a follower":   func(c *simCluster) { c.isolate(c.others(c.waitLeader())[0]) },
		"of all from all": func(c *simCluster) { c.isolate(c.nodes[0]); c.isolate(c.nodes[1]) },
	} {
		t.Run(name, func(t *testing.T) {
			inSimulation(t, 3, 4, func(t *testing.T, c *simCluster) {
				split(c)
				if s := c.leader(c.nodes...); s != nil { // a majority may go on
					for i := range 50 {
						c.propose(s, time.Second, simClaim(fmt.Sprint("key ", i), "owner", time.Minute), 0)
					}
				}
				time.Sleep(*simIdleFlag)
				c.net.heal()
				healed := time.Now()
				c.grantAnywhere("after", 15*time.Second)
				c.eventually(15*time.Second, "node that has caught up", func() bool {
					for _, s := range c.nodes {
						if s.process.Load().CatchUp(t.Context()) != nil {
							return false
						}
					}
					return true
				})
				t.Logf("together again after %v", time.Since(healed))
			})
		})
	}
}

// grantAnywhere claims keys at whoever leads until one is granted.
func (c *simCluster) grantAnywhere(key string, patience time.Duration) {
	c.t.Helper()
	attempt := 0
	c.eventually(patience, "grant", func() bool {
		attempt++
		s := c.leader(c.nodes...)
		if s == nil {
			return false
		}
		o := c.propose(s, time.Second, simClaim(fmt.Sprint(key, " ", attempt), "owner", time.Minute), 0)
		return o.err == nil && o.result.Outcome == fsm.Granted
	})
}

// TestSimBrokenLinks breaks links in ways that leave a majority connected: writes go on, or come back within seconds,
// for as long as it lasts.
func TestSimBrokenLinks(t *testing.T) {
	t.Parallel()
	for name, cut := range map[string][]string{ // from and to: the leader L, the followers A and B
		"the leader is not heard":         {"LA", "LB"},
		"the leader does not hear":        {"AL", "BL"},
		"a follower is not heard":         {"AL", "AB"},
		"a follower does not hear":        {"LA", "BA"},
		"no link from leader to follower": {"LA"},
		"no link from follower to leader": {"AL"},
		"no link with a follower":         {"LA", "AL"},
		"no link between followers":       {"AB", "BA"},
	} {
		t.Run(name, func(t *testing.T) {
			inSimulation(t, 3, 5, func(t *testing.T, c *simCluster) {
				leader := c.waitLeader()
				followers := c.others(leader)
				named := map[byte]*simNode{'L': leader, 'A': followers[0], 'B': followers[1]}
				for _, link := range cut {
					c.net.cut(named[link[0]].addr, named[link[1]].addr)
				}
				for i := range 30 {
					c.grantAnywhere(fmt.Sprint("key ", i), 5*time.Second)
					time.Sleep(time.Second)
				}
			})
		})
	}
}

// TestSimFollowerReadsItsWrites asks followers to catch up while a leader serves: what was acknowledged before must
// then be seen, even over slow links.
func TestSimFollowerReadsItsWrites(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 6, func(t *testing.T, c *simCluster) {
		c.net.setMaxDelay(40 * time.Millisecond)
		time.Sleep(pingTimeout) // all have heard from the leader
		for i := range 30 {
			o := c.store(fmt.Sprint("key ", i), time.Hour)
			for _, s := range c.nodes {
				n := s.process.Load()
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				if err := n.CatchUp(ctx); err != nil {
					t.Fatalf("%s does not catch up: %v", s.id, err)
				}
				cancel()
				view, at, age := n.ReadStale(o.id)
				if view.State != fsm.StateCompleted || at.Index < o.receipt.Index {
					t.Fatalf("%s sees %v at %d after %v", s.id, view.State, at.Index, o)
				}
				if assert.Equal(t, string(s.id)+": age of the state is known", age.Known, true) {
					assert.AtLeast(t, string(s.id)+": age of the state", age.Max, 0)
					assert.AtMost(t, string(s.id)+": age of the state", age.Max, 5*time.Second)
				}
			}
		}
	})
}

// TestSimDeclaredStaleness cuts a follower off and reads its state: everything that was acknowledged longer ago than
// it says its state may be old must be there.
func TestSimDeclaredStaleness(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 7, func(t *testing.T, c *simCluster) {
		leader := c.waitLeader()
		follower := c.others(leader)[0]
		var stored []*simOp
		for i := range 200 {
			stored = append(stored, c.store(fmt.Sprint("key ", i), time.Hour))
			switch i % 50 {
			case 10:
				c.net.cut(leader.addr, follower.addr)
			case 20:
				c.net.heal()
				c.net.delay(leader.addr, follower.addr, 100*time.Millisecond)
			}
			for _, o := range stored {
				view, _, age := follower.process.Load().ReadStale(o.id)
				if acknowledged := time.Since(o.ret); age.Known && acknowledged > age.Max && view.State != fsm.StateCompleted {
					t.Fatalf("acknowledged %v ago, and the state, at most %v old, has it %v", acknowledged, age.Max, view.State)
				}
			}
			time.Sleep(time.Duration(c.random.Int64N(int64(100 * time.Millisecond))))
		}
	})
}

// TestSimReadsAreNeverStale reads at a leader that is just being deposed, while acknowledgements of its last
// heartbeats are still on their way to it: what the next leader has acknowledged must be seen, or nothing.
func TestSimReadsAreNeverStale(t *testing.T) {
	t.Parallel()
	atDeposedLeaders(t, 8, func(c *simCluster, key string, old, next *simNode, patience time.Duration, depose func() bool) {
		if !depose() {
			return
		}
		stored := c.propose(next, time.Second, simComplete(key, fsm.Token{}), 0)
		if o := c.read(old, patience, stored.id); stored.err == nil && o.err == nil && o.view.State != fsm.StateCompleted {
			c.t.Fatalf("%v, and then %v", stored, o)
		}
	})
}

// TestSimReplaysAreNeverStale claims what a deposed leader holds to be completed, or locked by another, after the next
// leader has deleted it.
func TestSimReplaysAreNeverStale(t *testing.T) {
	t.Parallel()
	atDeposedLeaders(t, 9, func(c *simCluster, key string, old, next *simNode, patience time.Duration, depose func() bool) {
		var before fsm.Command = simComplete(key, fsm.Token{})
		if c.random.IntN(2) == 0 {
			before = simClaim(key, "holder", time.Hour)
		}
		settled := c.propose(old, time.Second, before, 0)
		if settled.err != nil || !depose() {
			return
		}
		deleted := c.propose(next, time.Second, fsm.Delete{ID: settled.id}, 0)
		if o := c.propose(old, patience, simClaim(key, "newcomer", time.Hour), 0); deleted.err == nil && o.err == nil {
			c.t.Fatalf("%v, then %v, and then %v", settled, deleted, o)
		}
	})
}

// atDeposedLeaders runs a scene at leaders that do not know yet that depose has made next the leader, which it does
// unless it fails. Calls on old may take as long as the patience.
func atDeposedLeaders(t *testing.T, seed uint64,
	scene func(c *simCluster, key string, old, next *simNode, patience time.Duration, depose func() bool)) {
	inSimulation(t, 3, seed, func(t *testing.T, c *simCluster) {
		stale, rounds := 0, 0
		for round := range 60 {
			old := c.waitLeader()
			next, third := c.others(old)[0], c.others(old)[1]
			late := time.Duration(100+c.random.IntN(90)) * time.Millisecond
			var moving sync.WaitGroup
			scene(c, fmt.Sprint("key ", round), old, next, 2*late, func() bool {
				c.net.delay(next.addr, old.addr, late)
				c.net.delay(third.addr, old.addr, late)
				time.Sleep(2 * late)
				moving.Go(func() {
					_ = old.process.Load().raft.LeadershipTransferToServer(next.id, next.addr).Error()
				})
				if !waitUntil(time.Second, func() bool { return next.process.Load().IsLeader() }) {
					return false
				}
				rounds++
				if old.process.Load().IsLeader() {
					stale++
				}
				return true
			})
			moving.Wait()
			c.net.heal()
		}
		if stale < 10 {
			t.Errorf("only %d of %d scenes met a leader that did not know it was deposed", stale, rounds)
		}
		t.Logf("%d of %d scenes met a leader that did not know it was deposed", stale, rounds)
	})
}
