package cluster

import (
	"testing"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// TestSimClientsEndTakeovers checks that the clients of the random histories reach every case of rule L8.
func TestSimClientsEndTakeovers(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 1, func(t *testing.T, c *simCluster) {
		c.waitLeader()
		history := &simHistory{}
		client := newSimClient(c, history, 0)
		for i := range 20 {
			client.takeOver(i%2 == 0)
		}
		history.check(t, c.journal)
		endings := c.journal.check(t)
		if min(endings.lapsedTakeovers, endings.freedTakeovers, endings.refusedDeletions) == 0 {
			t.Errorf("the journal has %+v, want some of each", endings)
		}
	})
}

// TestSimReleasedTakeoverWakesAWaiter: the waiter takes the lock over without waiting for the end of the lease.
func TestSimReleasedTakeoverWakesAWaiter(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 1, func(t *testing.T, c *simCluster) {
		leader := c.waitLeader()
		reconcile := func(owner string, lease time.Duration) *simOp {
			claim := simClaim("k", owner, lease)
			claim.Reconcile = true
			return c.propose(leader, time.Minute, claim, 10*time.Second)
		}
		reconcile("crashed", time.Second)
		holder := reconcile("holder", time.Minute)
		answer := make(chan *simOp, 1)
		go func() { answer <- reconcile("waiter", time.Minute) }()
		time.Sleep(time.Second)
		c.propose(leader, time.Second, fsm.Release{ID: holder.id, Token: holder.result.Token}, 0)
		if o := <-answer; o.result.Attempt != 3 || o.ret.Sub(o.call) > 2*time.Second {
			t.Errorf("want the second takeover at once: %v", o)
		}
	})
}

// TestSimModelEndsProtectedLocks checks the checker, with the cases of rule L8.
func TestSimModelEndsProtectedLocks(t *testing.T) {
	t.Parallel()
	token := simToken()
	now := time.Now()
	takeover := simState{
		state: fsm.StateLocked, token: token, until: now.Add(time.Minute).UnixNano(), fingerprint: "f", protected: true, takenOver: true,
	}
	lapsed := takeover
	lapsed.until = now.UnixNano()
	lapsed.fingerprint = ""
	begun := takeover
	begun.newAttempt = true
	plain := takeover
	plain.protected = false
	release := fsm.Release{Token: token}

	for _, c := range []struct {
		name    string
		state   simState
		command fsm.Command
		outcome fsm.Outcome
		allowed bool
		want    simState
	}{
		{"a released takeover lapses", takeover, release, fsm.OK, true, lapsed},
		{"a new attempt frees the key", begun, release, fsm.OK, true, simState{}},
		{"a plain takeover frees the key", plain, release, fsm.OK, true, simState{}},
		{"a live protected lock is deleted", takeover, fsm.Delete{}, fsm.Deleted, false, simState{}},
		{"a live protected lock refuses a deletion", takeover, fsm.Delete{}, fsm.Conflict, true, takeover},
		{"its state deletes it", takeover, fsm.Delete{IfState: fsm.StateLocked}, fsm.Deleted, true, simState{}},
		{"it refuses its state", takeover, fsm.Delete{IfState: fsm.StateLocked}, fsm.Conflict, false, simState{}},
		{"a lapsed lock is deleted", lapsed, fsm.Delete{}, fsm.Deleted, true, simState{}},
		{"a plain lock refuses a deletion", plain, fsm.Delete{}, fsm.Conflict, false, simState{}},
	} {
		t.Run(c.name, func(t *testing.T) {
			result := fsm.Result{Outcome: c.outcome, Existed: c.outcome != fsm.Conflict}
			got, allowed := c.state.step(&simOp{command: c.command, call: now, ret: now, result: result})
			assert.Equal(t, "allowed", allowed, c.allowed)
			if allowed {
				assert.Equal(t, "the next state", got, c.want)
			}
		})
	}
}
