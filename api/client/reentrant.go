package client

import (
	"bytes"
	"context"
	"fmt"
	"net/url"
	"runtime"
	"runtime/debug"
	"slices"
	"time"
)

// holding is the key of a context's value: the locks that its work holds with this scope and key, one for each tenant.
type holding struct{ scope, key string }

// heldBy returns a context that knows that its work holds the lock.
func (l *Lock) heldBy(ctx context.Context) context.Context {
	name := holding{l.held.Scope, l.held.Key}
	outer, _ := ctx.Value(name).([]*Lock)
	return context.WithValue(ctx, name, append(slices.Clip(outer), l))
}

// ownLock returns the lock of this record if the context belongs to its work, and otherwise nil.
func (c *Client) ownLock(ctx context.Context, r *claimRequest) *Lock {
	held, _ := ctx.Value(holding{r.Scope, r.Key}).([]*Lock)
	if i := slices.IndexFunc(held, func(l *Lock) bool { return c.sameTenant(l.client) && !l.isLost() }); i >= 0 {
		return held[i]
	}
	return nil
}

// claimUnlessHeld is claim for a caller that may be the work of this very record. The context alone does not show that the work
// waits for the caller, because a goroutine that the work leaves behind has that context, too.
func (c *Client) claimUnlessHeld(ctx context.Context, r *claimRequest) (Claim, error) {
	own := c.ownLock(ctx, r)
	switch {
	case own == nil:
		return c.claim(ctx, r)
	case own.workIsOnTheStack():
		return Claim{}, reentrantError{r.Scope}
	case r.wait == noLimit: // if the work waits for this call, the two would hold the key for ever
		r.wait = DefaultWait
	}
	switch claim, err := c.claim(ctx, r); {
	case own.isLost():
		return claim, err
	case claim.RetryAfter > 0:
		return Claim{}, reentrantError{r.Scope}
	case err != nil && pastDeadline(ctx):
		return Claim{}, fmt.Errorf("%w: %w", reentrantError{r.Scope}, err)
	default:
		return claim, err
	}
}

func pastDeadline(ctx context.Context) bool {
	deadline, bounded := ctx.Deadline()
	return bounded && time.Until(deadline) <= 0
}

// callWork calls the work of Once in a frame that has the address of the lock as its first argument.
//
//go:noinline
func (l *Lock) callWork(work func()) {
	work()
	runtime.KeepAlive(l) // a stack trace shows only live arguments reliably
}

// workIsOnTheStack reports whether the calling goroutine is the one that runs the work. Comparing the ids of goroutines would cost
// every Once a stack trace; this costs one only to a call for its own key. If the trace lacks the frame, the caller waits.
func (l *Lock) workIsOnTheStack() bool {
	return bytes.Contains(debug.Stack(), fmt.Appendf(nil, ".(*Lock).callWork(%p,", l))
}

func (c *Client) sameTenant(other *Client) bool {
	return c.token == other.token && slices.ContainsFunc(c.servers, func(a *url.URL) bool {
		return slices.ContainsFunc(other.servers, func(b *url.URL) bool { return sameServer(a, b) })
	})
}

type reentrantError struct{ scope string }

func (e reentrantError) Error() string {
	return fmt.Sprintf("%s: it holds this key of the scope %q; give the inner call a scope of its own", ErrReentrant, e.scope)
}

func (reentrantError) Is(target error) bool { return target == ErrReentrant || target == ErrInProgress }
