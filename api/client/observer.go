package client

import (
	"context"
	"fmt"
	"time"
)

// Outcome says how a call of [Once], or a request that the middleware protects, has ended.
type Outcome string

// The outcomes have the same values in the clients of all languages.
const (
	// OutcomeRan means that the work ran, and then its result was saved or its key was freed.
	OutcomeRan Outcome = "ran"
	// OutcomeTookOver is OutcomeRan after an earlier holder, who may have begun the work.
	OutcomeTookOver Outcome = "took_over"
	// OutcomeReplayed means that the call got a saved result.
	OutcomeReplayed Outcome = "replayed"
	// OutcomeRefused means that the call ran nothing and got no result.
	OutcomeRefused Outcome = "refused"
	// OutcomeInDoubt means that the work or Reconcile began, but no result was saved and the key was not freed.
	OutcomeInDoubt Outcome = "in_doubt"
)

// Observation describes a call of [Once], or a request that the middleware protects, after it has ended.
type Observation struct {
	Scope, Key string
	Outcome    Outcome
	// StartedAt and EndedAt enclose the whole call, with its wait for another holder.
	StartedAt, EndedAt time.Time
	// WorkStartedAt is when the work or Reconcile began. It is zero if neither did.
	WorkStartedAt time.Time
	// Err is the error that Once returned, or the reason why the middleware got no lock. It is nil after a panic.
	Err error
}

// WithObserver names a function that the client calls once for each call of [Once], and for each request that the middleware
// protects. The function gets the caller's context, and delays the caller, so it must be quick. A panic in it is only logged.
func WithObserver(observe func(context.Context, Observation)) Option {
	return func(c *Client) error {
		c.observer = observe
		return nil
	}
}

// Observe passes o to the function of [WithObserver], if there is one. It is for code that wraps [Client.Claim], as the middleware does.
func (c *Client) Observe(ctx context.Context, o Observation) {
	if c.observer == nil {
		return
	}
	defer func() {
		if failure := recover(); failure != nil && c.observerFailures.add(o.Scope) {
			warnAbout(o.Scope, o.Key, "syllecta: the observer panicked; further panics in this scope are not logged",
				"panic", fmt.Sprint(failure))
		}
	}()
	c.observer(ctx, o)
}

// Outcome returns the outcome of work that has begun under this lock. It is [OutcomeInDoubt] until a result is saved, or the holder
// has called [Lock.Release].
func (l *Lock) Outcome() Outcome {
	switch {
	case !l.settled.Load():
		return OutcomeInDoubt
	case l.takeover != nil && *l.takeover:
		return OutcomeTookOver
	default:
		return OutcomeRan
	}
}

// onceTrace records the steps of one call of Once, from which the call's outcome follows.
type onceTrace struct {
	replayed      bool
	worksUnder    *Lock // nil until the work or Reconcile begins
	workStartedAt time.Time
}

// beginWork notes that the work or Reconcile begins. t is nil if the client has no observer.
func (t *onceTrace) beginWork(l *Lock) {
	if t != nil {
		t.worksUnder = l
		t.workStartedAt = time.Now()
	}
}

// noteClaim starts the trace anew, because only the last claim of a call decides its outcome. t may be nil.
func (t *onceTrace) noteClaim(claim Claim) {
	if t != nil {
		*t = onceTrace{replayed: claim.Record != nil}
	}
}

func (t *onceTrace) outcome() Outcome {
	switch {
	case t.replayed:
		return OutcomeReplayed
	case t.worksUnder == nil:
		return OutcomeRefused
	default:
		return t.worksUnder.Outcome()
	}
}
