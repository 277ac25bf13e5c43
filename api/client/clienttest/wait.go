package clienttest

import (
	"context"
	"runtime"
	"strings"
	"time"

	"github.com/syllecta/syllecta/fsm"
)

// SkipWait returns how much of a caller's wait has passed without sleeping. The client calls it between two claims.
func (s *server) SkipWait(ctx context.Context, owner, scope, key string, left time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	id := fsm.RecordID{Tenant: 1, Scope: scope, Key: key}
	s.skipping[owner] = true
	if skipped := s.skipByClock(owner, id, left); skipped > 0 {
		return skipped
	}
	deadline, bounded := ctx.Deadline()
	endsFirst := left < fsm.MaxLeaseMs*time.Millisecond && (!bounded || left < time.Until(deadline)) // Client.Lock waits for ever
	mayEndEarly := !s.realWaits && left > grace && endsFirst
	if mayEndEarly && s.staysIdle(ctx, id) {
		s.explainEarlyEnd(id)
		return left
	}
	return s.skipByClock(owner, id, left)
}

// explainEarlyEnd writes to the test's log, because the caller's error must stay ErrInProgress itself.
func (s *server) explainEarlyEnd(id fsm.RecordID) {
	if s.logf != nil {
		s.logf("clienttest: the wait for %s/%s ended after %s, because the holder seemed idle; if it was still working, call UseRealWaits",
			id.Scope, id.Key, grace)
	}
}

// stopLogging protects a caller that outlives its test, whose log would panic.
func (s *server) stopLogging() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.logf = nil
}

func (s *server) skipByClock(owner string, id fsm.RecordID, left time.Duration) time.Duration {
	seen, known := s.waiters[owner]
	if !known {
		return 0
	}
	v := s.machine.Peek(id, s.now.UnixMilli())
	if rest := left - s.now.Sub(seen); rest > 0 && s.gone[v.Fence] && v.LeaseRemainingMs > 0 {
		s.now = s.now.Add(min(rest, time.Duration(v.LeaseRemainingMs)*time.Millisecond))
		s.wake()
	}
	s.waiters[owner] = s.now
	return s.now.Sub(seen)
}

// canSkip reports whether a claim that was told to wait must return, so that its client calls SkipWait.
func (s *server) canSkip(claim fsm.Claim) bool {
	seen, known := s.waiters[claim.Owner]
	v := s.machine.Peek(claim.ID, s.now.UnixMilli())
	return known && (s.now.After(seen) || s.gone[v.Fence] && v.LeaseRemainingMs > 0)
}

// grace is the real time in which a test can still end an idle lock, or move the clock.
const grace = 2 * time.Second

// staysIdle reports whether nobody is going to end a record's live lock: nobody renews it, or its holder waits for the test.
// It gives up s.mu for up to the grace.
func (s *server) staysIdle(ctx context.Context, id fsm.RecordID) bool {
	me, inBubble := goroutine()
	if inBubble { // there, sleeping costs no time
		return false
	}
	waiting, cancel := context.WithTimeout(ctx, grace)
	defer cancel()
	for began := s.now; ; s.await(waiting) {
		v := s.machine.Peek(id, s.now.UnixMilli())
		if v.State != fsm.StateLocked || s.now.After(began) || s.waiters != nil && s.gone[v.Fence] {
			return false
		}
		if waiting.Err() != nil {
			holder, holds := s.holders[v.Fence]
			return ctx.Err() == nil && (!holds || holder == me || isParked(holder))
		}
	}
}

// Holds notes that the calling goroutine keeps a lock alive. The client calls ended when the holder stops.
func (s *server) Holds(fence uint64) (ended func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.holders[fence], _ = goroutine()
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.holders, fence)
	}
}

// goroutine names the caller's goroutine, and reports whether testing/synctest runs it.
func goroutine() (name string, inBubble bool) {
	stack := make([]byte, 128)
	name, state, _ := strings.Cut(string(stack[:runtime.Stack(stack, false)]), "[")
	return name, strings.Contains(state, "synctest bubble")
}

// isParked reports whether a goroutine waits for another one. One that sleeps, selects or reads may well end by itself.
func isParked(name string) bool {
	stacks := make([]byte, 4<<20)
	_, state, _ := strings.Cut(string(stacks[:runtime.Stack(stacks, true)]), "\n"+name+"[")
	return strings.HasPrefix(state, "chan receive") || strings.HasPrefix(state, "sync.WaitGroup")
}

// await gives up s.mu until something has changed, or the context has ended.
func (s *server) await(ctx context.Context) {
	changed := s.changed
	s.mu.Unlock()
	defer s.mu.Lock()
	select {
	case <-changed:
	case <-ctx.Done():
	}
}
