package client

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/syllecta/syllecta/api/types"
)

const (
	// lateClaimTime is how long after a look or a release a withdrawal looks again, for a claim that was still on its way.
	lateClaimTime = 3 * time.Second
	// maxEndings is how often a withdrawal ends a lock at most, because a lock that outlives each release would keep it busy for a day.
	maxEndings = 5
	// defaultTTL is the server's.
	defaultTTL = 24 * time.Hour
)

// withdrawal frees the key of a claim that may have been granted, but whose caller has gone. It has no token, so it has to repeat
// the claim.
type withdrawal struct {
	client *Client // without retries
	claim  claimRequest
	looked bool
	lock   *Lock // once the repeated claim is granted
	// wasFirst says that the read before that claim showed a lock of ours without a takeover.
	wasFirst  bool
	takeovers *int64 // of lock, if known
	endings   int
}

// mayBeGranted reports whether a claim has failed, and may have been granted all the same.
func mayBeGranted(err error) bool {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.mayHaveArrived()
	}
	return err != nil && err != errSendAlone && !errors.Is(err, errNotSent)
}

// withdraw queues a withdrawal, unless the user may claim again with the same owner.
func (c *Client) withdraw(ctx context.Context, r *claimRequest) {
	if r.usersOwner {
		return
	}
	w := &withdrawal{client: c.withoutRetries()}
	w.claim = claimRequest{Claim: r.Claim, atMostOnce: r.atMostOnce}
	w.claim.WaitMs = 0
	ctx = context.WithoutCancel(ctx)
	c.later(&report{scope: r.Scope, key: r.Key, until: time.Now().Add(r.lifetime()), attempt: func() progress { return w.attempt(ctx) }})
}

// lease is 0 if it is for ever.
func (r *claimRequest) lease() time.Duration {
	if r.LockMs == nil {
		return defaultLease
	}
	return time.Duration(*r.LockMs) * time.Millisecond
}

// lifetime is how long the lock of this claim can exist after its last renewal.
func (r *claimRequest) lifetime() time.Duration {
	return r.lease() + cmp.Or(time.Duration(r.TTLSeconds)*time.Second, defaultTTL)
}

func (w *withdrawal) attempt(ctx context.Context) progress {
	if w.lock == nil {
		if result, granted := w.claimAgain(ctx); !granted {
			return result
		}
	}
	l := w.lock
	if l.Takeover() && !l.soleOwner && w.wasFirst && w.takeovers == nil { // the grant of an older server does not count them
		found, err := w.read(ctx)
		if isOutage(err) {
			return reportFailed
		} else if err == nil && found.Fence == l.fence {
			w.takeovers = found.Takeovers
		}
	}
	onlyOurs := !l.Takeover() || l.soleOwner || w.wasFirst && w.takeovers != nil && *w.takeovers == 1
	k, held := releaseKind, l.held
	if !onlyOurs { // another holder's doubt must stay
		k, held.LockMs, held.Declined = renewKind, new(minLease.Milliseconds()), l.followsDecline()
	}
	_, err := w.client.sendHeld(ctx, k, held)
	if lacksVerdict(err) || k == renewKind && err == nil {
		return progressOf(err)
	}
	if w.endings++; w.endings >= maxEndings {
		return reportDone
	}
	w.lock = nil
	return w.lookAgain() // the claim may have been sent several times, and a late one locks the key anew
}

// claimAgain sets w.lock, or says how the withdrawal goes on.
func (w *withdrawal) claimAgain(ctx context.Context) (_ progress, granted bool) {
	w.wasFirst = false
	switch found, err := w.read(ctx); {
	case isOutage(err):
		return reportFailed, false
	case err != nil: // the API key may not read
		// A blind claim could take over the lapsed lock of a holder that still saves its result. Our own lock lapses by itself.
		if !w.claim.atMostOnce && w.claim.lease() != 0 {
			return reportDone, false
		}
	case found.Record != nil:
		return reportDone, false
	case found.Owner != w.claim.Owner:
		return w.lookAgain(), false
	default:
		w.looked, w.wasFirst = false, found.Takeovers != nil && *found.Takeovers == 0
	}
	switch grant, err := w.client.sendClaim(ctx, &w.claim); {
	case errors.Is(err, ErrUsageLimit): // which lasts too long to wait for
		return reportDone, false
	case lacksVerdict(err):
		return reportFailed, false
	case err != nil || !grant.Locked:
		return w.lookAgain(), false
	default:
		w.lock, w.takeovers = w.client.newLock(&w.claim, grant, time.Now()), grant.Takeovers
		return reportDone, true
	}
}

func (w *withdrawal) read(ctx context.Context) (*types.RecordState, error) {
	return w.client.Record(ctx, types.RecordQuery{Scope: w.claim.Scope, Key: w.claim.Key})
}

// isOutage reports whether a failed read may succeed later. A gateway may also forbid all reads.
func isOutage(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && (e.unavailable() || e.transient())
}

func (w *withdrawal) lookAgain() progress {
	if w.looked {
		return reportDone
	}
	w.looked = true
	return reportLooksAgain
}

func progressOf(err error) progress {
	if lacksVerdict(err) {
		return reportFailed
	}
	return reportDone
}
