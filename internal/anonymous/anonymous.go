// Package anonymous lets the command line check a server's readiness without credentials. The request travels in a context,
// so that the public client needs no option for it.
package anonymous

import "context"

type key struct{}

// Probe returns a context with which the client's method Ready sends no token.
func Probe(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, true) }

// IsProbe reports whether ctx comes from Probe.
func IsProbe(ctx context.Context) bool { return ctx.Value(key{}) != nil }
