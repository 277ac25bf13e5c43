package client

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/syllecta/syllecta/api/types"
)

const (
	codeBusy = "busy"

	// maxClaimsUnderWay is enough for a full batch in flight, and for the next one.
	maxClaimsUnderWay = 2 * maxBatchOperations
	// maxSaveBytesUnderWay is about four log entries. A save counts as at least minSaveBytes and at most maxSaveBytes, so
	// between 32 and 1,024 saves are under way.
	maxSaveBytesUnderWay = 1 << 20
	minSaveBytes         = 1 << 10
	maxSaveBytes         = 32 << 10
)

// intake makes the client finish started work before it starts more. It limits the claims and the saves that are under way,
// including their retries. Further ones wait in order of arrival, and no claim begins while a save waits. Held locks are not
// limited, because nested calls would deadlock.
//
// The wait does not count toward a call's timeout while the calls ahead of it succeed. So a burst of any size completes. But
// if claims keep arriving faster than they are served, the old ones fail: see shedClaims.
//
// Renewals, releases and background retries never wait in the intake.
//
// Two rules protect the calls that the cluster would serve at once. A scope with only a few calls uses a small reserve of slots,
// so it does not wait for other scopes. And a shed claim is still sent if its caller would run the work anyway: see
// enterClaim.
//
// mu guards all fields.
type intake struct {
	mu            sync.Mutex
	claims, saves line
	lastChances   line        // has no reserve, and uses respondedAt instead of movedAt
	underWay      scopeCounts // counts the calls that have a slot
	unfinished    scopeCounts // counts the waiting saves and nested claims, by slot.workScope
	respondedAt   time.Time   // when the cluster last decided a call, or rejected an attempt with `busy`
	reserveIsOpen bool        // some call has ended with such a response
	peak          int         // the most claims that have waited since their line was last empty
	shedding      bool        // lasting overload has been seen since the line of claims was last empty
}

// underLock is a context key that marks the work of a lock's holder. Its value is the lock's scope.
type underLock struct{}

func newIntake() *intake {
	return &intake{
		claims:      line{regular: budget{capacity: maxClaimsUnderWay}, reserve: budget{capacity: reserveClaims}},
		saves:       line{regular: budget{capacity: maxSaveBytesUnderWay}, reserve: budget{capacity: reserveSaveBytes}},
		lastChances: line{regular: budget{capacity: maxClaimsUnderWay}},
		underWay:    scopeCounts{},
		unfinished:  scopeCounts{},
	}
}

// enterClaim waits for a claim's slot. After an error, the claim must not be sent.
//
// With FailOpen, that error would let the work run, although it may have run before. So the claim gets a last chance, which
// means that it is sent after all. The exception is an outage: if the cluster has responded to no call since the claim
// arrived, the claim fails without further delay.
//
// Last chances have their own line and slots, so that thousands of them cannot delay the saves. Their timeout counts from
// the cluster's last response.
func (in *intake) enterClaim(ctx context.Context, r *claimRequest, timeout time.Duration) (slot, error) {
	arrived := time.Now()
	outerScope, nested := ctx.Value(underLock{}).(string)
	wanted := slot{line: &in.claims, weight: 1, scope: r.Scope, workScope: outerScope, nested: nested, triedReserve: r.triedReserve}
	s, err := in.enter(ctx, wanted, timeout)
	if ctx.Err() != nil || !r.failsOpenAfter(err) {
		return s, err
	}

	in.mu.Lock()
	respondedAt := in.respondedAt
	in.mu.Unlock()
	spent := time.Since(respondedAt)
	if !respondedAt.After(arrived) || spent >= timeout {
		return slot{}, err
	}
	return in.enter(ctx, slot{line: &in.lastChances, weight: 1, scope: r.Scope, spent: spent, shed: err}, timeout)
}

// enterSave waits for a save's slot. If it gets none, the result must still be kept for a retry. So it then returns an empty
// slot whose time is spent.
func (in *intake) enterSave(ctx context.Context, scope string, bytes int, timeout time.Duration) slot {
	weight := min(max(bytes, minSaveBytes), maxSaveBytes)
	s, err := in.enter(ctx, slot{line: &in.saves, weight: weight, scope: scope, workScope: scope}, timeout)
	if err != nil {
		return slot{spent: timeout}
	}
	return s
}

func (in *intake) enter(ctx context.Context, s slot, timeout time.Duration) (slot, error) {
	in.mu.Lock()
	if free := in.freeBudget(&s); free != nil {
		in.take(&s, free)
		in.mu.Unlock()
		return s, nil
	}
	w := in.enqueue(s, max(timeout, callTimeout))
	in.mu.Unlock()
	return in.wait(ctx, w, timeout)
}

func (in *intake) wait(ctx context.Context, w *waiter, timeout time.Duration) (slot, error) {
	timer := time.NewTimer(timeout - w.spent)
	defer timer.Stop()
	for {
		select {
		case err := <-w.done:
			if err != nil {
				return slot{}, err
			}
			w.spent = in.stuckFor(w)
			return w.slot, nil
		case <-ctx.Done():
			in.giveUp(w, &Error{Problem: types.Problem{Title: "stopped waiting behind earlier requests"}, Err: context.Cause(ctx)})
		case <-timer.C:
			if left := timeout - in.stuckFor(w); left > 0 {
				timer.Reset(left)
			} else {
				in.giveUp(w, &Error{Problem: types.Problem{Title: "timed out behind earlier requests, none of which succeeded"}})
			}
		}
	}
}

// stuckFor returns how much of its timeout w has used up.
func (in *intake) stuckFor(w *waiter) time.Duration {
	in.mu.Lock()
	defer in.mu.Unlock()
	if w.line == &in.lastChances {
		return time.Since(in.respondedAt)
	}
	return min(time.Since(w.arrived), time.Since(w.line.movedAt))
}

// giveUp ends a wait with err, unless it has ended already. Only the waiter's own goroutine calls it.
func (in *intake) giveUp(w *waiter, err error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if len(w.done) == 0 {
		in.endWait(w, err)
		in.advance()
	}
}

// leave frees the slot of a call that has ended with err.
func (in *intake) leave(s slot, err error) {
	if s.line == nil {
		return
	}
	served := !isInconclusive(err)
	busy := err != nil && CodeOf(err) == codeBusy
	// Only these calls are ahead of the waiting ones. The success of others must not keep a stuck line from timing out.
	wasInLine := s.budget == &in.claims.regular || s.budget == &in.saves.regular

	in.mu.Lock()
	defer in.mu.Unlock()
	s.budget.used -= s.weight
	in.underWay.add(s.scope, -1)
	if served || busy {
		in.reserveIsOpen = true
	}
	if served {
		in.respondedAt = time.Now()
	}
	if wasInLine && busy {
		in.shedding = true // the overload has outlasted all retries
	}
	if wasInLine && served {
		s.line.movedAt = in.respondedAt
		in.claims.movedAt = in.respondedAt
	}
	in.advance()
}

// noteBusy notes that the cluster has rejected an attempt with `busy`, and so is not down.
func (in *intake) noteBusy() {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.respondedAt = time.Now()
}

// startedWorkWaits reports whether a lock that a shed claim has got must be given back. Otherwise such claims would keep the
// line of saves from ever emptying, and no other claim could begin.
func (in *intake) startedWorkWaits() bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	return len(in.unfinished) > 0
}

// The caller of each of the following methods holds in.mu.

// freeBudget returns the budget that has a slot for a new call, or nil. If the line is open, nobody waits in it, because
// advance has admitted them all.
func (in *intake) freeBudget(s *slot) *budget {
	switch {
	case in.isOpen(s.line):
		return &s.line.regular
	case in.mayUseReserve(s):
		return &s.line.reserve
	default:
		return nil
	}
}

func (in *intake) isOpen(l *line) bool {
	behindSaves := l == &in.claims && in.saves.waiting.Len() > 0
	return l.regular.free() > 0 && !behindSaves
}

func (in *intake) take(s *slot, b *budget) {
	s.budget = b
	b.used += s.weight
	in.underWay.add(s.scope, 1)
}

func (in *intake) enqueue(s slot, sheddingTimeout time.Duration) *waiter {
	w := &waiter{slot: s, arrived: time.Now(), done: make(chan error, 1)}
	s.line.add(w)
	in.unfinished.add(s.workScope, 1)

	switch s.line.queueOf(w) {
	case &in.claims.waiting:
		in.shedClaims(w.arrived, sheddingTimeout)
	case &in.lastChances.waiting:
		in.shedBefore(s.line, w.arrived.Add(-sheddingTimeout))
	}
	return w
}

func (in *intake) admit(w *waiter, b *budget) {
	in.take(&w.slot, b)
	in.endWait(w, nil)
}

func (in *intake) endWait(w *waiter, err error) {
	w.line.remove(w)
	in.unfinished.add(w.workScope, -1)
	w.done <- err
}

// advance gives the free slots to the waiters.
func (in *intake) advance() {
	for _, l := range [...]*line{&in.saves, &in.claims, &in.lastChances} {
		for l.first() != nil && in.isOpen(l) {
			in.admit(l.first(), &l.regular)
		}
		for w := in.nextForReserve(l); w != nil; w = in.nextForReserve(l) {
			in.admit(w, &l.reserve)
		}
	}
	if in.claims.waiting.Len() == 0 {
		in.shedding = false
		in.peak = 0
	}
}

// shedClaims is called when a claim arrives. If the line still grows when a claim has waited for twice the timeout, the load
// is no burst. From then on, claims wait for only a third of the timeout, so that the line is gone soon after
// the overload.
func (in *intake) shedClaims(now time.Time, timeout time.Duration) {
	longestWait := now.Sub(front(&in.claims.waiting).arrived)
	grows := in.claims.waiting.Len() > in.peak
	in.peak = max(in.peak, in.claims.waiting.Len())
	if grows && longestWait > 2*timeout {
		in.shedding = true
	}
	if in.shedding {
		in.shedBefore(&in.claims, now.Add(-timeout/3))
	}
}

// shedBefore rejects the claims that have arrived before the cutoff. The line's newest claim must have arrived after it.
func (in *intake) shedBefore(l *line, cutoff time.Time) {
	for front(&l.waiting).arrived.Before(cutoff) {
		in.endWait(front(&l.waiting), &Error{RetryAfter: time.Second, Problem: types.Problem{
			Status: http.StatusServiceUnavailable, Code: codeBusy,
			Title: "this client starts jobs faster than the cluster completes them; the claim was not sent",
		}})
	}
}
