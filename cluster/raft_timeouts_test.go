package cluster

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// TestSimTimeoutsKeepSnapshotSettings changes both kinds of settings at once. Raft replaces all its settings together, so
// without a common lock one change can undo the other.
func TestSimTimeoutsKeepSnapshotSettings(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 1, func(t *testing.T, c *simCluster) {
		n := c.others(c.waitLeader())[0].process.Load()
		// Virtual time stands still from here on, so the node's own loops change no setting.
		synctest.Wait()

		var done atomic.Bool
		var adapting sync.WaitGroup
		defer adapting.Wait()
		defer done.Store(true)
		adapting.Go(func() {
			for !done.Load() {
				n.starvation.note(time.Now())
				n.starvation.adaptTimeouts()
				n.starvation.note(time.Time{})
				n.starvation.adaptTimeouts()
			}
		})
		for round := range 200_000 {
			want := round%2 == 0
			n.configureSnapshots(want, false)
			if due := n.raft.ReloadableConfig().SnapshotThreshold == 1; due != want {
				t.Fatalf("round %d: a snapshot is due = %t, want %t", round, due, want)
			}
		}
	})
}
