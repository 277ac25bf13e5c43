package cluster

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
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
				n.raftTimeouts.noteStarvation(time.Now())
				n.raftTimeouts.adaptTimeouts()
				n.raftTimeouts.noteStarvation(time.Time{})
				n.raftTimeouts.adaptTimeouts()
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

func TestBackoffCountsTermsWithoutALeader(t *testing.T) {
	t.Parallel()
	var backoff electionBackoff
	for _, step := range []struct {
		name      string
		term      uint64
		hasLeader bool
		want      int
		wantRose  bool
	}{
		{name: "before the bootstrap"},
		{name: "the first term", term: 1},
		{name: "an election", term: 2, want: 1, wantRose: true},
		{name: "the same election", term: 2, want: 1},
		{name: "a jump over many terms", term: 40, want: 2, wantRose: true},
		{name: "a leader", term: 41, hasLeader: true},
		{name: "the leader is lost", term: 41},
		{name: "the next election", term: 42, want: 1, wantRose: true},
	} {
		got, rose := backoff.observe(step.term, step.hasLeader)
		assert.Equal(t, step.name+": terms", got, step.want)
		assert.Equal(t, step.name+": rose", rose, step.wantRose)
	}
}

func TestBackoffLengthensTimeouts(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	for _, c := range []struct {
		name                 string
		timeout, write, want time.Duration
		terms                int
	}{
		{name: "no election on a slow disk", timeout: 300 * ms, write: 600 * ms, want: 300 * ms},
		{name: "one term", timeout: 300 * ms, write: ms, terms: 1, want: 600 * ms},
		{name: "five terms", timeout: 300 * ms, write: ms, terms: 5, want: 9600 * ms},
		{name: "many terms", timeout: 300 * ms, write: ms, terms: 1000, want: 10 * time.Second},
		{name: "a large multiplier", timeout: 6 * time.Second, write: ms, terms: 1, want: 10 * time.Second},
		{name: "a slow disk", timeout: 300 * ms, write: 600 * ms, terms: 1, want: 3600 * ms},
		{name: "a very slow disk", timeout: 300 * ms, write: 4 * time.Second, terms: 1, want: 10 * time.Second},
	} {
		var backoff electionBackoff
		backoff.noteWrite(c.write)
		assert.Equal(t, c.name, backoff.lengthen(c.timeout, c.terms), c.want)
	}
}
