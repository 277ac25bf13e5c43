package propose

import (
	"math"
	"testing"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// One command holds a limited number of counts. The rest follows in the next entries, and nothing twice.
func TestUsageIsTakenInParts(t *testing.T) {
	t.Parallel()
	tl := newUsageBuffer()
	tl.Hurry(true)
	want := int64(0)
	for i := range fsm.TenantID(2*fsm.MaxUsageCounts + 1) {
		tl.Count(i+1, fsm.MeterReplays, int64(i)+1)
		tl.Use(i+1, "key", int64(i))
		want += int64(i) + 1
	}
	got, parts := int64(0), 0
	for {
		c, ok := tl.take()
		if !ok {
			break
		}
		if err := fsm.Validate(fsm.Encode(c)); err != nil {
			t.Fatal(err)
		}
		for _, n := range c.Counts {
			got += n.Count
		}
		parts++
	}
	if got != want || parts != 3 {
		t.Errorf("%d in %d parts, want %d in 3", got, parts, want)
	}
}

// What rode in an entry that was not applied rides in the next one; what may have been applied does not.
func TestUsageOfAFailedEntry(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		err  error
		want int64
	}{"not applied": {ErrBusy, 2}, "unknown": {ErrOutcomeUnknown, 0}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBench(t)
			b.p.Usage.Count(1, fsm.MeterReplays, 2)
			b.enqueue(Call{Command: claim(record("1"), "a")})
			b.p.discard(b.p.nextBatch(), tt.err)
			b.call(claim(record("2"), "a"))
			got := int64(0)
			for _, day := range b.m.UsageDays(1, 0, math.MaxInt32) {
				got += day.Count(fsm.MeterReplays)
			}
			if got != tt.want {
				t.Errorf("%d replays counted, want %d", got, tt.want)
			}
		})
	}
}

// Once another node leads, what this one counted is no entry's of its own any more.
func TestUsageOfADeposedLeader(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.p.Usage.Count(1, fsm.MeterReplays, 2)
	b.p.Usage.Use(1, "key", 1)
	b.p.Revoke()
	if b.p.Usage.Due(0) {
		t.Error("it is still there")
	}
}

// Uses of keys wait until they have been collected for a while, for an entry that brings them is dear; counts do not.
func TestUsesOfKeysWait(t *testing.T) {
	t.Parallel()
	tl := newUsageBuffer()
	tl.Use(1, "key", 1)
	if c, ok := tl.take(); ok {
		t.Errorf("took %+v at once", c)
	}
	tl.Count(1, fsm.MeterReplays, 1)
	taken, ok := tl.take()
	assert.Equal(t, "take found something after a count", ok, true)
	assert.Equal(t, "counts taken", len(taken.Counts), 1)
	assert.Equal(t, "uses taken before the delay", len(taken.Uses), 0)
	tl.usedSince = tl.usedSince.Add(-UsageDelay)
	if c, ok := tl.take(); !ok || len(c.Uses) != 1 {
		t.Errorf("took %+v, want the use", c)
	}
	if tl.Due(0) {
		t.Error("something is left")
	}
}

// What was counted before a backup was restored is of tenants that may be others now.
func TestUsageOfARestoredState(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.p.Usage.Count(1, fsm.MeterReplays, 2)
	b.p.OnRestore(b.index + 10)
	if b.p.Usage.Due(0) {
		t.Error("it is still there")
	}
}
