package cluster

import (
	"context"
	"testing"
	"time"
)

// TestSimHangUpHidesTheLeaderUntilItResponds has a follower whose connection to a healthy leader breaks.
func TestSimHangUpHidesTheLeaderUntilItResponds(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 1, func(t *testing.T, c *simCluster) {
		leader := c.healthyLeader()
		node := c.others(leader)[0]
		follower := node.process.Load()
		c.net.delay(leader.addr, node.addr, simPoll)
		time.Sleep(peerFresh + pingEvery/2)

		follower.peers.noteHangUp(leader.id)
		if _, known := follower.Leader(); known {
			t.Error("the follower still knows a leader that has hung up")
		}
		ctx, cancel := context.WithTimeout(t.Context(), pingEvery/4)
		defer cancel()
		if _, known := follower.WaitLeader(ctx); !known {
			t.Error("the follower does not know the leader again before its next regular ping")
		}
	})
}
