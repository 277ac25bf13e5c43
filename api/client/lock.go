package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/syllecta/syllecta/api/types"
)

// Lock is the right to do the work of a record. It is safe for concurrent use.
type Lock struct {
	client           *Client
	held             types.HeldLock
	fence            uint64
	claim            *claimRequest
	takeover         *bool // nil if the cluster cannot tell
	soleOwner        bool  // all earlier holders were this claim, and began no work
	earlierAttemptAt time.Time
	earlierDeclined  *bool        // nil if the cluster cannot tell
	declined         atomic.Bool  // the last attempt has ended with a plain error
	mismatch         *error       // set if the lock is that of another request
	kept             atomic.Bool  // Complete or Abandon was called, even in vain
	saves            atomic.Int64 // counts them, so that one in the background gives way to a later one

	mu     sync.Mutex
	since  time.Time     // just before the request that began the lease
	date   time.Time     // since, by the wall clock
	lease  time.Duration // 0 is for ever
	ended  bool
	lost   chan struct{} // nil until Lost is called
	expiry *time.Timer   // closes lost
	atEnd  *[]func()     // run with mu; a pointer keeps Lock comparable, as it was released
}

func (c *Client) newLock(r *claimRequest, grant *types.ClaimResult, sent time.Time) *Lock {
	return &Lock{
		client: c, held: types.HeldLock{Scope: r.Scope, Key: r.Key, Token: grant.Token}, fence: grant.Fence, takeover: grant.Takeover,
		claim: r, soleOwner: grant.SoleOwner && !r.usersOwner, earlierAttemptAt: grant.EarlierAttemptAt.Time, earlierDeclined: grant.EarlierDeclined,
		since: sent, date: sent.Round(0), lease: time.Duration(grant.LeaseMs) * time.Millisecond, atEnd: new([]func()),
	}
}

// noLimit is the default wait of Client.Lock.
const noLimit time.Duration = math.MaxInt64

// Lock waits until it holds the lock of a record, and renews the lease until [Lock.Release] or [Lock.Complete]. The context bounds
// only the waiting, and at least half of the lease is left when Lock returns.
// Lock returns [ErrInProgress] after [Wait], and [ErrCompleted] if the record has a result.
// With the context of the work that holds this very lock, the default wait is [DefaultWait], and ends with [ErrReentrant].
func (c *Client) Lock(ctx context.Context, scope, key string, options ...ClaimOption) (*Lock, error) {
	for range maxClaims {
		claim, err := c.claimUnlessHeld(ctx, newClaim(scope, key, noLimit, options))
		switch {
		case err != nil:
			return nil, err
		case claim.Record != nil:
			return nil, ErrCompleted
		case claim.Lock == nil:
			return nil, ErrInProgress
		}
		if err = claim.Lock.Confirm(ctx); err == nil {
			claim.Lock.KeepAlive(context.WithoutCancel(ctx))
			return claim.Lock, nil
		}
		if err = claim.Lock.notBegun(ctx, err); err != errClaimAgain {
			return nil, err
		}
	}
	return nil, errNeverBegun
}

// maxClaims bounds how often one call begins anew.
const maxClaims = 8

var (
	errClaimAgain = errors.New("the caller has to claim again")
	errNeverBegun = fmt.Errorf("%w, %d times before the work could begin", ErrLockLost, maxClaims)
)

// notBegun gives back a lock whose work cannot begin. It returns errClaimAgain if the lock is lost, and otherwise the cause.
func (l *Lock) notBegun(ctx context.Context, cause error) error {
	if !errors.Is(cause, ErrLockLost) {
		l.startGiveBack(ctx)
		return cause
	}
	if CodeOf(cause) == "" { // only the client has given the lock up, and the next claim would meet it
		l.giveBack(ctx)
	} else { // a repetition of this very claim may have taken over
		l.client.withdraw(ctx, l.claim)
	}
	return errClaimAgain
}

// Owner is the name of this attempt in the record.
func (l *Lock) Owner() string { return l.claim.Owner }

// EarlierAttemptAt is when the attempt began that may have done the work, by the clock of the cluster. It is zero without a
// takeover, and if the cluster cannot tell.
func (l *Lock) EarlierAttemptAt() time.Time { return l.earlierAttemptAt }

// Fence rises with each lock. Give it to the systems to which you write, and let them refuse smaller ones.
func (l *Lock) Fence() uint64 { return l.fence }

// Takeover reports whether an earlier holder may have begun the work: the claim took over a lapsed lock, or the cluster is too old
// to tell.
func (l *Lock) Takeover() bool { return l.takeover == nil || *l.takeover }

// Lost is closed when the lease can no longer be relied on: only 5 % of it are left, another caller has taken over, or the holder has
// called Release, Abandon or Complete.
func (l *Lock) Lost() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lost == nil {
		l.lost = make(chan struct{})
		switch left := l.left(); {
		case l.ended:
			close(l.lost)
		case l.lease > 0 && left <= 0:
			l.endLocked()
		case l.lease > 0:
			l.expiry = time.AfterFunc(left, l.end)
		}
	}
	return l.lost
}

// left returns how long the holder may rely on the lease. The margin lets it stop before another begins. It needs l.mu.
func (l *Lock) left() time.Duration { return l.lease - l.lease/20 - time.Since(l.since) }

// isLost reads the clock, because the timer of Lost may not have fired yet in a process that was paused.
func (l *Lock) isLost() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ended || l.lease > 0 && l.left() <= 0
}

// defaultLease is the server's. It also stands in for a lease that is for ever.
const defaultLease = time.Minute

// wholeLease returns the length of the lease. The grant of a repeated claim has only what was left of it.
func (l *Lock) wholeLease() time.Duration {
	if ms := l.claim.LockMs; ms != nil {
		return cmp.Or(time.Duration(*ms)*time.Millisecond, defaultLease)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(l.lease, defaultLease)
}

func (l *Lock) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.endLocked()
}

func (l *Lock) endLocked() {
	if l.lost != nil && !l.ended {
		close(l.lost)
	}
	if l.expiry != nil {
		l.expiry.Stop()
	}
	for _, f := range *l.atEnd {
		f()
	}
	l.ended, *l.atEnd = true, nil
}

// whenEnded calls f when the lock ends, or at once. f must not use the lock.
func (l *Lock) whenEnded(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if *l.atEnd = append(*l.atEnd, f); l.ended {
		l.endLocked()
	}
}

// Complete saves the result and ends the lock. It succeeds after the lease has expired, too, unless another caller has taken over:
// then it returns [ErrLockLost]. After any other error it may be called again, but the lease is no longer renewed. If the cluster
// has given no verdict, the save goes on in the background for a lease, and for at least a minute: see [Client.Flush].
func (l *Lock) Complete(ctx context.Context, r types.Result) error {
	defer l.end()
	l.kept.Store(true)
	if err := checkJSON(r.Headers, r.Body); err != nil {
		return err
	}
	return l.save(ctx, r)
}

// CompleteFirst is [Lock.Complete] with the first of several results whose body the cluster does not refuse with 400 or 413. It asks
// for a result only when it needs it. If the save has to go on in the background, it takes all that are left, so they must be few.
func (l *Lock) CompleteFirst(ctx context.Context, results iter.Seq[types.Result]) error {
	defer l.end()
	l.kept.Store(true)
	l.saves.Add(1)
	err := errors.New("there is no result; nothing was saved")
	var left []types.Result
	for r := range results {
		if invalid := checkJSON(r.Headers, r.Body); invalid != nil {
			return invalid
		}
		if left == nil {
			if err = l.put(ctx, l.client, r); refusesBody(err) {
				continue
			} else if !lacksVerdict(err) {
				return err
			}
		}
		left = append(left, r)
	}
	if left != nil {
		l.saveLater(ctx, left)
	}
	return err
}

// reportTimeout bounds the time in which a holder whose context may have ended saves its result or releases its lock.
const reportTimeout = 10 * time.Second

// Release gives the lock back without a result, so that the next caller can do the work. It can be deferred: it changes nothing
// after Complete or Abandon, even if they have failed, and tries for 10 seconds if the context has ended already.
// If the cluster gives no verdict, the release goes on in the background.
func (l *Lock) Release(ctx context.Context) error {
	l.end()
	if l.kept.Load() {
		return nil
	}
	if ctx.Err() != nil {
		var cancel context.CancelFunc
		ctx, cancel = l.client.reportContext(ctx)
		defer cancel()
	}
	return l.tell(ctx, releaseKind, l.held, l.claim.lifetime())
}

// tell ends or shortens the lock. Without a verdict, it goes on in the background for the given time.
func (l *Lock) tell(ctx context.Context, k *kind, held types.HeldLock, lasts time.Duration) error {
	_, err := l.client.sendHeld(ctx, k, held)
	if lacksVerdict(err) {
		l.tellLater(ctx, k, held, lasts)
	}
	return err
}

func (l *Lock) tellLater(ctx context.Context, k *kind, held types.HeldLock, lasts time.Duration) {
	if l.claim.usersOwner { // the next claim of this owner gets the same token, and would lose its lock
		return
	}
	ctx = context.WithoutCancel(ctx)
	l.client.later(&report{scope: held.Scope, key: held.Key, until: time.Now().Add(lasts), attempt: func() progress {
		if k == releaseKind && l.kept.Load() {
			return reportDone
		}
		_, err := l.client.withoutRetries().sendHeld(ctx, k, held)
		return progressOf(err)
	}})
}

// Abandon gives the lock up, but keeps the doubt whether the work was done: it ends the renewals, and the lock lapses in a second.
// It tries for 10 seconds, even if the context has ended. If the cluster gives no verdict, it goes on in the background.
func (l *Lock) Abandon(ctx context.Context) error { return l.lapseIn(ctx, minLease) }

// minLease is the shortest lease that the server grants.
const minLease = time.Second

func (l *Lock) lapseIn(ctx context.Context, lease time.Duration) error {
	l.kept.Store(true)
	l.end()
	ctx, cancel := l.client.reportContext(ctx)
	defer cancel()
	held := l.held
	held.LockMs, held.Declined = new(lease.Milliseconds()), l.declined.Load()
	lasts := l.wholeLease() // a later renewal would only bring a lapsed lock back
	if l.claim.lease() == 0 {
		lasts = l.claim.lifetime()
	}
	return l.tell(ctx, renewKind, held, lasts)
}

// GiveBack ends a lock whose work has not begun, for example after [Lock.Confirm] has failed. It releases the lock, or lets it lapse
// if an earlier holder may have done the work. It goes on in the background when ctx ends, unless the claim has your own [Owner]:
// then GiveBack waits for up to 10 seconds.
func (l *Lock) GiveBack(ctx context.Context) {
	select {
	case <-l.startGiveBack(ctx):
	case <-ctx.Done():
	}
}

// startGiveBack does not wait, because the caller may have no time left. But the next claim of the user's owner gets the same token.
func (l *Lock) startGiveBack(ctx context.Context) <-chan struct{} {
	done := make(chan struct{})
	run := func() { l.giveBack(ctx); close(done) }
	if l.claim.usersOwner {
		run()
	} else {
		l.client.reports.track(run)
	}
	return done
}

func (l *Lock) giveBack(ctx context.Context) {
	ctx, cancel := l.client.reportContext(ctx)
	defer cancel()
	l.declined.Store(l.followsDecline())
	end := l.Release
	if l.Takeover() && (l.takeover != nil || l.claim.reconciles) && !l.soleOwner {
		end = l.Abandon
	}
	if err := end(ctx); err != nil { // a repetition of this very claim may have taken over
		l.client.withdraw(ctx, l.claim)
	}
}

func (c *Client) reportContext(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), min(reportTimeout, c.timeout))
}

// Renew begins the lease anew. It returns [ErrLockLost] if another caller has taken over.
func (l *Lock) Renew(ctx context.Context) error { return l.renew(ctx, l.held) }

// BeginAttempt is for a caller of [Client.Claim] or [Client.Lock] that has reconciled and found that nothing happened. It renews the
// lease, and makes this moment the [Lock.EarlierAttemptAt] of the next holder. The work may begin if it returns nil, as after
// [Lock.Confirm].
func (l *Lock) BeginAttempt(ctx context.Context) error {
	held := l.held
	held.NewAttempt = !l.earlierAttemptAt.IsZero() // an older server refuses the field
	// If the cluster does not say whether another caller has taken over, the lease decides. But an old time would mislead the next holder.
	if err := l.renew(ctx, held); err != nil && (held.NewAttempt || errors.Is(err, ErrLockLost)) {
		return err
	}
	return l.Confirm(ctx)
}

func (l *Lock) renew(ctx context.Context, held types.HeldLock) error {
	sent := time.Now()
	renewed, err := l.client.sendHeld(ctx, renewKind, held)
	if err != nil {
		if errors.Is(err, ErrLockLost) {
			l.end()
		}
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if sent.After(l.since) {
		l.since, l.date, l.lease = sent, sent.Round(0), time.Duration(renewed.LeaseMs)*time.Millisecond
		if l.expiry != nil && !l.ended {
			l.expiry.Reset(l.left())
		}
	}
	return nil
}

// Confirm returns nil if work may begin: at least half of the lease is left, if need be after a renewal. Call it immediately before
// the work. After [ErrLockLost], claim again. After any other error the lock is still yours to give back.
func (l *Lock) Confirm(ctx context.Context) error {
	for renewals := 0; ; renewals++ {
		switch ended, halfUsed := l.state(); {
		case ended, halfUsed && renewals == maxConfirmations:
			return ErrLockLost
		case !halfUsed:
			return nil
		}
		if err := l.Renew(ctx); err != nil {
			return err
		}
	}
}

// maxConfirmations bounds the renewals of Confirm, each of which may itself take half of the lease.
const maxConfirmations = 3

// state also reads the wall clock, because the monotonic one stands still while a machine sleeps or a function is frozen.
func (l *Lock) state() (ended, halfUsed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	return l.ended, l.lease > 0 && max(now.Sub(l.since), now.Sub(l.date)) > l.lease/2
}

// renewalDue returns the time until a third of the lease has passed.
func (l *Lock) renewalDue() (due time.Duration, expires bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lease/3 - time.Since(l.since), l.lease > 0
}

// KeepAlive renews the lease of a lock from [Client.Claim] until [Lock.Lost] is closed. It goes on after ctx has ended, because the
// work may go on, too. The returned context ends with ctx, or with the lock: then its cause is [ErrLockLost]. With it, a call
// that waits for this lock in vain gets [ErrReentrant].
//
// Defer stop, which closes Lost and tells the cluster nothing: after a panic, the lease expires.
func (l *Lock) KeepAlive(ctx context.Context) (work context.Context, stop func()) {
	work, cancelWork := context.WithCancelCause(l.heldBy(ctx))
	if fake, ok := l.client.http.Transport.(waitSkipper); ok {
		l.whenEnded(fake.Holds(l.fence))
	}
	// Most work ends before its first renewal, and so costs one timer and no goroutine.
	var first *time.Timer
	if due, expires := l.renewalDue(); expires {
		first = time.AfterFunc(due, func() { l.renewUntilLost(ctx, due) })
	}
	l.whenEnded(func() {
		cancelWork(ErrLockLost)
		if first != nil {
			first.Stop()
		}
	})
	return work, l.end
}

// renewUntilLost begins with a renewal, for which the holder has waited for due.
func (l *Lock) renewUntilLost(ctx context.Context, due time.Duration) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	l.whenEnded(cancel)
	l.Lost() // starts the timer that ends the lock
	for expires, lasts := true, ctx.Err() == nil; lasts; lasts = expires && sleep(ctx, due) {
		if l.Renew(ctx) == nil {
			due, expires = l.renewalDue()
		} else {
			due = min(max(due/2, minBackoff), maxBackoff) // more often as the end of the lease comes nearer
		}
	}
}
