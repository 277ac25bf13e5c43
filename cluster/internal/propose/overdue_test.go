package propose

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestWhichAbandonedWritesAreOverdue(t *testing.T) {
	t.Parallel()
	nothing := func(*bench) {}
	propose := func(b *bench) { b.p.nextBatch() }
	freeTheLock := func(b *bench) {
		b.commitAll()
		b.enqueue(Call{Command: fsm.Release{ID: record("1"), Token: tokenOf("holder")}})
		propose(b)
	}
	for name, c := range map[string]struct {
		key     string // "1" is locked
		advance func(*bench)
		waited  time.Duration
		want    bool
	}{
		"queued":                {"2", nothing, time.Second, true},
		"in flight":             {"2", propose, time.Second, true},
		"an impatient caller":   {"2", propose, 999 * time.Millisecond, false},
		"waiting for a lock":    {"1", (*bench).commitAll, 5 * time.Second, false},
		"about to get the lock": {"1", freeTheLock, 5 * time.Second, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, _ := heldBench(t, 0)
				pr := b.enqueue(waiting(claim(record(c.key), "caller")))
				c.advance(b)
				ctx, cancel := context.WithCancel(t.Context())
				time.AfterFunc(c.waited, cancel)
				assert.Equal(t, "overdue", errors.Is(b.p.await(ctx, pr), ErrOverdue), c.want)
			})
		})
	}
}

func TestClaimThatWaitsForItsTurnIsOverdue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newSlowBench(t)
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(OverdueAfter+time.Millisecond, cancel)
		b.paced(claimOf("a"), claimOf("b"), claimOf("c"), claimOf("d"))
		_, _, err := b.p.ProposePaced(ctx, []Call{{Command: claimOf("e"), Patient: true}}, func(fsm.Claim) bool { return true })
		assert.Equal(t, "overloaded", errors.Is(err, ErrOverloaded), true)
		assert.Equal(t, "overdue", errors.Is(err, ErrOverdue), true)
	})
}

func TestShortAttemptsCountTogetherBehindASlowEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		isOverdue := func(key string) bool {
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(600*time.Millisecond, cancel)
			_, _, err := b.p.Propose(ctx, []Call{{Command: claimOf(key)}})
			return errors.Is(err, ErrOverdue)
		}
		b.enqueue(Call{Command: claimOf("slow")})
		slow := b.p.nextBatch()
		assert.Equal(t, "the first attempt", isOverdue("a"), false)
		assert.Equal(t, "the second attempt", isOverdue("a"), true)
		assert.Equal(t, "another record", isOverdue("b"), false)
		b.apply(slow)
		assert.Equal(t, "an attempt after the commit", isOverdue("a"), false)
	})
}
