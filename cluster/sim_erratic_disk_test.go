package cluster

import (
	"fmt"
	"testing"
	"time"
)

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
