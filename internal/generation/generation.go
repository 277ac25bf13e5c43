// Package generation ends the work that began before a restore.
//
// Tenants, sources and deletions have consecutive numbers, and a restored backup may use the same numbers for others. For
// example, a request that was authenticated as tenant 1 would continue with the records of the backup's tenant 1. So work takes
// the node's Generation before it first reads the state, and carries it in its context.
package generation

import (
	"context"
	"time"
)

// Generation is the life of one node's state between two restores. It is safe for concurrent use.
//
// A node ends a Generation before any part of the restored state is visible, and hands out the next one when all of it is. So
// if a Generation has not ended after a read, that read has seen nothing of a later one.
type Generation struct {
	ctx        context.Context
	end        context.CancelFunc
	restoredAt time.Time // zero for the state with which the node has started
}

// New returns a node's first Generation.
func New() *Generation {
	ctx, end := context.WithCancel(context.Background())
	return &Generation{ctx: ctx, end: end}
}

// Restored returns the Generation that a restore begins now.
func Restored() *Generation {
	g := New()
	g.restoredAt = time.Now()
	return g
}

// ForWorkSince returns the Generation of work that began at the given time on another node. That is g, or a Generation that
// has ended if the work is older than the restore that began g.
func (g *Generation) ForWorkSince(began time.Time) *Generation {
	if !began.Before(g.restoredAt) {
		return g
	}
	earlier := New()
	earlier.End()
	return earlier
}

// End ends g. It does not wait for the work of g.
func (g *Generation) End() { g.end() }

// Ended reports whether a restore has ended g. A nil Generation never ends.
func (g *Generation) Ended() bool { return g != nil && g.ctx.Err() != nil }

// Context returns a context that carries g, and that is canceled before End returns.
func (g *Generation) Context() context.Context { return With(g.ctx, g) }

type contextKey struct{}

// With returns a context that carries g. The end of g does not cancel that context, which would cost each request a shared lock.
func With(ctx context.Context, g *Generation) context.Context {
	return context.WithValue(ctx, contextKey{}, g)
}

// Of returns the Generation that ctx carries, or nil.
func Of(ctx context.Context) *Generation {
	g, _ := ctx.Value(contextKey{}).(*Generation)
	return g
}
