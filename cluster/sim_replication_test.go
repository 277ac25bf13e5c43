package cluster

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/cluster/internal/raftwrap"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestSimStuckReplication has a leader send heartbeats but no entries to one follower, or to both: the followers answer,
// and nothing but another term helps them.
func TestSimStuckReplication(t *testing.T) {
	t.Parallel()
	for followers := 1; followers <= 2; followers++ {
		t.Run(fmt.Sprint(followers), func(t *testing.T) {
			inSimulation(t, 3, 13, func(t *testing.T, c *simCluster) {
				leader := c.waitLeader()
				term := leader.process.Load().raft.CurrentTerm()
				stuck := c.others(leader)[:followers]
				time.Sleep(peerFresh) // all have heard from each other
				for _, s := range stuck {
					c.net.stick(leader.addr, s.addr, term)
				}
				claim := &simPending{c: c}
				claim.propose(leader, time.Minute, simClaim("lock", "owner", time.Hour), 0)
				if follower := stuck[0].process.Load(); followers == 1 {
					c.eventually(maxReadyBehind+time.Second, "word of a follower that it is not ready", func() bool {
						return !follower.checkApplied().OK
					})
					c.eventually(time.Second, "word of the leader that it is not healthy", func() bool {
						return !leader.process.Load().memberStatus(stuck[0].id).Healthy
					})
				}
				c.eventually(stallAfter+10*time.Second, "progress of a follower that got no entries", func() bool {
					return stuck[0].process.Load().applier.applied.get() >= c.journal.last() && c.leader(c.nodes...) != nil &&
						stuck[0].process.Load().checkApplied().OK && stuck[0].process.Load().raft.CurrentTerm() > term
				})
				c.net.heal()
				if o := claim.answers()[0]; o.err != nil && !o.unapplied() {
					t.Errorf("a claim that waited for the next term: %v", o)
				}
			})
		})
	}
}

// TestSimCatchUpUnderLoad: a follower that needs a snapshot catches up while the others go on writing, though sending it takes
// longer than they need to write as much as makes the next one due.
func TestSimCatchUpUnderLoad(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	inSimulation(t, 3, 17, func(t *testing.T, c *simCluster) {
		c.logBytes = mib
		for _, s := range c.nodes {
			c.crash(s)
		}
		for _, s := range c.nodes {
			c.restart(s)
		}
		late := c.others(c.waitLeader())[0]
		c.net.setSnapshotTime(6 * time.Second)
		written := 0
		write := func(d time.Duration) {
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
				written++
				id := simRecordID(fmt.Sprint(written))
				calls := []Call{{Command: complete(id, strings.Repeat("x", 10_000))}, {Command: fsm.Delete{ID: id}}}
				if _, _, err := c.waitLeader().process.Load().Propose(t.Context(), calls...); err != nil {
					t.Fatal(err)
				}
			}
		}
		c.crash(late)
		write(20 * time.Second)
		c.restart(late)
		at := func() uint64 { return late.process.Load().applier.applied.get() }
		for range 30 {
			write(time.Second)
			if at()+50 > c.journal.last() {
				return
			}
		}
		t.Errorf("it is at entry %d of %d", at(), c.journal.last())
	})
}

// TestSimCatchingUpOverASlowLink: a follower gets many small entries in each round trip, though raft puts only one into a request.
func TestSimCatchingUpOverASlowLink(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	inSimulation(t, 3, 17, func(t *testing.T, c *simCluster) {
		const entries, roundTrip = 10 * raftwrap.MaxAppendEntries, 100 * time.Millisecond
		leader := c.waitLeader()
		late := c.others(leader)[0]
		c.crash(late)
		for range entries {
			if _, _, err := leader.process.Load().Propose(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		goal := c.journal.last()
		c.net.delay(leader.addr, late.addr, roundTrip/2)
		c.net.delay(late.addr, leader.addr, roundTrip/2)
		c.restart(late)
		var roundTrips int
		for late.process.Load().applier.applied.get() < goal {
			time.Sleep(roundTrip)
			roundTrips++
		}
		t.Logf("%d entries took %d round trips", entries, roundTrips)
		if roundTrips > entries/10 {
			t.Errorf("%d entries took %d round trips, want at most %d", entries, roundTrips, entries/10)
		}
	})
}

// TestSimSlowReplayCausesNoElection: raft's main goroutine waits for the state machine during most of a replay. That is no stall.
func TestSimSlowReplayCausesNoElection(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	const entries, applyTime = 1_000, 100 * time.Millisecond
	for name, restart := range map[string]func(*simCluster){
		"of a follower": func(c *simCluster) {
			follower := c.others(c.waitLeader())[0]
			c.crash(follower)
			c.restart(follower)
		},
		"of all nodes": func(c *simCluster) { c.restartAll(time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			inSimulation(t, 3, 17, func(t *testing.T, c *simCluster) {
				c.fillLog(entries)
				c.applyTime = applyTime
				restart(c)
				time.Sleep(4 * time.Second) // for the first election
				term := c.nodes[0].process.Load().raft.CurrentTerm()
				time.Sleep(entries * applyTime)
				if got := c.waitLeader().process.Load().raft.CurrentTerm(); got != term {
					t.Errorf("the term is %d after the replay, want %d", got, term)
				}
			})
		})
	}
}

// fillLog commits empty entries.
func (c *simCluster) fillLog(entries int) {
	leader := c.waitLeader().process.Load()
	for range entries {
		if _, _, err := leader.Propose(c.t.Context()); err != nil {
			c.t.Fatal(err)
		}
	}
}

// restartBesideADeadNode fills the log, and restarts a follower that the leader needs for its majority. It returns that follower.
func (c *simCluster) restartBesideADeadNode(entries int, applyTime time.Duration) *simNode {
	leader := c.waitLeader()
	c.fillLog(entries)
	dead, restarted := c.others(leader)[0], c.others(leader)[1]
	c.crash(dead)
	c.crash(restarted)
	// This entry reaches no follower, so the restarted node cannot win an election. The leader steps down meanwhile.
	c.propose(leader, time.Second, simClaim("unanswered", "owner", time.Minute), 0)
	time.Sleep(time.Second)
	c.applyTime = applyTime
	c.restart(restarted)
	c.applyTime = 0
	return restarted
}

// TestSimWritesGoOnDuringAReplay: the cluster serves long before the follower has replayed its log, which takes 12 s.
func TestSimWritesGoOnDuringAReplay(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	const entries, applyTime = 6_000, 2 * time.Millisecond
	inSimulation(t, 3, 17, func(t *testing.T, c *simCluster) {
		old := c.waitLeader()
		restarted := c.restartBesideADeadNode(entries, applyTime)
		began := time.Now()
		for restarted.process.Load().applier.applied.get() < entries {
			if took := c.untilWrite(); took > 3*time.Second {
				t.Fatalf("no write for %v", took)
			}
			time.Sleep(simPoll)
		}
		if took := time.Since(began); took > entries*applyTime*5/4 {
			t.Errorf("the replay took %v", took)
		}
		if c.waitLeader() != old {
			t.Error("the leader has changed")
		}
	})
}

// TestSimElectionDuringAReplay: the leader dies, and the other two nodes elect a leader before the replay of 12 s has ended.
func TestSimElectionDuringAReplay(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	inSimulation(t, 3, 17, func(t *testing.T, c *simCluster) {
		leader := c.waitLeader()
		c.fillLog(6_000)
		restarted := c.others(leader)[0]
		c.crash(restarted)
		c.applyTime = 2 * time.Millisecond
		c.restart(restarted)
		c.applyTime = 0
		replaying := restarted.process.Load()
		c.eventually(3*time.Second, "start of the replay", func() bool { return replaying.applier.applied.get() > 500 })

		term := replaying.raft.CurrentTerm()
		c.crash(leader)
		c.eventually(3*time.Second, "election", func() bool {
			_, elected := replaying.raft.LeaderWithID()
			return elected != "" && replaying.raft.CurrentTerm() > term
		})
	})
}

// TestSimLeaderWaitsForASlowReplay: the follower responds to nothing for longer than stallAfter, but it makes progress.
func TestSimLeaderWaitsForASlowReplay(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	const entries, applyTime = 400, time.Second
	inSimulation(t, 3, 17, func(t *testing.T, c *simCluster) {
		healthy := c.waitLeader().process.Load()
		c.restartBesideADeadNode(entries, applyTime)
		time.Sleep(4 * time.Second) // for the first election
		term := healthy.raft.CurrentTerm()
		select {
		case err := <-healthy.Fatal():
			t.Fatalf("the healthy node has exited: %v", err)
		case <-time.After(entries*applyTime + time.Minute):
		}
		if got := healthy.raft.CurrentTerm(); got != term || !healthy.IsLeader() {
			t.Errorf("the term is %d after the replay, want %d with the healthy node as leader", got, term)
		}
	})
}

// TestSimLargeEntriesWaitOnDisk: a follower with a slow state machine holds only a part of the entries that it has missed in memory.
func TestSimLargeEntriesWaitOnDisk(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	inSimulation(t, 3, 17, func(t *testing.T, c *simCluster) {
		// The backlog holds 17 of these entries. Raft's queue also has the few small ones that the leader writes by itself.
		const entries, entryBytes, mostQueued = 30, 1_000_000, 17 + 7
		leader := c.waitLeader()
		late := c.others(leader)[0]
		c.crash(late)
		for i := range entries {
			save := Call{Command: complete(simRecordID(fmt.Sprint(i)), strings.Repeat("x", entryBytes))}
			if _, _, err := leader.process.Load().Propose(t.Context(), save); err != nil {
				t.Fatal(err)
			}
		}
		goal := c.journal.last()
		c.applyTime = 500 * time.Millisecond
		c.restart(late)
		n := late.process.Load()
		peak := 0
		for n.applier.applied.get() < goal {
			time.Sleep(100 * time.Millisecond)
			queued, err := strconv.Atoi(n.raft.Stats()["fsm_pending"])
			if err != nil {
				t.Fatal(err)
			}
			if n.applier.applied.get()+entries >= goal { // the small entries from before the crash are applied
				peak = max(peak, queued)
			}
		}
		if peak == 0 || peak > mostQueued {
			t.Errorf("raft has queued up to %d entries, want 1 to %d", peak, mostQueued)
		}
	})
}
