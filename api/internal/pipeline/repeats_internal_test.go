package pipeline

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/cluster"
)

// TestRepeatFollowsAPause, also if the next leader is there at once. The checker of histories relies on it.
func TestRepeatFollowsAPause(t *testing.T) {
	t.Parallel()
	s := bareServer(t, func(c *Config) { c.LeaderWait = time.Minute })
	n, _ := fakenode.New(t, "n1")
	synctest.Test(t, func(t *testing.T) {
		wait, began := leaderWait{c: &Caller{s: s, node: justElected{n}, ambiguous: true}}, time.Now()
		if !wait.next(t.Context()) || time.Since(began) < 50*time.Millisecond {
			t.Errorf("the wait ended after %v", time.Since(began))
		}
	})
}

// justElected learns of a leader as soon as somebody waits for one.
type justElected struct{ *fakenode.Node }

func (justElected) Leader() (cluster.Peer, bool) { return cluster.Peer{}, false }

func (justElected) WaitLeader(context.Context) (cluster.Peer, bool) {
	return cluster.Peer{ID: "n2"}, true
}
