package cluster

import (
	"testing"
	"time"
)

// TestSimLossyLeaderIsReplaced counts the elections until a healthy node leads instead of a leader that loses half of the
// packets it sends. They are random, so it judges their mean. That is two, and nearly four if the old leader never yields.
func TestSimLossyLeaderIsReplaced(t *testing.T) {
	t.Parallel()
	const runs, maxMeanElections = 40, 3
	var elections uint64
	for seed := range uint64(runs) {
		inSimulation(t, 3, seed, func(t *testing.T, c *simCluster) {
			lossy := c.healthyLeader()
			before := c.term()
			stopLoad := c.load(1, 300*time.Millisecond) // entries in flight give the old leader the longest log
			defer stopLoad()

			c.net.loseHalf(lossy.addr)
			c.eventually(2*time.Minute, "a healthy leader", func() bool { return c.leader(c.others(lossy)...) != nil })

			elections += c.term() - before
			c.net.heal()
		})
	}
	t.Logf("%d elections in %d runs", elections, runs)
	if elections > runs*maxMeanElections {
		t.Errorf("got %d elections in %d runs, want a mean of at most %d", elections, runs, maxMeanElections)
	}
}

// TestSimWhenANodeYields checks which ends of its leadership make a node wait longer before it calls an election.
func TestSimWhenANodeYields(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 16, func(t *testing.T, c *simCluster) {
		node := c.healthyLeader()
		wantYielding := func(when string, want bool) {
			t.Helper()
			time.Sleep(2 * starvationProbeEvery)
			timeout := node.process.Load().raft.ReloadableConfig().HeartbeatTimeout
			if got := timeout > baseHeartbeatTimeout; got != want {
				t.Errorf("%s: got a heartbeat timeout of %v, want a longer one than usual: %t", when, timeout, want)
			}
		}
		loseLeadership := func() {
			c.transferTo(node)
			c.isolate(node)
			c.waitLeader(c.others(node)...)
			c.net.heal()
		}

		for range firstYieldingLoss {
			c.transferTo(node)
			c.transferTo(c.others(node)[0])
		}
		wantYielding("after transfers", false)

		loseLeadership()
		wantYielding("after one loss", false)
		loseLeadership()
		wantYielding("after two losses", true)
		time.Sleep(lossWindow)
		wantYielding("after a calm time", false)

		for range lastYieldingLoss {
			loseLeadership()
		}
		wantYielding("after four new losses", true)
		loseLeadership()
		wantYielding("after five new losses", false)
	})
}
