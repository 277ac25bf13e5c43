package cluster

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/logstore"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/testcluster"
)

// simTrio is a cluster in which a majority needs the leader's disk, because one follower is cut off.
type simTrio struct {
	*simCluster
	first, follower, away *simNode // first is the leader at the start
	calls                 *simPending
}

// onBothStores runs f with a simTrio on each of the real log stores.
func onBothStores(t *testing.T, f func(*testing.T, simTrio)) {
	testcluster.Long(t)
	t.Parallel()
	for _, kind := range []string{logstore.WAL, logstore.Bolt} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var stores []logstore.Store
				for range 3 {
					store, err := logstore.Open(t.TempDir(), logstore.Options{Kind: kind, Logger: hclog.NewNullLogger(), SegmentBytes: 1 << 20})
					if err != nil {
						t.Fatal(err)
					}
					t.Cleanup(func() { store.Close() })
					stores = append(stores, store)
				}
				c := newSimCluster(t, len(stores), 31)
				c.trailing, c.voters = 1, len(c.nodes)
				for i, s := range c.nodes {
					s.log.Store = stores[i]
					defer s.log.held.Store(false)
				}
				c.form()
				stored := c.fill("before", 3)
				time.Sleep(5 * time.Second) // until nothing is written by itself
				leader := c.waitLeader()
				trio := simTrio{c, leader, c.others(leader)[0], c.others(leader)[1], &simPending{c: c}}
				c.isolate(trio.away)
				f(t, trio)
				trio.calls.answers()
				c.checkAgreement()
				c.checkStored(stored)
				c.journal.check(t)
			})
		})
	}
}

// next returns the position of the first leader's next entry.
func (c simTrio) next() simPosition {
	r := c.first.process.Load().raft
	return simPosition{r.LastIndex() + 1, r.CurrentTerm()}
}

// claimUnflushed brings a claim of alice to where raft calls it committed, although only the follower has flushed it.
func (c simTrio) claimUnflushed() {
	c.t.Helper()
	at, n := c.next(), c.first.process.Load()
	c.first.log.held.Store(true)
	c.calls.propose(c.first, time.Minute, simClaim("key", "alice", time.Hour), 0)
	c.eventually(time.Second, "early commit", func() bool { return n.raft.CommitIndex() == at.index })
	time.Sleep(baseElectionTimeout) // the follower hears from the leader several times
	if c.calls.answered() != 0 {
		c.t.Errorf("the caller was answered: %v", c.calls.answers()[0])
	}
	if o := c.read(c.first, time.Second, simRecordID("key")); o.err != nil || o.view.State != fsm.StateAbsent {
		c.t.Errorf("before the flush: %v", o)
	}
	for _, s := range c.nodes {
		if commit := s.process.Load().Status().CommitIndex; commit >= at.index {
			c.t.Errorf("%s reports the commit of entry %d", s.id, commit)
		}
	}
}

// without lets the two other nodes meet, and returns their leader.
func (c simTrio) without(s *simNode) *simNode {
	c.net.heal()
	c.isolate(s)
	return c.waitLeader(c.others(s)...)
}

func (c simTrio) wantClaim(at *simNode, owner string, want fsm.Outcome) {
	c.t.Helper()
	if o := c.propose(at, time.Second, simClaim("key", owner, time.Hour), 0); o.err != nil || o.result.Outcome != want {
		c.t.Errorf("%v, want outcome %d", o, want)
	}
}

// TestSimPowerFailsBeforeTheFlush: the majority that lacks the entry overrules it, and the follower gives it up.
func TestSimPowerFailsBeforeTheFlush(t *testing.T) {
	onBothStores(t, func(t *testing.T, c simTrio) {
		c.claimUnflushed()
		c.cutPower(c.first, false)
		if o := c.calls.answers()[0]; o.err == nil || o.unapplied() {
			t.Errorf("%v, want an unknown outcome", o)
		}
		c.restart(c.first)
		c.wantClaim(c.without(c.follower), "bob", fsm.Granted)
	})
}

// TestSimPowerFailsAmidSnapshots: no snapshot contains the unflushed entry, and the follower loses it to a later snapshot.
func TestSimPowerFailsAmidSnapshots(t *testing.T) {
	onBothStores(t, func(t *testing.T, c simTrio) {
		c.claimUnflushed()
		c.snapshot(c.follower)
		go c.first.process.Load().raft.Snapshot() // waits for the flush
		time.Sleep(baseElectionTimeout)
		c.cutPower(c.first, false)
		c.restart(c.first)
		leader := c.without(c.follower)
		c.wantClaim(leader, "bob", fsm.Granted)
		c.fill("later", 3)
		c.snapshot(leader)
	})
}

// TestSimPowerFailsAfterTheFlush: the entry is committed, although nobody has applied it.
func TestSimPowerFailsAfterTheFlush(t *testing.T) {
	onBothStores(t, func(t *testing.T, c simTrio) {
		c.claimUnflushed()
		c.cutPower(c.first, true)
		c.restart(c.first)
		leader := c.without(c.follower)
		c.wantClaim(leader, "bob", fsm.InProgress)
		c.wantClaim(leader, "alice", fsm.Granted)
	})
}

// TestSimSuccessorKeepsAnUnflushedEntry: the old leader follows while it still flushes. It must not count for a majority yet.
func TestSimSuccessorKeepsAnUnflushedEntry(t *testing.T) {
	onBothStores(t, func(t *testing.T, c simTrio) {
		c.claimUnflushed()
		c.first.process.Load().raft.LeadershipTransferToServer(c.follower.id, c.follower.addr)
		successor := c.follower.process.Load()
		c.eventually(time.Second, "successor", func() bool { return successor.raft.State() == raft.Leader })
		if waitUntil(time.Second, successor.IsLeader) {
			t.Error("the successor has committed with one disk")
		}
		c.cutPower(c.first, false)
		c.restart(c.first)
		c.wantClaim(c.waitLeader(), "bob", fsm.InProgress)
	})
}

// TestSimSuccessorOverrulesAnUnflushedEntry: the old leader truncates its log only after the flush has ended.
func TestSimSuccessorOverrulesAnUnflushedEntry(t *testing.T) {
	onBothStores(t, func(t *testing.T, c simTrio) {
		c.isolate(c.first)
		c.first.log.held.Store(true)
		c.calls.propose(c.first, time.Minute, simClaim("key", "alice", time.Hour), 0)
		c.wantClaim(c.without(c.first), "bob", fsm.Granted)
		c.net.heal()
		time.Sleep(time.Second)
		c.first.log.held.Store(false)
		if o := c.calls.answers()[0]; o.err == nil {
			t.Errorf("bob has the lock, and %v", o)
		}
	})
}

func TestSimFollowersFlushBeforeTheyReply(t *testing.T) {
	onBothStores(t, func(t *testing.T, c simTrio) {
		c.follower.log.held.Store(true)
		if o := c.propose(c.first, time.Second, simClaim("key", "alice", time.Hour), 0); o.err == nil {
			t.Errorf("with one disk: %v", o)
		}
		c.follower.log.held.Store(false)
	})
}

func TestSimChangesOfMembersAreFlushedFirst(t *testing.T) {
	onBothStores(t, func(t *testing.T, c simTrio) {
		at := c.next()
		c.first.log.held.Store(true)
		change := c.first.process.Load().raft.AddVoter(c.away.id, c.away.addr, 0, 0)
		if waitUntil(time.Second, func() bool { return c.follower.log.hasFlushed(at) }) {
			t.Error("the follower has the change before the leader's disk")
		}
		c.first.log.held.Store(false)
		if err := change.Error(); err != nil || change.Index() != at.index {
			t.Errorf("the change is entry %d, want %d: %v", change.Index(), at.index, err)
		}
	})
}

// TestSimFlushesInARow counts, in virtual time, for how many flushes a claim waits.
func TestSimFlushesInARow(t *testing.T) {
	t.Parallel()
	const flush = 20 * time.Millisecond
	for flushFirst, want := range map[bool]int{false: 1, true: 2} {
		t.Run(fmt.Sprint("flush first ", flushFirst), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newSimCluster(t, 3, 32)
				c.flushFirst = flushFirst
				c.form()
				time.Sleep(5 * time.Second) // until nothing is written by itself
				for _, s := range c.nodes {
					s.log.flush.Store(int64(flush))
				}
				o := c.propose(c.waitLeader(), time.Second, simClaim("key", "alice", time.Hour), 0)
				if got := int(o.ret.Sub(o.call) / flush); o.err != nil || got != want {
					t.Errorf("%v: %d flushes, want %d", o, got, want)
				}
			})
		})
	}
}
