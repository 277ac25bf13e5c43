package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// SafeErrors names the errors of the work that prove that nothing happened, such as a declined card. After one for which safe returns
// true, [Once] releases the lock. Every other error is ambiguous: the key stays locked until a lease has passed, as after a crash.
// A [Final] error is saved all the same, and a panic of safe is one of the work.
//
// Without this option, only the failures of network, I/O, time, cancellation and parsers are ambiguous.
func SafeErrors(safe func(error) bool) ClaimOption {
	return func(r *claimRequest) {
		if r.safe = nil; safe != nil {
			r.safe = &safe
		}
	}
}

// failureKind is what an error says about the effect of the work.
type failureKind int

const (
	plainFailure     failureKind = iota // no request seems to be on its way
	ambiguousFailure                    // a request may still take effect
	safeFailure                         // the program knows that nothing happened
)

func guessKind(working context.Context, failure error) failureKind {
	if working.Err() != nil || interrupts(failure) {
		return ambiguousFailure
	}
	return plainFailure
}

// failWork is fail for an error of the work itself, about which the program has the last word.
func (l *Lock) failWork(ctx, working context.Context, failure error) error {
	r, kind := l.claim, ambiguousFailure
	switch {
	case isFinal(failure):
	case r.safe == nil:
		kind = guessKind(working, failure)
	case (*r.safe)(failure):
		kind = safeFailure
	}
	if kind == plainFailure && (r.reconciles || r.atMostOnce) && !l.isLost() {
		l.declined.Store(l.earlierDeclined != nil)
		if l.client.guessed.add(r.Scope) {
			l.warn("syllecta: an unknown error has freed a protected key, so the work may take effect twice; "+
				"name the errors that prove that nothing happened with SafeErrors", "type", fmt.Sprintf("%T", failure))
		}
	}
	return l.fail(ctx, failure, kind)
}

// warnedScopes are the scopes about which a client has warned.
type warnedScopes struct {
	mu     sync.Mutex
	scopes []string
}

const maxWarnedScopes = 100

// add reports whether a warning is due.
func (w *warnedScopes) add(scope string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	due := len(w.scopes) < maxWarnedScopes && !slices.Contains(w.scopes, scope)
	if due {
		w.scopes = append(w.scopes, scope)
	}
	return due
}

// ambiguousLease is how long a lock outlasts an ambiguous failure, whose request may still arrive.
func (l *Lock) ambiguousLease() time.Duration {
	whole := l.wholeLease()
	return min(cmp.Or(l.claim.ambiguousLease, whole), whole)
}

// fail reports the error of the work or of reconcile to the cluster, and returns that of Once.
func (l *Lock) fail(ctx context.Context, failure error, kind failureKind) error {
	r := l.claim
	ctx, cancel := l.client.reportContext(ctx)
	defer cancel()
	var err error
	switch {
	case isFinal(failure):
		err = l.saveFailure(ctx, failure)
	case l.isLost(): // the work may have been cut off halfway, which a lapsed lock shows
		if r.reconciles { // unless another caller has taken over, the lock can still outlast a request that is on its way
			held := l.held
			held.LockMs = new(l.ambiguousLease().Milliseconds())
			l.tellLater(ctx, renewKind, held, l.ambiguousLease())
		}
		if slices.Contains(causes(failure), ErrLockLost) {
			return failure
		}
		err = ErrLockLost
	case kind == ambiguousFailure && r.atMostOnce && !r.reconciles:
	case kind != safeFailure && (r.reconciles || r.safe != nil):
		lease := minLease
		if kind == ambiguousFailure {
			lease = l.ambiguousLease()
		}
		if err = l.lapseIn(ctx, lease); err != nil {
			err = fmt.Errorf("cannot change the lease: %w", err)
		}
	default:
		if err = l.Release(ctx); err != nil {
			err = fmt.Errorf("cannot release the lock: %w", err)
		}
	}
	if err == nil {
		return failure
	}
	return fmt.Errorf("%w; %w", failure, err)
}

func isFinal(err error) bool {
	if all := causes(err); len(all) == maxCauses { // errors.As may never return
		return slices.ContainsFunc(all, func(e error) bool { _, final := e.(*FinalError); return final })
	}
	_, final := errors.AsType[*FinalError](err)
	return final
}

// FinalError is a failure that [Once] saves. Later callers get its message, but not its type.
type FinalError struct{ Err error }

func (e *FinalError) Error() string { return e.Err.Error() }

func (e *FinalError) Unwrap() error { return e.Err }

// Final marks an error that another attempt would not change, such as a declined card. [Once] saves it, and returns a
// [*FinalError] to every caller. Final(nil) is nil.
func Final(err error) error {
	if err == nil {
		return nil
	}
	return &FinalError{err}
}
