package cluster

import (
	"testing"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// TestSimWaitersOfAProtectedLock: when the lock lapses, each waiting claim gets its own result, in the order of arrival.
func TestSimWaitersOfAProtectedLock(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 1, func(t *testing.T, c *simCluster) {
		leader := c.waitLeader()
		holder := simClaim("k", "holder", 2*time.Second)
		holder.AtMostOnce = true
		assert.Equal(t, "the holder's outcome", c.propose(leader, time.Second, holder, 0).result.Outcome, fsm.Granted)

		waiters := []struct {
			owner                 string
			atMostOnce, reconcile bool
			want                  fsm.Outcome
		}{
			{"plain", false, false, fsm.Blocked},
			{"protected", true, false, fsm.Blocked},
			{"first reconciler", false, true, fsm.Granted},
			{"second reconciler", false, true, fsm.InProgress},
			{"late and plain", false, false, fsm.InProgress},
		}
		var answers []chan *simOp
		for _, w := range waiters {
			claim := simClaim("k", w.owner, time.Minute)
			claim.AtMostOnce, claim.Reconcile = w.atMostOnce, w.reconcile
			answer := make(chan *simOp, 1)
			answers = append(answers, answer)
			go func() { answer <- c.propose(leader, time.Minute, claim, 10*time.Second) }()
			time.Sleep(100 * time.Millisecond)
		}
		for i, w := range waiters {
			o := <-answers[i]
			waited := o.ret.Sub(o.call)
			if o.err != nil || o.result.Outcome != w.want || w.want != fsm.InProgress && waited > 3*time.Second {
				t.Errorf("want outcome %d as soon as the lock lapses: %v", w.want, o)
			}
		}
	})
}

// TestSimWithdrawalWakesAWaiter: the waiter does not have to wait for the end of the lease.
func TestSimWithdrawalWakesAWaiter(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 1, func(t *testing.T, c *simCluster) {
		leader := c.waitLeader()
		holder := simClaim("k", "holder", time.Minute)
		holder.AtMostOnce = true
		c.propose(leader, time.Second, holder, 0)
		answer := make(chan *simOp, 1)
		go func() { answer <- c.propose(leader, time.Minute, simClaim("k", "waiter", time.Minute), 10*time.Second) }()
		time.Sleep(time.Second)
		c.propose(leader, time.Second, fsm.Withdraw{ID: holder.ID, Owner: holder.Owner}, 0)
		if o := <-answer; o.result.Outcome != fsm.Granted || o.ret.Sub(o.call) > 2*time.Second {
			t.Errorf("want the lock at once: %v", o)
		}
	})
}
