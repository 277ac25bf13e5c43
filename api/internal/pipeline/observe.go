package pipeline

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"runtime/debug"
	"slices"
	"time"

	"github.com/syllecta/syllecta/api/internal/problem"
)

// Finisher can be implemented by the request type of a route (the R of [Endpoint]), in order to learn each request's
// outcome.
type Finisher interface {
	// Finished is called after the response. If the request succeeded, outcome is the name of that success. Otherwise it is
	// the problem's code.
	Finished(outcome string, seconds float64)
}

// finish counts the request, logs it if it failed, and frees what it holds. It also runs after a panic.
func (x *exchange) finish() {
	if x.cancel != nil {
		x.cancel()
	}
	x.s.metrics.inFlight.Dec()
	x.uncountAnonymousBody()
	x.uncountTenantBody()
	x.Unreserve()
	x.ReleaseLarge()
	if x.outcome == "" {
		x.outcome = problem.Internal.Code // the handler was aborted
	}
	seconds := time.Since(x.start).Seconds()
	if f, ok := x.subject.(Finisher); ok {
		f.Finished(x.outcome, seconds)
	}
	x.route.meter.Observe(seconds)
	x.route.meter.Counter(x.outcome).Inc()
	x.countResult()
	if x.status >= http.StatusBadRequest {
		var about []slog.Attr
		if x.route.Ingress {
			about = x.ingress().LogAttrs()
		}
		x.logFailure(x.r.Method, x.route.Path, x.status, x.outcome, about...)
	}
	x.out.free()
	x.out = nil
}

// expected lists the outcomes that have a status of 500 or more, but do not mean that something is wrong with this node.
// They are not logged as warnings. redirect_expired is among them because any client can cause it.
var expected = []string{outcomeCallerGone, outcomeNotReady, outcomeFollower, problem.RedirectExpired.Code}

// logFailure logs a failed request. The line never contains credentials or bodies. It also omits the URL's query, because
// the query of a redirected request may hold a ticket, which is a signed value that works as a credential.
func (c *Caller) logFailure(method, route string, status int, code string, about ...slog.Attr) {
	level := slog.LevelDebug
	shed := c.overflow || c.overloaded // there may be thousands each second
	if status >= http.StatusInternalServerError && !slices.Contains(expected, code) && !shed {
		level = slog.LevelWarn
	}
	ctx := context.Background()
	if !c.s.cfg.Logger.Enabled(ctx, level) {
		return
	}
	attrs := []slog.Attr{
		slog.String("requestId", c.id),
		slog.String("method", problem.Clip(method, maxLoggedBytes)),
		slog.String("route", route),
		slog.Int("status", status),
		slog.String("code", code),
		slog.Int64("elapsedMs", time.Since(c.start).Milliseconds()),
		slog.String("remote", c.remote),
	}
	if c.forwarded || c.proxiedFor.IsValid() {
		attrs = append(attrs, slog.String("client", c.clientAddress()))
	}
	switch {
	case about != nil:
		attrs = append(attrs, about...)
	case c.principal.tenant != nil:
		attrs = append(attrs, slog.String("tenant", c.principal.tenant.PublicID))
	}
	if c.err != nil {
		attrs = append(attrs, slog.Any("error", c.err))
	}
	c.s.cfg.Logger.LogAttrs(ctx, level, "request failed", attrs...)
}

// maxLoggedBytes limits how much of a client's text is copied into a log line.
const maxLoggedBytes = 16

// respondPanic logs where a handler panicked, and responds with a problem. If a part of the response was sent, it cuts the
// connection, so that the client does not take that part for the whole.
func respondPanic(w http.ResponseWriter, _ *http.Request, v any) {
	x := w.(*exchange)
	if v == http.ErrAbortHandler {
		panic(v)
	}
	x.s.cfg.Logger.Error("a request handler panicked", "requestId", x.id, "route", x.route.Path,
		"panic", fmt.Sprint(v), "stack", string(debug.Stack()))
	if x.status != 0 {
		panic(http.ErrAbortHandler)
	}
	// A restore can remove a tenant that the handler has already found. It is unknown how far the handler got.
	x.hasRun = true
	if p := x.discardIfRestored(nil); p != nil {
		x.refuse(p)
		return
	}
	x.refuse(problem.Internal.New("the request failed unexpectedly; see the node's log for details"))
}
