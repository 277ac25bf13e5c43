package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
)

// TestSimRatesSurviveTheLeader: each claim counts once, and a node that restarts gets the hour, and the facts, from the others.
func TestSimRatesSurviveTheLeader(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 16, func(t *testing.T, c *simCluster) {
		claim := func(at *simNode) {
			for i := range 5 {
				c.propose(at, time.Second, simClaim(fmt.Sprint(at.id, i), "owner", time.Second), 0)
			}
			time.Sleep(peerFresh + 3*sampleEvery)
		}
		first := c.waitLeader()
		claim(first)
		c.crash(first)
		second := c.waitLeader(c.others(first)...)
		second.process.Load().ReportFacts(func() APIFacts { return APIFacts{LockedTenants: 2} })
		claim(second)
		c.restart(first)
		n := first.process.Load()
		c.eventually(10*time.Second, "news at the restarted node", func() bool {
			return len(n.Rates()) > 0 && n.peers.memberStatus(second.id).Reachable
		})
		m := n.Rates()[0]
		assert.Equal(t, "claims", m.Claims, 10)
		assert.Equal(t, "elections", m.Elections, 1)
		assert.Equal(t, "leader", m.Leader, string(second.id))
		assert.NotEqual(t, "p99", m.P99, 0)
		assert.SliceEqual(t, "nodes away", m.Away, []string{string(first.id)})
		facts := n.peers.memberStatus(second.id).Facts
		assert.Equal(t, "tenants with locks", facts.LockedTenants, 2)
		assert.Greater(t, "leader since", facts.LeaderSinceMs, facts.StartedAtMs)
		assert.Greater(t, "time without a leader", facts.LeaderGap, 0)
		if lapsed := second.process.Load().LapsedLocks(); lapsed[simRecordID("").Tenant].Count != 10 {
			t.Errorf("lapsed: %+v", lapsed)
		}
	})
}

// TestSimTransfersAreNoElections: only the election that a leader calls because replication hangs counts.
func TestSimTransfersAreNoElections(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 17, func(t *testing.T, c *simCluster) {
		after := func(end func(*Node)) int64 {
			time.Sleep(peerFresh + 3*sampleEvery)
			old := c.waitLeader()
			end(old.process.Load())
			next := c.waitLeader(c.others(old)...).process.Load()
			time.Sleep(3 * sampleEvery)
			return RecentElections(next.Rates(), next.peers.wall())
		}
		for range 4 {
			if got := after((*Node).transferLeadership); got != 0 {
				t.Fatalf("%d elections after a transfer", got)
			}
		}
		if got := after(func(n *Node) { _ = n.callElection() }); got != 1 {
			t.Errorf("%d elections after a forced one", got)
		}
		if got := after((*Node).Drain); got != 1 {
			t.Errorf("%d elections after the leader has stopped", got)
		}
	})
}

func TestRatesKeepAnHour(t *testing.T) {
	t.Parallel()
	var r rates
	for i := range uint64(100) {
		r.merge(Minute{AtMs: int64(i) * 60_000, Revision: RatesRevision{2, i}})
	}
	r.merge(Minute{AtMs: 100 * 60_000, Revision: RatesRevision{1, 200}}) // of a leader that was cut off
	if all := r.Rates(); assert.Equal(t, "kept minutes", len(all), keptMinutes) {
		assert.Equal(t, "oldest minute", all[0].AtMs, 40*60_000)
	}
	assert.Equal(t, "minutes since change 98", len(r.since(RatesRevision{2, 98})), 1)
	r.merge(Minute{AtMs: 41 * 60_000, Revision: RatesRevision{3, 0}})
	if all := r.Rates(); len(all) != 2 {
		t.Errorf("after the clock was set back: %+v", all)
	}
}

func TestLatencyQuantiles(t *testing.T) {
	t.Parallel()
	h := newMetrics(Config{}.withDefaults().Metrics).storeSeconds
	h.Observe(100)
	outlier := latenciesOf(h)
	for range minObservations {
		h.Observe(0.003)
	}
	l := latenciesOf(h).since(outlier)
	assert.Equal(t, "steady p99 of an outlier", outlier.steadyP99(), 0)
	assert.Equal(t, "median", l.quantile(0.5), 3*time.Millisecond)
	assert.Equal(t, "steady p99", l.steadyP99(), 3980*time.Microsecond)
}
