package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

const (
	// maxServerWait is how long the server holds back the response to one claim at most.
	maxServerWait = 30 * time.Second
	// minPoll and maxPoll bound the time from one claim to the next where the server does not wait.
	minPoll = 25 * time.Millisecond
	maxPoll = time.Second
)

// Claim is what came of asking for a lock. One of its fields is set.
type Claim struct {
	// Lock says that the work is yours.
	Lock *Lock
	// Record says that the work is done, with this result.
	Record *types.Record
	// RetryAfter says that another caller holds the lock.
	RetryAfter time.Duration
}

// ClaimOption changes how [Once], [Client.Claim] and [Client.Lock] ask for a lock.
type ClaimOption func(*claimRequest)

type claimRequest struct {
	types.Claim
	wait       time.Duration
	atMostOnce bool
	usersOwner bool // the user may claim again with this owner, so the client never withdraws the claim
	reconciles bool // the caller settles a doubt
	// settlesOthers says that the caller also takes over the lapsed lock of another request, to see whether it can end that lock.
	settlesOthers    bool
	reconcilesOthers bool
	ambiguousLease   time.Duration // 0 is the whole lease
	// unanswered is this claim, or the one for a takeover in its place, if it may have been granted without a response.
	unanswered *claimRequest
	// unused is a lock that an earlier round got, but could not renew.
	unused    *Lock
	failsOpen *func(error) bool // a pointer keeps the type comparable, as it was released
	safe      *func(error) bool

	reconcile, encode, decode any // the functions for Once, whose types depend on its value
}

// Lease is how long the lock outlives a holder that stops renewing it: a second to a day. The default is the server's, a minute.
// A lock with Lease(0) is never taken over.
func Lease(d time.Duration) ClaimOption {
	ms := roundUp(d, time.Millisecond)
	return func(r *claimRequest) { r.LockMs = &ms }
}

// Wait is how long to wait while another caller holds the lock. By default [Once] waits for 30 seconds, [Client.Lock] until its
// context ends, and [Client.Claim] not at all.
func Wait(d time.Duration) ClaimOption { return func(r *claimRequest) { r.wait = d } }

// TTL is how long the result is kept, rounded up to seconds. The default is the server's, a day.
func TTL(d time.Duration) ClaimOption {
	return func(r *claimRequest) { r.TTLSeconds = roundUp(d, time.Second) }
}

// Fingerprint identifies the request, for example by a hash. A claim of the same key with another one gets
// [ErrFingerprintMismatch], but see [Reconcile]. It has at most 256 bytes, or 239 with [AtMostOnce].
func Fingerprint(s string) ClaimOption { return func(r *claimRequest) { r.Fingerprint = s } }

// Owner names this attempt in the record, in at most 128 bytes. Claims with the same owner share one lock, so give it a random part.
// The default is random. Since you may claim again with your owner, the client never withdraws its claim or repeats its release in
// the background; [OwnerPrefix] allows both.
func Owner(s string) ClaimOption {
	return func(r *claimRequest) {
		if s != "" {
			r.Owner, r.usersOwner = s, true
		}
	}
}

// OwnerPrefix names this attempt by s, of at most 102 bytes, and a random part that the client adds. Unlike with [Owner], the client
// withdraws a claim whose caller has gone, because nobody can repeat it.
func OwnerPrefix(s string) ClaimOption {
	return func(r *claimRequest) { r.Owner, r.usersOwner = s+rand.Text(), false }
}

// AtMostOnce never takes over a lapsed lock, since its holder may have done the work. The claim gets [ErrOutcomeUnknown] until
// somebody completes or deletes the record, or its TTL ends. All callers of the key must use it.
//
// [Once] then also lets the lock lapse after an ambiguous failure of the work: see [SafeErrors].
func AtMostOnce() ClaimOption { return func(r *claimRequest) { r.atMostOnce = true } }

// FailOpen is for a caller of [Client.Claim] that does the work without a lock after the errors for which proceeds returns true.
// The client then leaves a lock that it may have got, because a free key would tell the next caller that nothing was done.
func FailOpen(proceeds func(error) bool) ClaimOption {
	return func(r *claimRequest) {
		if r.failsOpen = nil; proceeds != nil {
			r.failsOpen = &proceeds
		}
	}
}

// AmbiguousLease shortens the time for which [Once] keeps the lock after an ambiguous failure, to no less than a second. It has no
// effect with [AtMostOnce] alone. The default is the whole [Lease], or a minute if that is for ever. A request of the work
// that arrives after this time may take effect although reconcile has found nothing.
func AmbiguousLease(d time.Duration) ClaimOption {
	return func(r *claimRequest) { r.ambiguousLease = max(d, minLease) }
}

// roundUp rounds away from 0, which means "for ever" or "the default" to the server.
func roundUp(d, unit time.Duration) int64 { return int64(d/unit) + int64(cmp.Compare(d%unit, 0)) }

// Claim asks for the lock of a record, once unless [Wait] says otherwise. The caller renews the lease of the lock that it gets,
// with [Lock.Renew] or [Lock.KeepAlive], and calls [Lock.Confirm] before the work.
func (c *Client) Claim(ctx context.Context, scope, key string, options ...ClaimOption) (Claim, error) {
	r := newClaim(scope, key, 0, options)
	if r.wait <= 0 { // RetryAfter says it at once
		return c.claim(ctx, r)
	}
	return c.claimUnlessHeld(ctx, r)
}

func newClaim(scope, key string, defaultWait time.Duration, options []ClaimOption) *claimRequest {
	r := &claimRequest{Claim: types.Claim{Scope: scope, Key: key, Owner: rand.Text()}, wait: defaultWait}
	for _, set := range options {
		set(r)
	}
	if r.atMostOnce { // the server refuses a fingerprint that nobody else has, unless the record is absent
		var unique [8]byte
		rand.Read(unique[:]) // never fails
		r.Fingerprint += fmt.Sprintf("#%x", unique)
	}
	return r
}

// claim asks until it has the lock or the result, or has waited long enough.
func (c *Client) claim(ctx context.Context, r *claimRequest) (Claim, error) {
	claim, err := c.poll(ctx, r)
	if claim.Lock != nil || claim.Record != nil || err != nil && r.failsOpen != nil && (*r.failsOpen)(err) {
		return claim, err
	}
	// Only now, because all rounds have one owner, and a later one could get the very lock that is being ended.
	if r.unused != nil {
		r.unused.startGiveBack(ctx)
	}
	if r.unanswered != nil {
		c.withdraw(ctx, r.unanswered)
	}
	return claim, err
}

func (c *Client) poll(ctx context.Context, r *claimRequest) (Claim, error) {
	// The first claim does not wait, so that it can join a batch.
	began := time.Now()
	for sent, poll := began, time.Duration(0); ; sent, poll = time.Now(), min(max(2*poll, minPoll), maxPoll) {
		claim, err := c.ask(ctx, r, sent)
		if e, ok := errors.AsType[*Error](err); ok && e.Is(ErrRateLimited) && !c.once { // a burst is no failure yet
			if pause := e.RetryAfter + poll; time.Since(began)+pause < max(r.wait, c.timeout) && sleep(ctx, pause) {
				r.WaitMs = 0
				continue
			}
		}
		if other, ok := err.(otherRequestsLock); ok {
			if claim, err = (Claim{RetryAfter: maxPoll}), nil; time.Since(began) >= r.wait {
				return Claim{}, r.explainMismatch(other.error)
			}
		}
		if err != nil || claim.RetryAfter == 0 || time.Since(began) >= r.wait {
			return claim, err
		}
		if fake, ok := c.http.Transport.(waitSkipper); ok {
			began = began.Add(-fake.SkipWait(ctx, r.Owner, r.Scope, r.Key, r.wait-time.Since(began)))
		}
		if !sleep(ctx, min(poll-time.Since(sent), r.wait-time.Since(began))) {
			return Claim{}, context.Cause(ctx)
		}
		if !r.atMostOnce {
			wait := min(r.wait-time.Since(began), maxServerWait)
			if deadline, bounded := ctx.Deadline(); bounded { // or the server could grant a lock that nobody takes
				wait = min(wait, time.Until(deadline))
			}
			r.WaitMs = roundUp(max(wait, 0), time.Millisecond)
		}
	}
}

// ask makes one claim. A lease counts from sent, so the holder gives up before the server lets another caller in.
func (c *Client) ask(ctx context.Context, r *claimRequest, sent time.Time) (Claim, error) {
	result, err := c.sendClaim(ctx, r)
	switch {
	case (r.atMostOnce || r.settlesOthers) && errors.Is(err, ErrFingerprintMismatch):
		return c.readRefused(ctx, r, err)
	case err != nil:
		if mayBeGranted(err) {
			r.unanswered = r
		}
		return Claim{}, err
	case result.Record != nil:
		return Claim{Record: result.Record}, nil
	case !result.Locked:
		return Claim{RetryAfter: time.Duration(max(result.RetryAfterMs, 1)) * time.Millisecond}, nil
	}
	l := c.newLock(r, result, sent)
	if fake, ok := c.http.Transport.(waitSkipper); ok {
		fake.Holds(l.fence)() // the lock is idle until KeepAlive
	}
	// After a long wait the client cannot tell how much of the lease is left.
	if due, expires := l.renewalDue(); expires && due <= 0 {
		if err := l.Renew(ctx); errors.Is(err, ErrLockLost) {
			r.unanswered = r // a repetition of this very claim may have taken over
			return Claim{RetryAfter: minPoll}, nil
		} else if err != nil {
			r.unused = l
			return Claim{}, err
		}
	}
	return Claim{Lock: l}, nil
}

// otherRequestsLock is the mismatch with the live lock of another request, which may yet lapse or be released.
type otherRequestsLock struct{ error }

// readRefused finds out why the server has refused the fingerprint of a claim.
func (c *Client) readRefused(ctx context.Context, r *claimRequest, mismatch error) (Claim, error) {
	found, err := c.refusingRecord(ctx, r, mismatch)
	if err != nil {
		return Claim{}, err
	}
	if found.Record != nil {
		found.Fingerprint = found.Record.Fingerprint
	}
	switch other := r.differsFrom(found.Fingerprint); {
	case other && (!r.settlesOthers || found.Record != nil || found.State == "completed"):
		return Claim{}, mismatch
	case other && found.State == "lapsed":
		return c.takeOverOther(ctx, r, found.Fingerprint, mismatch)
	case other:
		return Claim{}, otherRequestsLock{mismatch}
	case found.Record != nil:
		return Claim{Record: found.Record}, nil
	case found.State == "lapsed" && r.reconciles:
		return c.takeOver(ctx, r, found.Fingerprint)
	case found.State == "lapsed":
		return Claim{}, fmt.Errorf("%w: an earlier caller began the work and saved no result; find out what happened, then "+
			"complete or delete the record", ErrOutcomeUnknown)
	default: // locked, or released a moment ago
		return Claim{RetryAfter: maxPoll}, nil
	}
}

// refusingRecord returns the record whose fingerprint is not that of the claim.
func (c *Client) refusingRecord(ctx context.Context, r *claimRequest, mismatch error) (*types.RecordState, error) {
	if problem, ok := errors.AsType[*Error](mismatch); ok && problem.State != "" && !r.atMostOnce {
		return &types.RecordState{State: problem.State, Fingerprint: problem.Fingerprint}, nil
	}
	switch found, err := c.Record(ctx, types.RecordQuery{Scope: r.Scope, Key: r.Key}); {
	case err != nil && !r.atMostOnce:
		return nil, mismatch
	case CodeOf(err) == codeForbidden:
		return c.readFromProblem(ctx, r, mismatch, err)
	default:
		return found, err
	}
}

// takeOver claims a lapsed lock with that lock's own fingerprint.
func (c *Client) takeOver(ctx context.Context, r *claimRequest, fingerprint string) (Claim, error) {
	same := *r
	same.Fingerprint, same.WaitMs, same.atMostOnce, same.settlesOthers = fingerprint, 0, false, false
	claim, err := c.ask(ctx, &same, time.Now())
	r.unanswered, r.unused = same.unanswered, same.unused
	if errors.Is(err, ErrFingerprintMismatch) { // the record was replaced a moment ago
		return Claim{RetryAfter: minPoll}, nil
	}
	return claim, err
}

// takeOverOther claims the lapsed lock of another request. That lock allows reconcile, and no work.
func (c *Client) takeOverOther(ctx context.Context, r *claimRequest, fingerprint string, mismatch error) (Claim, error) {
	switch claim, err := c.takeOver(ctx, r, fingerprint); {
	case err != nil:
		return Claim{}, err
	case claim.Record != nil:
		return Claim{}, mismatch
	case claim.Lock == nil:
		return Claim{}, otherRequestsLock{mismatch}
	default:
		claim.Lock.mismatch = &mismatch
		return claim, nil
	}
}

// readFromProblem replaces the read for an API key that lacks records:read. An older server's problem has no state.
func (c *Client) readFromProblem(ctx context.Context, r *claimRequest, mismatch, forbidden error) (*types.RecordState, error) {
	switch problem, ok := errors.AsType[*Error](mismatch); {
	case !ok || problem.State == "":
		return nil, forbidden
	case problem.State == "completed" && !r.differsFrom(problem.Fingerprint):
		return c.readByClaim(ctx, r, forbidden)
	default:
		return &types.RecordState{State: problem.State, Fingerprint: problem.Fingerprint}, nil
	}
}

// readByClaim fetches the result of a completed record by a claim without a fingerprint, which matches every record. If a lapsed lock
// has replaced the record since, the claim takes it over for a second. The lock keeps its fingerprint, so the outcome stays unknown.
// Any failure returns forbidden: the key is in use, so the caller must not take a usage limit for an outage and run the work.
func (c *Client) readByClaim(ctx context.Context, r *claimRequest, forbidden error) (*types.RecordState, error) {
	found, err := c.ClaimRecord(ctx, types.Claim{
		Scope: r.Scope, Key: r.Key, Owner: rand.Text(), LockMs: new(minLease.Milliseconds()), TTLSeconds: r.TTLSeconds,
	})
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w; a claim in place of the read: %v", forbidden, err)
	case !found.Locked:
		return &types.RecordState{Record: found.Record, Fingerprint: found.Fingerprint}, nil
	case found.Fingerprint != "":
		return &types.RecordState{State: "lapsed", Fingerprint: found.Fingerprint}, nil
	}
	// The record expired or was deleted a moment ago. If this release fails, the next claim takes over, because the lock has no fingerprint.
	_, _ = c.ReleaseLock(ctx, types.HeldLock{Scope: r.Scope, Key: r.Key, Token: found.Token})
	return &types.RecordState{State: "absent"}, nil
}

// differsFrom reports whether a record with this fingerprint belongs to another request.
func (r *claimRequest) differsFrom(fingerprint string) bool {
	ours, theirs := r.Fingerprint, fingerprint
	if r.atMostOnce {
		ours, theirs = callersPart(ours), callersPart(theirs)
	}
	return ours != "" && theirs != "" && ours != theirs
}

// callersPart returns a fingerprint without what AtMostOnce has added.
func callersPart(fingerprint string) string {
	if i := strings.LastIndexByte(fingerprint, '#'); i >= 0 {
		return fingerprint[:i]
	}
	return fingerprint
}

// waitSkipper is the transport of clienttest, in which a wait can pass without sleeping.
type waitSkipper interface {
	SkipWait(ctx context.Context, owner, scope, key string, left time.Duration) time.Duration
	Holds(fence uint64) (ended func())
}

// sleep reports whether the context has lasted for d.
// The tests of released clients call it by this name, and they must compile with today's package.
func sleep(ctx context.Context, d time.Duration) bool {
	return ctxtime.Sleep(ctx, d)
}
