package client

import (
	"cmp"
	"container/list"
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
// mu guards all fields.
type intake struct {
	mu            sync.Mutex
	claims, saves line
	peak          int  // the most claims that have waited since their line was last empty
	shedding      bool // lasting overload has been seen since the line of claims was last empty
}

// line is the state of one kind of call.
type line struct {
	capacity, used int
	waiting        list.List // of *waiter
	nested         list.List // the claims of running work, which go first and are never shed
	movedAt        time.Time // when a call that this line waits for last succeeded
}

type waiter struct {
	queue   *list.List
	weight  int
	arrived time.Time
	done    chan error // receives one value when the waiter leaves the line: nil if it has got its slot
}

// slot is the permission for one call. The zero value holds nothing.
type slot struct {
	line   *line
	weight int
	// spent is the part of the wait that counts toward the call's timeout.
	spent time.Duration
}

// underLock is a context key that marks the work of a lock's holder.
type underLock struct{}

func newIntake() *intake {
	return &intake{claims: line{capacity: maxClaimsUnderWay}, saves: line{capacity: maxSaveBytesUnderWay}}
}

// enterClaim waits for a claim's slot. After an error, the claim must not be sent.
func (in *intake) enterClaim(ctx context.Context, timeout time.Duration) (slot, error) {
	return in.enter(ctx, &in.claims, 1, timeout)
}

// enterSave waits for a save's slot. If it gets none, the result must still be kept for a retry. So it then returns an empty
// slot whose time is spent.
func (in *intake) enterSave(ctx context.Context, bytes int, timeout time.Duration) slot {
	s, err := in.enter(ctx, &in.saves, min(max(bytes, minSaveBytes), maxSaveBytes), timeout)
	if err != nil {
		return slot{spent: timeout}
	}
	return s
}

func (in *intake) enter(ctx context.Context, l *line, weight int, timeout time.Duration) (slot, error) {
	in.mu.Lock()
	if l.first() == nil && in.isOpen(l) {
		l.used += weight
		in.mu.Unlock()
		return slot{line: l, weight: weight}, nil
	}
	w := &waiter{queue: &l.waiting, weight: weight, arrived: time.Now(), done: make(chan error, 1)}
	if l == &in.claims && ctx.Value(underLock{}) != nil {
		w.queue = &l.nested
	}
	place := w.queue.PushBack(w)
	if w.queue == &in.claims.waiting {
		in.shedClaims(w.arrived, max(timeout, callTimeout))
	}
	in.mu.Unlock()

	timer := time.NewTimer(timeout)
	defer timer.Stop()
	for {
		select {
		case err := <-w.done:
			if err != nil {
				return slot{}, err
			}
			return slot{line: l, weight: weight, spent: in.stuckFor(l, w)}, nil
		case <-ctx.Done():
			in.giveUp(place, &Error{Problem: types.Problem{Title: "stopped waiting behind earlier requests"}, Err: context.Cause(ctx)})
		case <-timer.C:
			if left := timeout - in.stuckFor(l, w); left > 0 {
				timer.Reset(left)
			} else {
				in.giveUp(place, &Error{Problem: types.Problem{Title: "timed out behind earlier requests, none of which succeeded"}})
			}
		}
	}
}

// stuckFor returns how long w has waited since its line last moved.
func (in *intake) stuckFor(l *line, w *waiter) time.Duration {
	in.mu.Lock()
	defer in.mu.Unlock()
	return min(time.Since(w.arrived), time.Since(l.movedAt))
}

// giveUp ends a wait with err, unless it has ended already. Only the waiter's own goroutine calls it.
func (in *intake) giveUp(place *list.Element, err error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if len(place.Value.(*waiter).done) == 0 {
		endWait(place, err)
		in.advance()
	}
}

// leave frees the slot of a call that has ended with err.
func (in *intake) leave(s slot, err error) {
	if s.line == nil {
		return
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	s.line.used -= s.weight
	if in.claims.first() == nil && in.saves.first() == nil {
		return
	}
	if CodeOf(err) == codeBusy {
		in.shedding = true // the overload has outlasted all retries
	}
	if !isInconclusive(err) {
		s.line.movedAt = time.Now()
		in.claims.movedAt = s.line.movedAt
	}
	in.advance()
}

// The caller of each of the following methods holds in.mu.

func (in *intake) isOpen(l *line) bool {
	behindSaves := l == &in.claims && in.saves.waiting.Len() > 0
	return l.used < l.capacity && !behindSaves
}

// advance gives the free slots to the waiters.
func (in *intake) advance() {
	for _, l := range [...]*line{&in.saves, &in.claims} {
		for l.first() != nil && in.isOpen(l) {
			first := l.first()
			l.used += first.Value.(*waiter).weight
			endWait(first, nil)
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
	longestWait := func() time.Duration { return now.Sub(in.claims.waiting.Front().Value.(*waiter).arrived) }
	grows := in.claims.waiting.Len() > in.peak
	in.peak = max(in.peak, in.claims.waiting.Len())
	if grows && longestWait() > 2*timeout {
		in.shedding = true
	}
	for in.shedding && longestWait() > timeout/3 { // never true for the new claim
		endWait(in.claims.waiting.Front(), &Error{RetryAfter: time.Second, Problem: types.Problem{
			Status: http.StatusServiceUnavailable, Code: codeBusy,
			Title: "this client starts jobs faster than the cluster completes them; the claim was not sent",
		}})
	}
}

// first returns the waiter whose turn is next, or nil.
func (l *line) first() *list.Element { return cmp.Or(l.nested.Front(), l.waiting.Front()) }

func endWait(place *list.Element, err error) {
	w := place.Value.(*waiter)
	w.queue.Remove(place)
	w.done <- err
}
