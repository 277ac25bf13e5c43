package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"time"
)

// DefaultWait is how long [Once] waits for the result of another caller, unless [Wait] says otherwise.
const DefaultWait = 30 * time.Second

// Once calls work unless the record has a result, saves its value as JSON, and returns that value to every caller with this scope
// and key. Name the scope after the action, such as "charge-order". The first caller gets the value decoded, too, so a type that
// does not survive JSON fails in the first test. Inside an any, a number is a float64, or a json.Number if that would change it.
//
//   - While another caller holds the lock, Once waits for its result. After [Wait] it returns [ErrInProgress].
//   - If work fails, Once releases the lock and the next caller tries again. An error wrapped in [Final] is saved instead.
//   - If work panics or the process dies, the lease expires and the next caller does the work again. See [Reconcile] and [AtMostOnce].
//   - If the lease is lost, the context of work ends. Once still tries to save a value. It returns [ErrLockLost] if another caller has
//     taken over, or if work fails.
//   - If the value cannot be encoded or is too large, Once returns it and logs a warning. Later callers get [ErrValueNotKept].
//   - If the value cannot be saved within 10 seconds, Once returns it together with [ErrOutcomeUnknown].
//
// Once renews, completes and releases the lock. Work gets it for its fence.
func Once[T any](ctx context.Context, c *Client, scope, key string, work func(context.Context, *Lock) (T, error),
	options ...ClaimOption,
) (T, error) {
	var (
		none      T
		reconcile func(context.Context, *Lock) (T, bool, error)
		encode    func(T) ([]byte, error)
		decode    func([]byte) (T, error)
	)
	r := newClaim(scope, key, DefaultWait, options)
	if err := errors.Join(typed(r.reconcile, &reconcile), typed(r.encode, &encode), typed(r.decode, &decode)); err != nil {
		return none, err
	}
	claim, err := c.claimUnlessHeld(ctx, r)
	switch {
	case err != nil:
		return none, err
	case claim.Record != nil && claim.Record.Status >= http.StatusBadRequest:
		return none, savedFailure(claim.Record)
	case claim.Record != nil:
		return decodeValue(claim.Record.Body, decode)
	case claim.Lock == nil:
		return none, ErrInProgress
	}
	l := claim.Lock
	working, stop := l.KeepAlive(ctx)
	defer stop()
	var value T
	l.callWork(func() { value, err = reconcileOrWork(working, l, reconcile, work) })
	if err != nil {
		return none, l.fail(ctx, r, err, working.Err() != nil || interrupts(err))
	}
	body, err := encodeValue(value, encode)
	if kept, err := l.saveValue(ctx, body, err); !kept {
		return value, err
	}
	if encode == nil {
		l.warnOfLoss(value)
	}
	return decodeValue(body, decode)
}

// typed takes the function of an option, if there is one. The compiler cannot check that it fits the value of Once.
func typed[F any](option any, into *F) error {
	f, fits := option.(F)
	if option != nil && !fits {
		return fmt.Errorf("an option of Once has a %T; it must be a %s; nothing was done", option, reflect.TypeFor[F]())
	}
	*into = f
	return nil
}

// Reconcile settles the doubt that a crash or an error of an earlier attempt leaves. [Once] calls reconcile before the work, under
// the lock, if [Lock.Takeover] is true. It finds out what happened, for example by asking the bank, and returns
//
//   - the value and true: Once saves it, and the work does not run;
//   - false: it is certain that nothing happened, and the work runs;
//   - an error: the doubt stays for the next caller, unless it is [Final].
//
// Once then never releases the lock. After an error it lapses in a second, or in up to 10 if a request of the work may still
// arrive. The doubt ends with the [TTL]. All callers of the key must use Reconcile or [AtMostOnce]; with both, Once takes over the
// lapsed locks of callers that have only AtMostOnce.
//
// [Client.Claim] and [Client.Lock] claim in the same way, but leave it to their caller to reconcile.
func Reconcile[T any](reconcile func(context.Context, *Lock) (value T, happened bool, err error)) ClaimOption {
	return func(r *claimRequest) { r.reconcile, r.reconciles = reconcile, reconcile != nil }
}

func reconcileOrWork[T any](ctx context.Context, l *Lock, reconcile func(context.Context, *Lock) (T, bool, error),
	work func(context.Context, *Lock) (T, error),
) (T, error) {
	if reconcile != nil && l.Takeover() {
		value, happened, err := reconcile(ctx, l)
		if happened || err != nil {
			return value, err
		}
		// Another caller may have taken over and charged since. If the cluster does not say, the lease decides.
		if _ = l.Renew(ctx); l.isLost() {
			return value, ErrLockLost
		}
		if ctx.Err() != nil {
			return value, context.Cause(ctx)
		}
	}
	return work(ctx, l)
}

// inFlightTime is how long a lock with Reconcile outlasts an interruption, whose request may still arrive.
const inFlightTime = 10 * time.Second

// fail reports the error of the work to the cluster, and returns that of Once.
func (l *Lock) fail(ctx context.Context, r *claimRequest, failure error, interrupted bool) error {
	ctx, cancel := reportContext(ctx)
	defer cancel()
	var err error
	switch {
	case isFinal(failure):
		err = l.saveFailure(ctx, failure)
	case l.isLost(): // the work may have been cut off halfway, which a lapsed lock shows
		if slices.Contains(causes(failure), ErrLockLost) {
			return failure
		}
		err = ErrLockLost
	case r.reconciles:
		lease := minLease
		if interrupted {
			lease = l.leaseUpTo(inFlightTime)
		}
		if err = l.lapseIn(ctx, lease); err != nil {
			err = fmt.Errorf("cannot shorten the lease: %w", err)
		}
	case interrupted && r.atMostOnce:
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
