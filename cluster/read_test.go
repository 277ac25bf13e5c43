package cluster

import (
	"context"
	"errors"
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestAskMajority(t *testing.T) {
	t.Parallel()
	const silent = math.MaxUint64
	for name, tc := range map[string]struct {
		terms         []uint64 // of the voters a, b, c …; 0 is unreachable
		first         string
		asked, agreed string
		took          time.Duration
		want          error
	}{
		"alone":                          {[]uint64{5}, "", "a", "a", 0, nil},
		"the first round":                {[]uint64{5, silent, 5}, "", "abc", "ac", 0, nil},
		"the last majority":              {[]uint64{5, 5, 5}, "ac", "ac", "ac", 0, nil},
		"one of it is silent":            {[]uint64{5, 5, silent}, "ac", "acb", "ab", confirmPatience, nil},
		"one of it is unreachable":       {[]uint64{5, 5, 0}, "ac", "acb", "ab", 0, nil},
		"one of it was removed":          {[]uint64{5, 5, 5}, "az", "abc", "ab", 0, nil},
		"it has become half of four":     {[]uint64{5, 5, silent, silent}, "ab", "abcd", "", time.Second, ErrUnavailable},
		"three of four":                  {[]uint64{5, 5, silent, 5}, "ab", "abcd", "abd", 0, nil},
		"all others are unreachable":     {[]uint64{5, 0, 0}, "ab", "abc", "", 0, ErrUnavailable},
		"silence":                        {[]uint64{5, silent, silent}, "ab", "abc", "", time.Second, ErrUnavailable},
		"a later term":                   {[]uint64{5, 6, 5}, "ab", "ab", "", 0, ErrNotLeader},
		"earlier terms do not count":     {[]uint64{5, 4, 4}, "ab", "abc", "", 0, ErrUnavailable},
		"a majority before a later term": {[]uint64{5, 5, 6}, "", "abc", "ab", 0, nil},
	} {
		servers := func(ids string) (all []raft.Server) {
			for _, id := range ids {
				all = append(all, raft.Server{ID: raft.ServerID(id)})
			}
			return all
		}
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				asked, start := "", time.Now()
				agreed, err := askMajority(ctx, 5, servers("abcd"[:len(tc.terms)]), servers(tc.first), func(s raft.Server, answers chan<- voterTerm) {
					asked += string(s.ID)
					if term := tc.terms[s.ID[0]-'a']; term != silent {
						answers <- voterTerm{s, term}
					}
				})
				assert.ErrorIs(t, "ask a majority", err, tc.want)
				assert.Equal(t, "asked", asked, tc.asked)
				assert.SliceEqual(t, "agreed", agreed, servers(tc.agreed))
				assert.Equal(t, "duration", time.Since(start), tc.took)
			})
		})
	}
}

// TestCoalescer: an answer is never older than the question. Whoever asks during a round gets the next one, which all
// of them share.
func TestCoalescer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var running tasks
		var rounds atomic.Int32
		c := coalescer{tasks: &running, timeout: time.Minute, round: func(context.Context) error {
			rounds.Add(1)
			time.Sleep(10 * time.Second)
			return nil
		}}
		start := time.Now()
		done := make(chan time.Duration, 102)
		ask := func() {
			go func() {
				if err := c.confirm(t.Context()); err != nil {
					t.Error(err)
				}
				done <- time.Since(start)
			}()
			synctest.Wait()
		}
		ask() // round one
		for range 100 {
			time.Sleep(time.Millisecond)
			ask() // all in round two
		}
		if took := <-done; took != 10*time.Second {
			t.Errorf("the first took %v", took)
		}
		for range 100 {
			if took := <-done; took != 20*time.Second {
				t.Errorf("one of the others took %v", took)
			}
		}
		if rounds.Load() != 2 {
			t.Errorf("%d rounds", rounds.Load())
		}
		time.Sleep(time.Minute)
		ask() // a fresh one
		if took := <-done; took != 90*time.Second {
			t.Errorf("the last took %v", took)
		}
		running.close()
		if err := c.confirm(t.Context()); !errors.Is(err, ErrClosed) {
			t.Errorf("after the end: %v", err)
		}
	})
}

// TestCoalescerGivesUp: a round has a deadline, and whoever is in more of a hurry does not wait for it.
func TestCoalescerGivesUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var running tasks
		c := coalescer{tasks: &running, timeout: time.Minute, round: func(ctx context.Context) error {
			<-ctx.Done()
			return ErrNotLeader
		}}
		start := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := c.confirm(ctx); !errors.Is(err, ErrUnavailable) || time.Since(start) != time.Second {
			t.Errorf("%v after %v", err, time.Since(start))
		}
		if err := c.confirm(t.Context()); !errors.Is(err, ErrNotLeader) || time.Since(start) != 2*time.Minute {
			t.Errorf("%v after %v", err, time.Since(start))
		}
		running.close()
	})
}

func TestStaleness(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var s staleness
		if got := s.bound(100); got.Known {
			t.Errorf("nothing was heard: %+v", got)
		}
		// hear takes an answer that was on its way for a second.
		hear := func(leaderApplied, applied uint64) {
			h := peerStatus{reply: PingReply{Applied: leaderApplied, QuorumAge: 200 * time.Millisecond}, asked: time.Now()}
			time.Sleep(time.Second)
			h.at = time.Now()
			s.heard(h, applied)
		}
		check := func(applied uint64, want time.Duration) {
			t.Helper()
			if got := s.bound(applied); !got.Known || got.Max != want {
				t.Errorf("%+v, want %v", got, want)
			}
		}
		hear(10, 9)
		if got := s.bound(9); got.Known {
			t.Errorf("not caught up with anything yet: %+v", got)
		}
		check(10, 1200*time.Millisecond)
		time.Sleep(time.Minute) // the leader is gone
		check(10, 61200*time.Millisecond)
		hear(20, 10)
		hear(30, 15) // behind still: the older answer is what will be caught up with first
		check(15, 63200*time.Millisecond)
		check(20, 2200*time.Millisecond)
		hear(30, 30)
		check(30, 1200*time.Millisecond)
		s.replaced(40) // by a restored state, which only an entry behind it shows to be committed
		s.led(time.Now(), 40)
		hear(35, 40)
		if got := s.bound(40); got.Known || !s.caughtUp(40) {
			t.Errorf("restored and not committed yet: %+v", got)
		}
		time.Sleep(time.Minute)
		check(41, 61200*time.Millisecond)
	})
}

// TestIsLeader: a leader of a later term than the one that this node has got ready in is not ready yet.
func TestIsLeader(t *testing.T) {
	t.Parallel()
	n := openNode(t, Config{BootstrapExpect: 1})
	waitForLeader(t, n)
	term := n.raft.CurrentTerm()
	if got := n.clusterView.readyTerm.Load(); got != term {
		t.Errorf("ready in term %d of %d", got, term)
	}
	n.clusterView.readyTerm.Store(term - 1)
	if n.IsLeader() {
		t.Error("ready in an earlier term, and it passes for the leader")
	}
	n.clusterView.readyTerm.Store(term)
	if !n.IsLeader() {
		t.Error("not the leader")
	}
}

// TestReadCommitsAnExpiry: what a read sees by the clock is in the log, so that no later leader sees it undone.
func TestReadCommitsAnExpiry(t *testing.T) {
	t.Parallel()
	n := openNode(t, Config{BootstrapExpect: 1})
	waitForLeader(t, n)
	id := fsm.RecordID{Tenant: newTenant(t, n), Scope: "orders", Key: "1"}
	c := claim(id, "owner")
	c.LeaseMs = fsm.MinLeaseMs
	results, granted, err := n.Propose(t.Context(), Call{Command: c})
	if err != nil {
		t.Fatal(err)
	}
	var v fsm.View
	var at Receipt
	waitFor(t, "the lease to be over", func() bool {
		if v, at, err = n.Read(t.Context(), id); err != nil {
			t.Fatal(err)
		}
		if v.State == fsm.StateLocked && v.LeaseRemainingMs < 1 {
			t.Errorf("%+v", v)
		}
		return v.State == fsm.StateLapsed
	})
	if at.Index <= granted.Index || n.Status().ClockMs < results[0].LeaseEndMs {
		t.Errorf("granted at %+v until %d, lapsed at %+v, clock %d", granted, results[0].LeaseEndMs, at, n.Status().ClockMs)
	}
}

// TestIdleLeaderReaps: what has expired is removed without anybody asking for an entry.
func TestIdleLeaderReaps(t *testing.T) {
	t.Parallel()
	n := openNode(t, Config{BootstrapExpect: 1})
	waitForLeader(t, n)
	done := complete(fsm.RecordID{Tenant: newTenant(t, n), Scope: "orders", Key: "1"}, "1")
	done.TTLMs = 1
	mustPropose(t, n, done)
	waitFor(t, "the record to be removed", func() bool { return n.Status().Records == 0 })
	n.applier.read(func(m *fsm.Machine) {
		if due, any := m.ReapDueMs(); any {
			t.Errorf("something is due at %d", due)
		}
	})
}
