package propose

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// pacedCall is the outcome of ProposePaced.
type pacedCall struct {
	done    chan struct{}
	results []fsm.Result
	err     error
}

// newSlowBench returns a proposer that expects to finish one job each second.
func newSlowBench(t *testing.T) *bench {
	b := newBench(t)
	b.p.pacer.commits.add(time.Second)
	b.p.pacer.commits.add(time.Second)
	b.p.pacer.costs.learn(record(""), maxBatchBytes)
	return b
}

func (b *bench) paced(commands ...fsm.Command) *pacedCall {
	var calls []Call
	for _, cmd := range commands {
		calls = append(calls, Call{Command: cmd})
	}
	c := &pacedCall{done: make(chan struct{})}
	go func() {
		defer close(c.done)
		isNew := func(claim fsm.Claim) bool { return b.m.MayGrant(claim, false, 0) }
		c.results, _, c.err = b.p.ProposePaced(b.t.Context(), calls, isNew)
	}()
	synctest.Wait()
	return c
}

func (b *bench) wantOutcomes(c *pacedCall, want ...fsm.Outcome) {
	b.t.Helper()
	b.commitAll()
	<-c.done
	if c.err != nil {
		b.t.Fatal(c.err)
	}
	for i := range want {
		assert.Equal(b.t, fmt.Sprint("outcome ", i), c.results[i].Outcome, want[i])
	}
}

func claimOf(key string) fsm.Command { return claim(record(key), "owner") }

func TestOverloadLeavesOutOnlyNewClaims(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newSlowBench(t)
		first := b.paced(claimOf("a"), claimOf("b"), claimOf("c"), claimOf("d"), claimOf("e"))
		b.wantOutcomes(first, fsm.Granted, fsm.Granted, fsm.Granted, fsm.Granted, fsm.NotProposed)

		mixed := b.paced(claimOf("f"), claimOf("a"), complete(record("a"), "1"), claimOf("g"), claimOf("a"), claim(record("b"), "rival"))
		b.wantOutcomes(mixed, fsm.NotProposed, fsm.Granted, fsm.Stored, fsm.NotProposed, fsm.Cached, fsm.InProgress)

		assert.Equal(t, "the error of a single claim", b.paced(claimOf("h")).err, ErrOverloaded)
		for _, key := range []string{"e", "f", "g", "h"} {
			assert.Equal(t, "the state of "+key, b.state(record(key)), fsm.StateAbsent)
		}
		assert.Equal(t, "pending claims", len(b.p.pacer.pending), 0)
	})
}

func TestCopyOfAQueuedClaimIsNotRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newSlowBench(t)
		b.paced(claimOf("a"), claimOf("b"), claimOf("c"), claimOf("d"), claimOf("e"))
		repeated := b.paced(claimOf("a"))
		time.Sleep(maxClaimDelay)
		synctest.Wait()
		b.wantOutcomes(repeated, fsm.Granted)
	})
}

func TestRepetitionOfAClaimInFlightIsNotRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newSlowBench(t)
		original := b.enqueue(Call{Command: claimOf("x")})
		inFlight := b.p.nextBatch()
		b.leave(original, ErrOutcomeUnknown)
		b.paced(claimOf("a"), claimOf("b"), claimOf("c"), claimOf("d"), claimOf("e"))
		repeated := b.paced(claimOf("x"))
		b.apply(inFlight)
		b.wantOutcomes(repeated, fsm.Granted)
	})
}

func TestCancelledClaimsCostNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newSlowBench(t)
		gone, cancel := context.WithCancel(t.Context())
		cancel()
		for i := range 10 {
			b.p.ProposePaced(gone, []Call{{Command: claimOf(fmt.Sprint(i))}}, func(fsm.Claim) bool { return true })
		}
		b.wantOutcomes(b.paced(claimOf("a")), fsm.Granted)
	})
}

func TestClaimWaitsForItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newSlowBench(t)
		b.wantOutcomes(b.paced(claimOf("a"), claimOf("b"), claimOf("c")), fsm.Granted)
		late := b.paced(claimOf("d"))
		queued, _ := b.p.Queued()
		assert.Equal(t, "calls queued before their turn", queued, 0)
		time.Sleep(time.Second)
		synctest.Wait()
		b.wantOutcomes(late, fsm.Granted)
	})
}

func TestTimeoutInTheQueue(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	_, _, err := b.p.Propose(ctx, []Call{{Command: claimOf("a")}})
	assert.Equal(t, "the error", err, ErrQueuedTooLong)
	assert.Equal(t, "it is ErrUnavailable", errors.Is(err, ErrUnavailable), true)
}

func TestRenewalOvertakesSaves(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.call(claimOf("held"))
	for i := range 10 {
		b.enqueue(Call{Command: complete(record(fmt.Sprint(i)), strings.Repeat("1", 200_000))})
	}
	renewal := b.enqueue(Call{Command: fsm.Renew{ID: record("held"), Token: tokenOf("owner"), KeepLease: true}})
	b.commit()
	b.wantOutcome("the renewal", renewal, fsm.Renewed)
}

func TestBatchesFillTheEntries(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.sizes = nil
	for i := range 4 {
		var saves []Call
		for j := range 20 {
			saves = append(saves, Call{Command: complete(record(fmt.Sprint(i, j)), strings.Repeat("1", 8000))})
		}
		b.enqueue(saves...)
	}
	b.commitAll()
	assert.Equal(t, "calls in each entry", fmt.Sprint(b.sizes), "[40 40]")
}

func TestCostsAreBounded(t *testing.T) {
	t.Parallel()
	p := newPacer()
	for i := range 5 * maxCosts {
		p.admitAll(time.Now(), []Call{{Command: complete(fsm.RecordID{Tenant: 1, Scope: fmt.Sprint(i)}, "1")}})
	}
	if got := len(p.costs.recent) + len(p.costs.older); got > 2*maxCosts {
		t.Errorf("got %d costs, want at most %d", got, 2*maxCosts)
	}
}
