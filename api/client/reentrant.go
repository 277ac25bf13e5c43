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

// holding is a context key that names a scope and a record's key. Its value is a []*Lock: the locks on that scope and key
// under which the context's code runs. There can be several such locks, one for each tenant.
type holding struct{ scope, key string }

// heldBy returns a context for the work, which is the caller's function that runs under the lock. ownLock can find the lock
// in that context.
func (l *Lock) heldBy(ctx context.Context) context.Context {
	name := holding{l.held.Scope, l.held.Key}
	outer, _ := ctx.Value(name).([]*Lock)
	ctx = context.WithValue(ctx, underLock{}, l.held.Scope)
	return context.WithValue(ctx, name, append(slices.Clip(outer), l))
}

// ownLock returns the lock on the record that r claims, if ctx belongs to work that already holds that lock. Otherwise it
// returns nil.
func (c *Client) ownLock(ctx context.Context, r *claimRequest) *Lock {
	held, _ := ctx.Value(holding{r.Scope, r.Key}).([]*Lock)
	for _, l := range held {
		if c.sameTenant(l.client) && !l.isLost() {
			return l
		}
	}
	return nil
}

// claimUnlessHeld is like the method `claim`, but detects a deadlock: the work that runs under a lock claims the same lock
// again, and would wait for itself. claimUnlessHeld then returns ErrReentrant.
//
// It fails at once only in the goroutine that runs the work. In another goroutine that has the work's context, it first
// waits for the lock. The reason is that the work may have started that goroutine without waiting for it, and may therefore
// still end and free the lock.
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

// callWork calls the function that was passed to Once. It exists for its stack frame, whose first argument is the address of
// the lock. workIsOnTheStack looks for that address in a stack trace.
//
//go:noinline
func (l *Lock) callWork(work func()) {
	work()
	runtime.KeepAlive(l) // a stack trace shows only live arguments reliably
}

// workIsOnTheStack reports whether the calling goroutine is the one that runs the work. If the stack trace lacks the frame
// of callWork, it returns false, and the caller waits.
//
// The alternative, comparing goroutine ids, would need a stack trace in every call of Once. Looking for the frame needs a
// stack trace only in a nested call for the same key.
func (l *Lock) workIsOnTheStack() bool {
	return bytes.Contains(debug.Stack(), fmt.Appendf(nil, ".(*Lock).callWork(%p,", l))
}

// sameTenant reports whether two clients have the same credential and share a server.
func (c *Client) sameTenant(other *Client) bool {
	return c.token == other.token && slices.ContainsFunc(c.servers, func(a *url.URL) bool {
		return slices.ContainsFunc(other.servers, func(b *url.URL) bool { return sameServer(a, b) })
	})
}

type reentrantError struct{ scope string }

func (e reentrantError) Error() string {
	return fmt.Sprintf("%s: it already holds this key in scope %q; use a different scope for the inner call", ErrReentrant, e.scope)
}

func (reentrantError) Is(target error) bool { return target == ErrReentrant || target == ErrInProgress }
