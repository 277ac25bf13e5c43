package cluster

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/internal/assert"
)

// simSlowVote is a flush with which a node needs longer than an election timeout to save its term and its vote.
const simSlowVote = 80 * time.Millisecond

// TestSimSlowHolderOfTheSecretsWins checks that no write overtakes a successor while it saves its vote. Raft saves the
// candidate's own vote and asks the others in the order of its configuration, so each position is a case of its own.
func TestSimSlowHolderOfTheSecretsWins(t *testing.T) {
	t.Parallel()
	for _, flush := range []time.Duration{simSlowVote, 110 * time.Millisecond} {
		for position := range 3 {
			t.Run(fmt.Sprintf("%v on node %d", flush, position), func(t *testing.T) {
				withSecrets(t, []simSecrets{noSecrets, noSecrets, noSecrets}, func(t *testing.T, c *simCluster, _ []*simNode) {
					holder := c.nodes[position]
					c.transferTo(c.others(holder)[1])
					c.setFlushes(simUsualFlush)
					setFlush(flush, holder)
					stop := c.load(1, 200*time.Millisecond)
					defer stop()
					time.Sleep(simSecretsCure)
					allSecrets.giveTo(holder)
					c.wantOneTransfer(holder)
					wantOnlyRedirects(t, stop())
				})
			})
		}
	}
}

func TestSimOperatorTransfersToASlowNode(t *testing.T) {
	t.Parallel()
	withUsualDisks(t, 3, func(t *testing.T, c *simCluster, _ *simNode) {
		next := c.nodes[0] // it saves its own vote before it asks any other node
		leader := c.nodes[1]
		c.transferTo(leader)
		c.setFlushes(simUsualFlush)
		setFlush(simSlowVote, next)
		stop := c.load(1, 100*time.Millisecond)
		defer stop()
		time.Sleep(peerFresh)
		c.wantElections(1, func() {
			_, err := leader.process.Load().TransferLeadership(t.Context(), string(next.id))
			assert.Must(t, err)
		})
		wantOnlyRedirects(t, stop())
	})
}

// TestSimLostSlowSuccessorCostsOneTimeout checks that writes do not wait for a vote that never began.
func TestSimLostSlowSuccessorCostsOneTimeout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newSimCluster(t, 3, 2)
		var next *simNode
		sent := c.net.sent
		c.net.sent = func(command any) {
			if _, ok := command.(*raft.TimeoutNowRequest); ok {
				c.isolate(next)
			}
			sent(command)
		}
		c.form()
		leader := c.healthyLeader()
		next = c.others(leader)[0]
		setFlush(simSlowVote, next)
		defer c.load(1, 100*time.Millisecond)()
		time.Sleep(peerFresh)
		lost := c.writesLost(func() {
			_, err := leader.process.Load().TransferLeadership(t.Context(), string(next.id))
			wantRefused(t, err, ReasonNotCaughtUp, "did not start an election")
		})
		if lost > baseElectionTimeout {
			t.Errorf("no write for %v, want at most %v", lost, baseElectionTimeout)
		}
	})
}

// TestSimStopWithSlowSuccessors stops a leader in the same steps as the server does, and with the same time limits.
func TestSimStopWithSlowSuccessors(t *testing.T) {
	t.Parallel()
	const (
		drainLimit = 7 * time.Second
		closeLimit = 3 * time.Second
	)
	for _, flushMs := range []time.Duration{80, 250, 600, 1000, 1500, 1900} {
		for _, writers := range []int{0, 2} {
			flush := flushMs * time.Millisecond
			t.Run(fmt.Sprintf("%v with %d writers", flush, writers), func(t *testing.T) {
				withUsualDisks(t, 3, func(t *testing.T, c *simCluster, _ *simNode) {
					leader := c.nodes[2] // a successor asks it last
					c.transferTo(leader)
					c.setFlushes(flush)
					setFlush(simUsualFlush, leader)
					for range recentFlushes {
						c.write(time.Minute)
					}
					defer c.load(writers, 100*time.Millisecond)()
					time.Sleep(time.Second)

					n := leader.process.Load()
					began := time.Now()
					n.Drain()
					if took := time.Since(began); took > drainLimit {
						t.Errorf("draining took %v, want at most %v", took, drainLimit)
					}
					ctx, cancel := context.WithTimeout(t.Context(), closeLimit)
					defer cancel()
					if err := n.Shutdown(ctx); err != nil {
						t.Error(err)
					}
					c.stop(leader)
				})
			})
		}
	}
}
