package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"time"
)

// DefaultWait is how long [Once] waits for the result of another caller, unless [Wait] says otherwise.
const DefaultWait = 30 * time.Second

// parseAdvice is for a key that AtMostOnce has blocked. The record does not say which error did that.
const parseAdvice = "if the work only failed to parse its own input, parse before Once, or name that error with SafeErrors"

// Once calls work unless the record has a result, saves its value as JSON, and returns that value to every caller with this scope
// and key. Name the scope after the action, such as "charge-order". The first caller gets the value decoded, too, so a type that
// does not survive JSON fails in the first test. Inside an any, a number is a float64, or a json.Number if that would change it.
//
//   - While another caller holds the lock, Once waits for its result. After [Wait] it returns [ErrInProgress].
//   - Work begins only with at least half of the lease left. If the lock is lost before, Once claims again.
//   - If work fails, Once releases the lock and the next caller tries again. [SafeErrors] and [Final] change that.
//   - If work panics or the process dies, the lease expires and the next caller does the work again. See [Reconcile] and [AtMostOnce].
//   - If the lease is lost, the context of work ends. Once still tries to save a value. It returns [ErrLockLost] if another caller has
//     taken over, or if work fails.
//   - If the value cannot be encoded or is too large, Once returns it and logs a warning. Later callers get [ErrValueNotKept].
//   - If the value cannot be saved within 10 seconds, Once returns it together with [ErrOutcomeUnknown]. The save goes on in the
//     background, as does the withdrawal of a claim that got no response: see [Client.Flush].
//
// Once renews, completes and releases the lock. Work gets it for its fence.
func Once[T any](ctx context.Context, c *Client, scope, key string, work func(context.Context, *Lock) (T, error),
	options ...ClaimOption,
) (T, error) {
	var none T
	for range maxClaims {
		j, r := job[T]{work: work}, newClaim(scope, key, DefaultWait, options)
		if err := errors.Join(typed(r.reconcile, &j.reconcile), typed(r.encode, &j.encode), typed(r.decode, &j.decode)); err != nil {
			return none, err
		}
		r.settlesOthers = r.reconciles
		switch claim, err := c.claimUnlessHeld(ctx, r); {
		case errors.Is(err, ErrOutcomeUnknown):
			return none, fmt.Errorf("%w; %s", err, parseAdvice)
		case err != nil:
			return none, err
		case claim.Record != nil && claim.Record.Status >= http.StatusBadRequest:
			return none, savedFailure(claim.Record)
		case claim.Record != nil:
			return decodeValue(claim.Record.Body, j.decode)
		case claim.Lock == nil:
			return none, ErrInProgress
		default:
			if value, err := j.hold(ctx, claim.Lock); err != errClaimAgain {
				return value, err
			}
		}
	}
	return none, errNeverBegun
}

// job has the functions of one call of Once. All but work may be nil.
type job[T any] struct {
	work      func(context.Context, *Lock) (T, error)
	reconcile func(context.Context, *Lock) (T, bool, error)
	encode    func(T) ([]byte, error)
	decode    func([]byte) (T, error)
}

// hold reconciles and works under a lock, and tells the cluster what came of it. It returns errClaimAgain only before the work.
func (j *job[T]) hold(ctx context.Context, l *Lock) (none T, err error) {
	l.declined.Store(l.followsDecline())
	if l.mismatch != nil && !l.maySettle() {
		l.giveBack(ctx)
		return none, l.claim.explainMismatch(*l.mismatch)
	}
	if err := l.Confirm(ctx); err != nil {
		return none, l.notBegun(ctx, err)
	}
	working, stop := l.KeepAlive(ctx)
	defer stop()
	var value T
	happened, doubts := false, j.reconcile != nil && l.Takeover()
	if doubts {
		l.callWork(func() { value, happened, err = j.reconcile(working, l) })
	}
	if !happened && err == nil {
		if l.mismatch != nil {
			return none, l.makeWay(ctx)
		}
		if doubts {
			if err := cmp.Or(l.BeginAttempt(ctx), context.Cause(ctx)); err != nil {
				return none, l.notBegun(ctx, err)
			}
		}
		l.declined.Store(false)
		if l.callWork(func() { value, err = j.work(working, l) }); err != nil {
			return none, l.failWork(ctx, working, err)
		}
	}
	if err != nil {
		if failure := l.fail(ctx, err, guessKind(working, err)); l.mismatch == nil || !isFinal(err) {
			return none, failure
		}
		return none, *l.mismatch
	}
	body, err := encodeValue(value, j.encode)
	switch kept, err := l.saveValue(ctx, body, err); {
	case l.mismatch != nil: // the value is the other request's
		return none, *l.mismatch
	case !kept:
		return value, err
	case j.encode == nil:
		l.warnOfLoss(value)
	}
	return decodeValue(body, j.decode)
}

func (l *Lock) followsDecline() bool { return l.earlierDeclined != nil && *l.earlierDeclined }

// maySettle reports whether this call's reconcile may speak for the request whose lock it has. If that request's charge is in doubt,
// a reconcile that searches by the new request's card would miss it.
func (l *Lock) maySettle() bool {
	switch {
	case l.claim.reconcilesOthers || !l.Takeover():
		return true
	case l.earlierDeclined == nil: // an older cluster cannot tell, but with SafeErrors a decline leaves no lock
		return l.claim.safe == nil
	default:
		return *l.earlierDeclined
	}
}

// explainMismatch adds the remedies to the mismatch with another request that has no result yet.
func (r *claimRequest) explainMismatch(mismatch error) error {
	problem, ok := mismatch.(*Error)
	if !ok || r.reconcilesOthers {
		return mismatch
	}
	explained := *problem
	explained.Detail += "; that request may have had its effect, so retry it first, or add ReconcileOthers if reconcile searches by the key alone"
	return &explained
}

// makeWay releases the lock of another request, which has had no effect.
func (l *Lock) makeWay(ctx context.Context) error {
	if err := l.Release(ctx); err != nil && !errors.Is(err, ErrLockLost) {
		return fmt.Errorf("cannot release the lock of an earlier request: %w", err)
	}
	return errClaimAgain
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
// [Lock.EarlierAttemptAt] says from when on to search. Unless an error is among the [SafeErrors], the lock lapses after it:
// in a second, or after a whole lease if the failure is ambiguous, see [AmbiguousLease]. The doubt ends with the [TTL]. All callers of
// the key must use Reconcile or [AtMostOnce]; with both, Once takes over the lapsed locks of callers that have only AtMostOnce.
//
// Once also waits for the lock of a request with another [Fingerprint]. The new request runs if the earlier one was declined. After a
// crash or an ambiguous failure, Once returns [ErrFingerprintMismatch], but see [ReconcileOthers].
//
// [Client.Claim] and [Client.Lock] take over the locks of the same request, and leave it to their caller to reconcile and to call
// [Lock.BeginAttempt].
func Reconcile[T any](reconcile func(context.Context, *Lock) (value T, happened bool, err error)) ClaimOption {
	return func(r *claimRequest) { r.reconcile, r.reconciles = reconcile, reconcile != nil }
}

// ReconcileOthers lets [Reconcile] also settle the doubt of a request with another [Fingerprint]. Use it only if reconcile searches by
// the key alone. If nothing happened, the work of the new request runs. A value is saved for the other request, and [Once] returns
// [ErrFingerprintMismatch].
func ReconcileOthers() ClaimOption { return func(r *claimRequest) { r.reconcilesOthers = true } }
