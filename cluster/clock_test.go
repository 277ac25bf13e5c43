package cluster

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

var epoch = time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC)

// checkClock fails unless the clock shows want, give or take tolerance.
func checkClock(t *testing.T, c *clusterClock, want time.Time, tolerance time.Duration) {
	t.Helper()
	if off := c.now().Sub(want); off.Abs() > tolerance {
		t.Fatalf("the clock is %v off", off)
	}
}

func TestClockSetRunsAtRealTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var c clusterClock
		if _, term := c.reading(); term != 0 {
			t.Fatal("a clock that was never set is sure of itself")
		}
		c.set(epoch, 2)
		time.Sleep(time.Hour)
		now, term := c.reading()
		want := epoch.Add(time.Hour)
		assert.Equal(t, "term", term, 2)
		if !now.Equal(want) {
			t.Errorf("reading after an hour = %v, want %v", now, want)
		}
		assert.Equal(t, "nowMs after an hour", c.nowMs(), want.UnixMilli())
	})
}

func TestClockCarry(t *testing.T) {
	t.Parallel()
	type answer struct {
		leader        time.Duration // what the leader showed, after the follower's epoch
		asked, travel time.Duration
	}
	for name, tc := range map[string]struct {
		term    uint64 // of the clock before the answer, which is of term 2
		answer  answer
		want    time.Duration // at the moment of the answer's arrival
		ignored bool
	}{
		"fast, ahead":           {2, answer{time.Hour, 0, time.Millisecond}, time.Hour, false},
		"fast, behind":          {2, answer{-time.Hour, 0, time.Millisecond}, -time.Hour, false},
		"at the limit, behind":  {2, answer{-time.Hour, 0, maxCarryDelay}, -time.Hour, false},
		"slow, behind":          {2, answer{-time.Hour, 0, maxCarryDelay + 1}, maxCarryDelay + 1, true},
		"slow, ahead":           {2, answer{time.Hour, 0, 10 * time.Second}, time.Hour, false},
		"slow, but the first":   {0, answer{-time.Hour, 0, 10 * time.Second}, -time.Hour, false},
		"slow, a later term":    {1, answer{-time.Hour, 0, 10 * time.Second}, -time.Hour, false},
		"an earlier term":       {3, answer{time.Hour, 0, time.Millisecond}, time.Millisecond, true},
		"slow, as long as away": {2, answer{10 * time.Second, 0, 10 * time.Second}, 10 * time.Second, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				var c clusterClock
				if tc.term != 0 {
					c.set(epoch, tc.term)
				}
				asked := time.Now()
				time.Sleep(tc.answer.travel)
				c.carry(epoch.Add(tc.answer.leader), 2, asked, time.Now())
				checkClock(t, &c, epoch.Add(tc.want), 0)
				if _, term := c.reading(); term == 0 {
					t.Fatal("a carried clock is not sure of itself")
				}
				// From then on it coasts, unless the answer was of no use.
				time.Sleep(time.Minute)
				slow := time.Minute / 1000
				if tc.ignored {
					slow = 0
				}
				checkClock(t, &c, epoch.Add(tc.want+time.Minute-slow), time.Microsecond)
			})
		})
	}
}

// TestClockCoasts: the clock of a former leader falls behind by as much as a leader's may.
func TestClockCoasts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var c clusterClock
		c.set(epoch, 2)
		time.Sleep(time.Hour)
		c.runSlow()
		checkClock(t, &c, epoch.Add(time.Hour), 0)
		time.Sleep(1000 * time.Second)
		checkClock(t, &c, epoch.Add(time.Hour+999*time.Second), time.Microsecond)
	})
}

func TestClockRaise(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var c clusterClock
		c.raise(epoch.UnixMilli())
		if now, term := c.reading(); term != 0 || !now.Equal(epoch) {
			t.Fatalf("a stamp says nothing of its age, yet: %v, term %d", now, term)
		}
		c.set(epoch, 2)
		time.Sleep(time.Second)
		c.raise(epoch.UnixMilli()) // the past
		checkClock(t, &c, epoch.Add(time.Second), 0)
		c.raise(epoch.Add(time.Minute).UnixMilli())
		checkClock(t, &c, epoch.Add(time.Minute), 0)
	})
}

// TestClockStampsNeverGoBack moves a clock in every way there is and stamps entries with it: what the state machine
// has committed never falls, and no instant is skipped over that nobody carried or stamped.
func TestClockStampsNeverGoBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var c clusterClock
		c.set(epoch, 2)
		m := fsm.New(fsmConfig())
		random := rand.New(rand.NewPCG(1, 2))
		highest := epoch
		for index := uint64(1); index < 2_000; index++ {
			switch at := c.now().Add(time.Duration(random.Int64N(int64(2*time.Hour))) - time.Hour); random.IntN(4) {
			case 0:
				c.runSlow()
			case 1:
				c.carry(at, 2, time.Now(), time.Now())
			case 2:
				c.raise(at.UnixMilli())
			case 3:
				time.Sleep(time.Duration(random.Int64N(int64(time.Second))))
			}
			if now := c.now(); now.After(highest) {
				highest = now
			}
			before := m.ClockMs()
			if _, _, err := m.Apply(index, 1, fsm.EncodeEntry(c.nowMs(), fsm.BatchID{})); err != nil {
				t.Fatal(err)
			}
			if m.ClockMs() < before || m.ClockMs() > highest.UnixMilli() {
				t.Fatalf("entry %d: from %d to %d, highest shown %d", index, before, m.ClockMs(), highest.UnixMilli())
			}
		}
	})
}

func TestMedianTime(t *testing.T) {
	t.Parallel()
	at := func(minutes ...int) (ts []time.Time) {
		for _, m := range minutes {
			ts = append(ts, epoch.Add(time.Duration(m)*time.Minute))
		}
		return ts
	}
	for _, tc := range []struct {
		ts   []time.Time
		want int
	}{
		{at(7), 7},
		{at(9, 2), 2}, // the lower one
		{at(9, 2, 5), 5},
		{at(600, 2, -600), 2},
		{at(4, 3, 2, 1), 2},
	} {
		given := tc.ts[0]
		if got := medianTime(tc.ts); !got.Equal(at(tc.want)[0]) {
			t.Errorf("median of %v: %v", tc.ts, got)
		}
		if !tc.ts[0].Equal(given) {
			t.Error("the argument was sorted in place")
		}
	}
}

func TestCarriedClock(t *testing.T) {
	t.Parallel()
	made := PingReply{ID: "a", Clock: epoch.Add(99 * time.Hour), Epoch: 2} // up, by a node that knows nothing
	carried := func(id raft.ServerID, epochOfState uint64, clock time.Duration) PingReply {
		return PingReply{ID: id, Clock: epoch.Add(clock), ClockTerm: 5, Epoch: epochOfState}
	}
	for name, tc := range map[string]struct {
		replies []PingReply
		want    time.Duration // 0: none is carried
	}{
		"alone":               {nil, 0},
		"none is carried":     {[]PingReply{made, made}, 0},
		"one":                 {[]PingReply{made, carried("b", 2, -time.Minute)}, -time.Minute},
		"the latest":          {[]PingReply{carried("b", 2, -time.Hour), carried("c", 2, -time.Minute)}, -time.Minute},
		"of the state before": {[]PingReply{carried("b", 1, time.Hour), carried("c", 2, -time.Minute)}, -time.Minute},
		"of the term before":  {[]PingReply{{Clock: epoch.Add(time.Hour), ClockTerm: 4, Epoch: 2}}, 0},
		"of no such state":    {[]PingReply{carried("b", 1, time.Hour), carried("c", 3, time.Hour)}, 0},
	} {
		got, ok := carriedClock(tc.replies, 2, 5)
		assert.Equal(t, name+": carried", ok, tc.want != 0)
		if ok {
			assert.Equal(t, name+": time since the epoch", got.Sub(epoch), tc.want)
		}
	}
}
