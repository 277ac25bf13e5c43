package cluster

import (
	"errors"
	"flag"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/cluster/internal/propose"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/testcluster"
)

// fill stores records under new keys.
func (c *simCluster) fill(prefix string, n int) (stored []*simOp) {
	c.t.Helper()
	for i := range n {
		stored = append(stored, c.store(fmt.Sprint(prefix, " ", i), time.Hour))
	}
	return stored
}

// checkStored reads records at the leader (R1, R2).
func (c *simCluster) checkStored(stored []*simOp) {
	c.t.Helper()
	leader := c.waitLeader()
	for _, o := range stored {
		r := c.read(leader, time.Second, o.id)
		if want := string(o.command.(fsm.Complete).Body); r.err != nil || string(r.view.Record.Body) != want {
			c.t.Fatalf("%v, and then %v", o, r)
		}
	}
}

func (c *simCluster) snapshot(s *simNode) {
	c.t.Helper()
	if err := s.process.Load().raft.Snapshot().Error(); err != nil {
		c.t.Fatalf("snapshot on %s: %v", s.id, err)
	}
}

// TestSimRestartFromSnapshot restarts nodes on a snapshot and the log behind it, one after the other and all at once,
// and goes on for long enough for them to compare their states.
func TestSimRestartFromSnapshot(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 1, func(t *testing.T, c *simCluster) {
		stored := c.fill("before", 300)
		held := c.grant("lock", "holder", time.Minute)
		for _, s := range c.nodes {
			c.snapshot(s)
		}
		stored = append(stored, c.fill("after", 50)...)
		for _, s := range c.nodes {
			c.crash(s)
			c.restart(s)
			c.checkStored(stored)
		}
		c.restartAll(time.Second)
		c.checkStored(stored)
		o := c.propose(c.waitLeader(), time.Second, simClaim("lock", "rival", time.Minute), 0)
		if o.result.Outcome != fsm.InProgress {
			t.Errorf("a lock did not survive: %v, and then %v", held, o)
		}
		c.checkStored(c.fill("much later", 2*checkpointEvery))
		time.Sleep(2 * peerFresh) // states are compared, and found equal
	})
}

// TestSimFollowerCatchesUpBySnapshot keeps a follower away until the entries that it misses are gone from the log, and
// then lets it lead.
func TestSimFollowerCatchesUpBySnapshot(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 2, func(t *testing.T, c *simCluster) {
		for _, s := range c.nodes { // with few entries behind snapshots
			c.trailing = 8
			c.crash(s)
			c.restart(s)
		}
		leader := c.waitLeader()
		away := c.others(leader)[0]
		stored := c.fill("before", 20)
		c.crash(away)
		stored = append(stored, c.fill("meanwhile", 300)...)
		for _, s := range c.others(away) {
			c.snapshot(s)
		}
		first, _ := leader.log.FirstIndex()
		last, _ := away.log.LastIndex()
		if first <= last {
			t.Fatalf("the leader's log begins at %d, and the node's that is away ends at %d", first, last)
		}
		c.restart(away)
		stored = append(stored, c.fill("after", 2*checkpointEvery)...)
		c.transferTo(away)
		c.checkStored(stored)
		time.Sleep(2 * peerFresh)
	})
}

// TestSimColdStarts loses power again and again: nothing that was acknowledged is lost, and fences go on rising, which
// the journal checks.
func TestSimColdStarts(t *testing.T) {
	t.Parallel()
	for _, size := range []int{3, 5} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			inSimulation(t, size, 3, func(t *testing.T, c *simCluster) {
				var stored []*simOp
				for i := range 6 {
					prefix := fmt.Sprint("start ", i)
					stored = append(stored, c.fill(prefix, 10)...)
					c.grant(prefix+" lock", "holder", time.Minute)
					if i%2 == 0 {
						c.snapshot(c.nodes[i%size])
					}
					c.restartAll(time.Duration(i) * time.Second)
					c.checkStored(stored)
				}
			})
		})
	}
}

// TestSimReadyMeansCaughtUp: a node that was restarted is not ready before it has applied what was acknowledged while it was
// away, or whoever restarts the next node on its word would stop the cluster. All get ready after a cold start.
func TestSimReadyMeansCaughtUp(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 5, func(t *testing.T, c *simCluster) {
		leader := c.waitLeader()
		away := c.others(leader)[0]
		c.crash(away)
		c.fill("meanwhile", 20)
		time.Sleep(simLongLease) // raft's leader tries to reach it ever less often, but for heartbeats
		committed := leader.process.Load().Status().AppliedIndex
		c.restart(away)
		c.eventually(simElectionPatience, "node that is ready", func() bool { return ready(away.process.Load()) })
		if applied := away.process.Load().Status().AppliedIndex; applied < committed {
			t.Errorf("ready at index %d, while the cluster was at %d", applied, committed)
		}
		c.restartAll(time.Second)
		for _, s := range c.nodes {
			c.eventually(simElectionPatience, "node that is ready", func() bool { return ready(s.process.Load()) })
		}
	})
}

// TestSimRollingRestart restarts nodes in order, one after the other, while clients work: none of their calls that
// they repeat while there is no leader is lost, and there is always one again soon.
func TestSimRollingRestart(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 4, func(t *testing.T, c *simCluster) {
		stop := make(chan struct{})
		var working sync.WaitGroup
		var longest time.Duration
		working.Go(func() {
			last := time.Now()
			for i := 0; ; i++ {
				select {
				case <-stop:
					return
				default:
				}
				if s := c.leader(c.nodes...); s != nil {
					if o := c.propose(s, time.Second, simClaim(fmt.Sprint("key ", i), "worker", time.Minute), 0); o.err == nil {
						longest, last = max(longest, time.Since(last)), time.Now()
					}
				}
				time.Sleep(simPoll)
			}
		})
		for _, s := range c.nodes {
			time.Sleep(2 * time.Second)
			c.stop(s)
			time.Sleep(2 * time.Second)
			c.restart(s)
		}
		close(stop)
		working.Wait()
		if longest > time.Second {
			t.Errorf("no call was acknowledged for %v", longest)
		}
	})
}

var simIdleFlag = flag.Duration("sim.idle", time.Minute,
	"how long TestSimIdleWritesNothing leaves a cluster alone, three times, and TestSimLongPartition cuts nodes off")

// TestSimIdleWritesNothing leaves a cluster alone. Its log does not grow, but for what expires.
func TestSimIdleWritesNothing(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	inSimulation(t, 3, 5, func(t *testing.T, c *simCluster) {
		time.Sleep(time.Second)
		grown := func(idle time.Duration) uint64 {
			before := c.waitLeader().process.Load().raft.LastIndex()
			time.Sleep(idle)
			return c.waitLeader().process.Load().raft.LastIndex() - before
		}
		if n := grown(*simIdleFlag); n != 0 {
			t.Errorf("the log of an idle cluster grew by %d entries", n)
		}
		for i := range 20 {
			claim := simClaim(fmt.Sprint("lock ", i), "holder", 30*time.Second)
			claim.TTLMs = 30_000
			c.propose(c.waitLeader(), time.Second, claim, 0)
			c.store(fmt.Sprint("record ", i), 30*time.Second)
		}
		if n := grown(*simIdleFlag + 10*time.Minute); n == 0 || n > 10 { // for which a lapsed lock is kept
			t.Errorf("what expired took %d entries", n)
		}
		if status := c.waitLeader().process.Load().Status(); status.Locks != 0 || status.Records != 0 {
			t.Errorf("%d locks and %d records are left that expired long ago", status.Locks, status.Records)
		}
		if n := grown(*simIdleFlag); n != 0 {
			t.Errorf("the log grew by %d entries when everything had expired", n)
		}
	})
}

// TestSimRefusedCallsAreNotInTheLog refuses calls for every reason there is (R6).
func TestSimRefusedCallsAreNotInTheLog(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		want   error
		refuse func(c *simCluster, leader *simNode) []*simOp
	}{
		"not the leader": {ErrNotLeader, func(c *simCluster, leader *simNode) []*simOp {
			return []*simOp{c.propose(c.others(leader)[0], time.Second, simClaim("lock", "owner", time.Minute), 0)}
		}},
		"being handed over": {ErrNotLeader, func(c *simCluster, leader *simNode) (ops []*simOp) {
			gone := c.others(leader)[0]
			c.isolate(gone)
			var moving sync.WaitGroup
			moving.Go(func() { _ = leader.process.Load().raft.LeadershipTransferToServer(gone.id, gone.addr).Error() })
			defer moving.Wait()
			time.Sleep(time.Millisecond)
			return []*simOp{c.propose(leader, time.Second, simClaim("lock", "owner", time.Minute), 0)}
		}},
		"shutting down": {ErrNotLeader, func(c *simCluster, leader *simNode) []*simOp {
			leader.process.Load().clusterView.draining.Store(true)
			return []*simOp{c.propose(leader, time.Second, simClaim("lock", "owner", time.Minute), 0)}
		}},
		"storage full": {ErrStorageFull, func(c *simCluster, leader *simNode) []*simOp {
			c.propose(leader, time.Second, simClaim("record", "owner", time.Minute), 0)
			leader.process.Load().disk.full.Store(true)
			complete := c.propose(leader, time.Second, simComplete("record", fsm.Token{}), 0)
			if complete.result.Outcome != fsm.Stored {
				c.t.Errorf("a complete is refused: %v", complete)
			}
			return []*simOp{
				c.propose(leader, time.Second, simClaim("lock", "owner", time.Minute), 0),
				c.propose(leader, time.Second, simComplete("no lock", fsm.Token{}), 0),
			}
		}},
		"too late to be proposed": {ErrUnavailable, func(c *simCluster, leader *simNode) []*simOp {
			for _, peer := range c.others(leader) {
				c.net.delay(peer.addr, leader.addr, 5*simStep)
			}
			first, queued := &simPending{c: c}, &simPending{c: c}
			first.propose(leader, time.Minute, simClaim("opens an entry", "owner", time.Minute), 0)
			queued.propose(leader, simStep, simClaim("lock", "owner", time.Minute), 0)
			first.answers()
			return queued.answers()
		}},
		"queue full": {ErrBusy, overfill},
	} {
		t.Run(name, func(t *testing.T) {
			inSimulation(t, 3, 6, func(t *testing.T, c *simCluster) {
				leader := c.waitLeader()
				time.Sleep(housekeepEvery / 2) // to come between two looks at the disk
				refused := tc.refuse(c, leader)
				if len(refused) == 0 {
					t.Fatal("nothing was refused")
				}
				for _, o := range refused {
					if !errors.Is(o.err, tc.want) {
						t.Errorf("not refused as it should be: %v", o)
					}
				}
				if n := leader.process.Load(); n != nil {
					n.clusterView.draining.Store(false)
				}
				c.checkAgreement()
				(&simHistory{ops: refused}).checkRefused(t, c.journal.places())
			})
		})
	}
}

// overfill proposes more than the queue takes while an entry is under way, and returns what was refused.
func overfill(c *simCluster, leader *simNode) (refused []*simOp) {
	for _, peer := range c.others(leader) {
		c.net.delay(peer.addr, leader.addr, 100*time.Millisecond)
	}
	n := leader.process.Load()
	pending := &simPending{c: c}
	pending.propose(leader, time.Minute, simClaim("opens an entry", "owner", time.Minute), 0)
	var mu sync.Mutex
	for i := range propose.MaxQueuedCalls/MaxCallsPerProposal + 1 {
		pending.calls.Go(func() {
			var calls []Call
			for k := range MaxCallsPerProposal {
				calls = append(calls, Call{Command: simClaim(fmt.Sprint(i, " ", k), "owner", time.Minute)})
			}
			if _, _, err := n.Propose(c.t.Context(), calls...); err != nil {
				mu.Lock()
				defer mu.Unlock()
				for _, call := range calls {
					refused = append(refused, &simOp{command: call.Command, err: err})
				}
			}
		})
	}
	pending.answers()
	return refused
}
