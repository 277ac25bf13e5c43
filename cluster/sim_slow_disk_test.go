package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/testcluster"
)

const (
	simUsualFlush = 2 * time.Millisecond
	// simUsualWrite is how long a write may take in a cluster with the usual flushes.
	simUsualWrite = 50 * time.Millisecond
	// simSlowDiskCure is how soon writes must be fast again after the leader's disk has become slow.
	simSlowDiskCure = 20 * time.Second
)

// withUsualDisks runs f with a healthy cluster whose flushes take simUsualFlush.
func withUsualDisks(t *testing.T, size int, f func(t *testing.T, c *simCluster, leader *simNode)) {
	inSimulation(t, size, 1, func(t *testing.T, c *simCluster) {
		setFlush(simUsualFlush, c.nodes...)
		f(t, c, c.healthyLeader())
		setFlush(0, c.nodes...)
	})
}

func setFlush(d time.Duration, nodes ...*simNode) {
	for _, s := range nodes {
		s.log.flush.Store(int64(d))
	}
}

// write makes one write on the leader. It returns nil if no node leads.
func (c *simCluster) write(timeout time.Duration) *simOp {
	s := c.leader(c.members()...)
	if s == nil {
		return nil
	}
	return c.propose(s, timeout, simClaim(fmt.Sprint(simUnique.Add(1)), "owner", time.Minute), 0)
}

// load starts writers that pause between their writes. They also count usage, as replays do. stop returns the failed writes.
func (c *simCluster) load(writers int, pause time.Duration) (stop func() (failed []*simOp)) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var failures simHistory
	var writing sync.WaitGroup
	for range writers {
		writing.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(pause) {
				if s := c.leader(c.members()...); s != nil {
					s.process.Load().proposer.Usage.Count(simTenant, fsm.MeterReplays, 1)
				}
				if o := c.write(time.Minute); o != nil && o.err != nil {
					failures.add(o)
				}
			}
		})
	}
	return func() []*simOp {
		cancel()
		writing.Wait()
		return failures.ops
	}
}

// wantFastWrites waits until a write takes the usual time.
func (c *simCluster) wantFastWrites(within time.Duration) {
	c.t.Helper()
	began := time.Now()
	c.eventually(within, "fast write", func() bool {
		o := c.write(simUsualWrite)
		time.Sleep(simUsualWrite)
		return o != nil && o.err == nil
	})
	c.t.Logf("writes are fast after %v", time.Since(began).Round(100*time.Millisecond))
}

func (c *simCluster) term() uint64 { return c.waitLeader().process.Load().raft.CurrentTerm() }

// wantElections checks how many elections take place while f runs.
func (c *simCluster) wantElections(want uint64, f func()) {
	c.t.Helper()
	before := c.term()
	f()
	if got := c.term() - before; got != want {
		c.t.Errorf("elections: got %d, want %d", got, want)
	}
}

// wantOnlyRedirects checks that the writes failed only because another node leads. A client then repeats them there.
func wantOnlyRedirects(t *testing.T, failed []*simOp) {
	t.Helper()
	for _, o := range failed {
		if !errors.Is(o.err, ErrNotLeader) {
			t.Fatalf("got %v, want success or ErrNotLeader", o)
		}
	}
}

func TestSimSlowLeaderGivesWay(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		size, slowFollowers, writers int
		flush                        time.Duration
	}{
		"flushes of 200 ms":        {size: 3, writers: 2, flush: 200 * time.Millisecond},
		"flushes of a second":      {size: 3, writers: 2, flush: time.Second},
		"flushes of two seconds":   {size: 3, writers: 2, flush: 2 * time.Second},
		"heavy load":               {size: 3, writers: 300, flush: time.Second},
		"five nodes":               {size: 5, writers: 2, flush: time.Second},
		"five nodes, two are slow": {size: 5, slowFollowers: 1, writers: 2, flush: 300 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			withUsualDisks(t, c.size, func(t *testing.T, sim *simCluster, leader *simNode) {
				setFlush(c.flush, leader)
				setFlush(c.flush, sim.others(leader)[:c.slowFollowers]...)
				stop := sim.load(c.writers, 100*time.Millisecond)
				defer stop()
				sim.wantElections(1, func() { sim.wantFastWrites(simSlowDiskCure) })
				wantOnlyRedirects(t, stop())
			})
		})
	}
}

// TestSimSlowLeaderStays has a slow leader in clusters where a transfer would not help, or where it cannot know that.
func TestSimSlowLeaderStays(t *testing.T) {
	t.Parallel()
	const slow = 200 * time.Millisecond
	for name, c := range map[string]struct {
		size, writers int
		prepare       func(c *simCluster, followers []*simNode)
	}{
		"a dead follower":        {3, 2, func(c *simCluster, f []*simNode) { c.crash(f[0]) }},
		"a slow follower":        {3, 2, func(_ *simCluster, f []*simNode) { setFlush(slow, f[0]) }},
		"a much slower follower": {3, 2, func(_ *simCluster, f []*simNode) { setFlush(3*time.Second, f[0]) }},
		"three of five are slow": {5, 2, func(_ *simCluster, f []*simNode) { setFlush(slow, f[:2]...) }},
		"heavy load on all disks": {3, 100, func(_ *simCluster, f []*simNode) {
			setFlush(slow/4, f...)
		}},
		"two followers without a report": {3, 2, func(_ *simCluster, f []*simNode) {
			reportNoFlushes(f...)
		}},
		"one follower without a report": {3, 2, func(_ *simCluster, f []*simNode) {
			reportNoFlushes(f[0])
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withUsualDisks(t, c.size, func(t *testing.T, sim *simCluster, leader *simNode) {
				for range recentFlushes { // so that each follower has reported a fast disk
					sim.write(time.Second)
				}
				time.Sleep(time.Second)
				c.prepare(sim, sim.others(leader))
				setFlush(slow, leader)
				stop := sim.load(c.writers, 10*time.Millisecond)
				defer stop()
				sim.wantElections(0, func() { time.Sleep(simSlowDiskCure) })
			})
		})
	}
}

// reportNoFlushes makes nodes answer pings as if they had flushed too few times for a report.
func reportNoFlushes(nodes ...*simNode) {
	for _, s := range nodes {
		s.process.Load().peers.ask.(*simEnd).reportsNoFlushes.Store(true)
	}
}

func TestSimQuietLeaderWithSlowFlushes(t *testing.T) {
	t.Parallel()
	withUsualDisks(t, 3, func(t *testing.T, c *simCluster, leader *simNode) {
		write := func(times int, flush time.Duration) {
			for range times {
				setFlush(flush, leader)
				// An empty entry leaves nothing that expires, so the leader flushes nothing else.
				if _, _, err := leader.process.Load().Propose(t.Context()); err != nil {
					t.Fatal(err)
				}
				time.Sleep(2 * slowDiskAfter)
			}
		}
		const hiccup = 300 * time.Millisecond
		c.wantElections(0, func() {
			write(1, hiccup)
			write(1, simUsualFlush)
			write(4, hiccup)
		})
		c.wantElections(1, func() { write(1, hiccup) })
	})
}

// slowDownEachLeader slows down the disk of each node while it leads, as the leader's own backup can. It returns the times
// at which each node gave up leadership.
func (c *simCluster) slowDownEachLeader(d time.Duration) map[raft.ServerID][]time.Time {
	stop := c.load(1, time.Second)
	defer stop()
	gaveUp := make(map[raft.ServerID][]time.Time)
	last := c.waitLeader()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second) {
		leader := c.waitLeader()
		setFlush(simUsualFlush, c.nodes...)
		setFlush(300*time.Millisecond, leader)
		if leader != last {
			gaveUp[last.id] = append(gaveUp[last.id], time.Now())
			last = leader
		}
	}
	return gaveUp
}

func TestSimSlownessFollowsTheLeader(t *testing.T) {
	t.Parallel()
	withUsualDisks(t, 3, func(t *testing.T, c *simCluster, _ *simNode) {
		gaveUp := c.slowDownEachLeader(3 * transferEvery)
		if len(gaveUp) < 2 {
			t.Errorf("nodes that gave up leadership: got %d, want at least 2", len(gaveUp))
		}
		for id, times := range gaveUp {
			if len(times) != 1 {
				t.Errorf("%s gave up leadership %d times, want once", id, len(times))
			}
		}
	})
}

func TestSimSlowLeaderGivesWayAgainAfterTenMinutes(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	withUsualDisks(t, 3, func(t *testing.T, c *simCluster, _ *simNode) {
		repeated := false
		for id, times := range c.slowDownEachLeader(11 * time.Minute) {
			if len(times) < 2 {
				continue
			}
			repeated = true
			// The test sees each change up to a second late.
			if pause := times[1].Sub(times[0]); pause < 10*time.Minute-time.Second {
				t.Errorf("%s gave up leadership again after %v, want at least 10 minutes", id, pause)
			}
		}
		if !repeated {
			t.Error("no node gave up leadership a second time")
		}
	})
}

// TestSimTransferFromASlowLeader has an operator transfer leadership before the leader does so by itself.
func TestSimTransferFromASlowLeader(t *testing.T) {
	t.Parallel()
	const requestTimeout = 13 * time.Second // that of the API's route
	for _, flush := range []time.Duration{300 * time.Millisecond, time.Second, 2500 * time.Millisecond} {
		for _, writers := range []int{0, 20} {
			t.Run(fmt.Sprintf("%v with %d writers", flush, writers), func(t *testing.T) {
				withUsualDisks(t, 3, func(t *testing.T, c *simCluster, leader *simNode) {
					setFlush(flush, leader)
					stop := c.load(writers, 100*time.Millisecond)
					defer stop()
					c.write(time.Minute)

					ctx, cancel := context.WithTimeout(t.Context(), requestTimeout)
					defer cancel()
					want := string(c.others(leader)[0].id)
					if got, err := leader.process.Load().TransferLeadership(ctx, want); got != want {
						t.Fatalf("the new leader: got %q (%v), want %s", got, err, want)
					}
					c.wantFastWrites(time.Second)
					wantOnlyRedirects(t, stop())
				})
			})
		}
	}
}

// TestSimSlowLeaderRejectsAHarmfulTransfer has two bad nodes of three, so a transfer could leave the cluster without a leader.
func TestSimSlowLeaderRejectsAHarmfulTransfer(t *testing.T) {
	t.Parallel()
	const slow = 400 * time.Millisecond
	for name, c := range map[string]struct {
		writers int
		prepare func(c *simCluster, successor, other *simNode)
	}{
		// Without load, only the transfer's own entry can reveal this.
		"the successor's disk hangs": {0, func(_ *simCluster, successor, _ *simNode) { setFlush(3*time.Second, successor) }},
		"the third node is dead":     {5, func(c *simCluster, _, other *simNode) { c.crash(other) }},
		"the third node is slow":     {5, func(_ *simCluster, _, other *simNode) { setFlush(slow, other) }},
		"all nodes are slow":         {5, func(_ *simCluster, successor, other *simNode) { setFlush(slow, successor, other) }},
	} {
		t.Run(name, func(t *testing.T) {
			withUsualDisks(t, 3, func(t *testing.T, sim *simCluster, leader *simNode) {
				setFlush(slow, leader)
				sim.write(time.Minute)
				time.Sleep(time.Second)
				followers := sim.others(leader)
				c.prepare(sim, followers[0], followers[1])
				stop := sim.load(c.writers, 10*time.Millisecond)
				defer stop()
				time.Sleep(2 * peerFresh)
				sim.wantElections(0, func() {
					_, err := leader.process.Load().TransferLeadership(t.Context(), string(followers[0].id))
					wantRefused(t, err, ReasonNotCaughtUp, "was not transferred")
				})
			})
		})
	}
}

// makeErratic lets every nth flush of the nodes take the time `slow`. The nodes are out of step.
func makeErratic(n int64, slow time.Duration, nodes ...*simNode) {
	for i, s := range nodes {
		s.log.writes.Store(int64(i) * n / int64(len(nodes)))
		s.log.slowEvery.Store(n)
	}
	setFlush(slow, nodes...)
}

func TestSimErraticLeaderGivesWay(t *testing.T) {
	t.Parallel()
	for _, n := range []int64{2, 3, 10, 30} {
		for _, slow := range []time.Duration{150 * time.Millisecond, 500 * time.Millisecond, 1500 * time.Millisecond} {
			t.Run(fmt.Sprintf("one of %d takes %v", n, slow), func(t *testing.T) {
				withUsualDisks(t, 3, func(t *testing.T, sim *simCluster, leader *simNode) {
					makeErratic(n, slow, leader)
					stop := sim.load(2, 10*time.Millisecond)
					defer stop()
					sim.wantElections(1, func() {
						sim.eventually(simSlowDiskCure, "another leader", func() bool { return sim.leader(sim.others(leader)...) != nil })
					})
					sim.wantFastWrites(time.Second)
					wantOnlyRedirects(t, stop())
				})
			})
		}
	}
}

func TestSimErraticLeaderStaysAmongErraticNodes(t *testing.T) {
	t.Parallel()
	for _, n := range []int64{2, 30} {
		for _, followers := range []int{1, 2} {
			t.Run(fmt.Sprintf("one of %d on %d followers", n, followers), func(t *testing.T) {
				withUsualDisks(t, 3, func(t *testing.T, sim *simCluster, leader *simNode) {
					makeErratic(n, 500*time.Millisecond, append(sim.others(leader)[:followers], leader)...)
					stop := sim.load(2, 50*time.Millisecond)
					defer stop()
					sim.wantElections(0, func() { time.Sleep(2 * erraticTime) })
				})
			})
		}
	}
}
