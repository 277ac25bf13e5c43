package propose

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// response is what a caller of Propose got, and after how long.
type response struct {
	results []fsm.Result
	after   time.Duration
}

// send proposes as a handler does. It returns when the calls are queued.
func (b *bench) send(calls ...Call) <-chan response {
	got := make(chan response, 1)
	start := time.Now()
	go func() {
		results, _, err := b.p.Propose(b.t.Context(), calls)
		assert.NoError(b.t, "Propose", err)
		got <- response{results, time.Since(start)}
	}()
	synctest.Wait()
	return got
}

func wantResponse(t *testing.T, got <-chan response, after time.Duration, outcomes ...fsm.Outcome) []fsm.Result {
	t.Helper()
	r := <-got
	assert.Equal(t, "time until the response", r.after, after)
	assert.MustEqual(t, "results", len(r.results), len(outcomes))
	for i, want := range outcomes {
		assert.Equal(t, fmt.Sprint("outcome of call ", i), r.results[i].Outcome, want)
	}
	return r.results
}

// leased returns a claim that waits as long as it may.
func leased(key, owner string, leaseMs int64) Call {
	c := claim(record(key), owner)
	c.LeaseMs = leaseMs
	return waiting(c)
}

const longLeaseMs = 600_000

// withBusyKey runs a subtest in virtual time, in which "holder" has the lock of the key "busy".
func withBusyKey(t *testing.T, name string, f func(*testing.T, *bench)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			b := newBench(t)
			b.call(leased("busy", "holder", longLeaseMs).Command)
			f(t, b)
		})
	})
}

var releaseBusy = fsm.Release{ID: record("busy"), Token: tokenOf("holder")}

func TestBatchWaitsForHalfALease(t *testing.T) {
	t.Parallel()
	busy := leased("busy", "w", 60_000)
	withBusyKey(t, "the shortest lease counts", func(t *testing.T, b *bench) {
		got := b.send(leased("free", "w", 2_000), leased("other", "w", 9_000), busy)
		b.commitAll()
		results := wantResponse(t, got, time.Second, fsm.Granted, fsm.Granted, fsm.InProgress)
		assert.Equal(t, "LeaseMs", results[0].LeaseMs, 2_000)
	})
	for name, leaseMs := range map[string]int64{"default lease": 60_000, "endless lease": fsm.NeverMs} {
		withBusyKey(t, name, func(t *testing.T, b *bench) {
			got := b.send(leased("free", "w", leaseMs), busy)
			b.commitAll()
			wantResponse(t, got, MaxWait, fsm.Granted, fsm.InProgress)
		})
	}
	withBusyKey(t, "renewal", func(t *testing.T, b *bench) {
		b.call(leased("own", "w", longLeaseMs).Command)
		got := b.send(Call{Command: fsm.Renew{ID: record("own"), Token: tokenOf("w"), LeaseMs: 4_000}}, busy)
		b.commitAll()
		wantResponse(t, got, 2*time.Second, fsm.Renewed, fsm.InProgress)
	})
	withBusyKey(t, "grant after a wait", func(t *testing.T, b *bench) {
		b.call(leased("other", "holder", longLeaseMs).Command)
		got := b.send(leased("busy", "w", 2_000), leased("other", "w", 60_000))
		b.commitAll()
		time.Sleep(10 * time.Second)
		b.call(releaseBusy)
		wantResponse(t, got, 11*time.Second, fsm.Granted, fsm.InProgress)
	})
	withBusyKey(t, "slow commit", func(t *testing.T, b *bench) {
		got := b.send(leased("free", "w", 2_000), busy)
		next := b.p.nextBatch()
		entry := fsm.EncodeEntry(b.p.cfg.NowMs(), next.id, next.frames()...)
		time.Sleep(1_500 * time.Millisecond)
		e, results, err := b.m.Apply(b.index+1, 1, entry)
		assert.Must(t, err)
		b.p.OnApply(b.index+1, 1, e, results)
		wantResponse(t, got, 1_500*time.Millisecond, fsm.Granted, fsm.InProgress)
	})
	withBusyKey(t, "the wait ends during an entry that grants the lock", func(t *testing.T, b *bench) {
		got := b.send(leased("free", "w", 2_000), busy)
		b.commitAll()
		time.Sleep(900 * time.Millisecond)
		b.enqueue(Call{Command: releaseBusy})
		next := b.p.nextBatch()
		time.Sleep(200 * time.Millisecond)
		b.apply(next)
		wantResponse(t, got, 1_100*time.Millisecond, fsm.Granted, fsm.Granted)
	})
}

func TestBatchNeverWaitsForItsOwnLock(t *testing.T) {
	t.Parallel()
	withBusyKey(t, "free key", func(t *testing.T, b *bench) {
		got := b.send(leased("free", "v", 2_000), leased("free", "w", 2_000))
		b.commitAll()
		wantResponse(t, got, 0, fsm.Granted, fsm.InProgress)
	})
	withBusyKey(t, "released key", func(t *testing.T, b *bench) {
		got := b.send(leased("busy", "v", 2_000), leased("busy", "w", 2_000))
		b.commitAll()
		b.call(releaseBusy)
		results := wantResponse(t, got, 0, fsm.Granted, fsm.InProgress)
		assert.Equal(t, "LeaseRemainingMs", results[1].LeaseRemainingMs, 2_000)
	})
	withBusyKey(t, "one owner", func(t *testing.T, b *bench) {
		got := b.send(leased("busy", "w", 2_000), leased("busy", "w", 2_000))
		b.commitAll()
		b.call(releaseBusy)
		results := wantResponse(t, got, 0, fsm.Granted, fsm.Granted)
		assert.Equal(t, "fence of the second claim", results[1].Fence, results[0].Fence)
	})
}

func TestStopWaiting(t *testing.T) {
	t.Parallel()
	stoppable := func(key string, stop chan struct{}) Call {
		c := leased(key, "w", 60_000)
		c.StopWaiting = stop
		return c
	}
	withBusyKey(t, "before the first entry", func(t *testing.T, b *bench) {
		stop := make(chan struct{})
		close(stop)
		got := b.send(stoppable("free", stop), stoppable("busy", stop))
		time.Sleep(3 * time.Second) // a slow disk
		b.commitAll()
		wantResponse(t, got, 3*time.Second, fsm.Granted, fsm.InProgress)
	})
	withBusyKey(t, "during the wait", func(t *testing.T, b *bench) {
		stop := make(chan struct{})
		got := b.send(stoppable("busy", stop))
		b.commitAll()
		time.Sleep(time.Second)
		close(stop)
		wantResponse(t, got, time.Second, fsm.InProgress)
	})
}

// TestRepeatedClaimIsWoken has an owner repeat a claim whose response will never arrive. Another claim has lined up in between.
func TestRepeatedClaimIsWoken(t *testing.T) {
	t.Parallel()
	withBusyKey(t, "release", func(t *testing.T, b *bench) {
		var claims []*proposal
		for _, owner := range []string{"first", "second", "first"} {
			claims = append(claims, b.enqueue(leased("busy", owner, 60_000)))
			b.commitAll()
		}
		b.call(releaseBusy)
		lost := b.wantOutcome("the lost claim", claims[0], fsm.Granted)
		repeated := b.wantOutcome("the repeated claim", claims[2], fsm.Granted)
		assert.Equal(t, "fence", repeated.Fence, lost.Fence)
		b.wantOpen("the other owner's claim", claims[1])
	})
}

// TestRepeatedClaimGetsTheWholeLease has the first copy of a claim take a lock over just after its caller has left.
func TestRepeatedClaimGetsTheWholeLease(t *testing.T) {
	t.Parallel()
	withBusyKey(t, "takeover", func(t *testing.T, b *bench) {
		b.call(leased("key", "holder", 2_000).Command)
		lost := b.enqueue(leased("key", "w", 60_000))
		repeated := b.enqueue(leased("key", "w", 60_000))
		b.commitAll()
		time.Sleep(3 * time.Second)
		next := b.p.nextBatch()
		b.leave(lost, ErrOutcomeUnknown)
		b.apply(next)
		b.commitAll()
		assert.Equal(t, "LeaseMs", b.wantOutcome("the repeated claim", repeated, fsm.Granted).LeaseMs, 60_000)
	})
}

func (b *bench) countedReplays() (count int64) {
	for _, day := range b.m.UsageDays(1, 0, 1<<30) {
		count += day.Count(fsm.MeterReplays)
	}
	return count
}

func TestWaitersCountAsReplays(t *testing.T) {
	t.Parallel()
	withBusyKey(t, "one of them shares the entry of the save", func(t *testing.T, b *bench) {
		for i := range 9 {
			b.enqueue(leased("busy", fmt.Sprint("waiter ", i), 60_000))
		}
		b.commitAll()
		b.enqueue(Call{Command: complete(record("busy"), "1")})
		b.enqueue(leased("busy", "late", 60_000))
		b.commitAll()
		b.enqueue() // carries the counts
		b.commitAll()
		assert.Equal(t, "replays", b.countedReplays(), 10)
	})
}

func TestWaiterReportsTheRenewedLease(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ firstMs, renewedMs, wantMs int64 }{
		"longer":       {2_000, 60_000, 57_000},
		"shorter":      {60_000, 10_000, 7_000},
		"endless":      {2_000, fsm.NeverMs, fsm.NeverMs},
		"ending again": {fsm.NeverMs, 60_000, 57_000},
	} {
		withBusyKey(t, name, func(t *testing.T, b *bench) {
			b.call(leased("key", "holder", c.firstMs).Command)
			got := b.send(Call{Command: claim(record("key"), "w"), Wait: 4 * time.Second})
			b.commitAll()
			time.Sleep(time.Second)
			b.call(fsm.Renew{ID: record("key"), Token: tokenOf("holder"), LeaseMs: c.renewedMs})
			result := wantResponse(t, got, 4*time.Second, fsm.InProgress)[0]
			assert.Equal(t, "LeaseRemainingMs", result.LeaseRemainingMs, c.wantMs)
			assert.Equal(t, "RetryAfterMs", result.RetryAfterMs, fsm.RetryDelayMs)
		})
	}
}
