package idempotency

import (
	"context"
	"net/http"
	"net/http/httptrace"
	"runtime"
	"sync/atomic"
	"time"
)

// minTimeout is the shortest timeout that an unknown middleware is assumed to have.
const minTimeout = time.Second

// timeoutWatch detects a timeout middleware between this middleware and the handler. Such a middleware may send a response
// while the handler still runs in another goroutine. Package net/http has no way to ask whether that has happened, or to
// wait for such a handler, so the watch looks for signs of it. The watch also serves as the handler's context.
//
// Any goroutine may set the field `timed`. The other fields belong to the goroutine that writes the response.
type timeoutWatch struct {
	context.Context
	took  time.Duration // how long the inner handler took to return
	timed atomic.Bool   // the method Deadline was called, which context.WithTimeout does

	expired bool // http.TimeoutHandler has written its own response
	ended   bool // http.TimeoutHandler has copied the response of a handler that has returned
}

func (t *timeoutWatch) Deadline() (time.Time, bool) {
	t.timed.Store(true)
	return t.Context.Deadline()
}

// noteWrite is called for a write of the response. If the status could mean a timeout, it inspects the call stack to learn
// who is writing. http.TimeoutHandler sends its own timeout message with io.WriteString, but sends the body of a finished
// handler with Write. TestATimeoutInside fails if a release of Go changes that.
func (t *timeoutWatch) noteWrite(status int) {
	if !likeTimeout(status) || t.expired || t.ended {
		return
	}
	var stack [64]uintptr
	frames := runtime.CallersFrames(stack[:runtime.Callers(2, stack[:])])
	for callee, more := "", true; more; {
		var frame runtime.Frame
		frame, more = frames.Next()
		if frame.Function == "net/http.(*timeoutHandler).ServeHTTP" {
			t.expired = callee == "io.WriteString"
			t.ended = !t.expired
			return
		}
		callee = frame.Function
	}
}

// mayStillRun reports whether the handler may still be running although this response was written.
func (t *timeoutWatch) mayStillRun(status int) bool {
	if t.expired {
		return true
	}
	if t.ended || !likeTimeout(status) {
		return false
	}
	// Any other timeout middleware cannot be told apart from a slow handler that sets a deadline and then gives up. So the
	// handler is assumed to be still running in both cases.
	return t.timed.Load() && t.took >= minTimeout && !pastDeadline(t.Context)
}

func likeTimeout(status int) bool {
	return status == http.StatusServiceUnavailable || status == http.StatusGatewayTimeout || status == http.StatusRequestTimeout
}

// callWatch counts the handler's outgoing HTTP requests that were sent and have no response. The middleware cannot see the
// handler's errors, so this is how it learns of a timeout or a dropped connection.
type callWatch struct{ open atomic.Int64 }

// in returns a context whose HTTP requests are counted.
func (c *callWatch) in(ctx context.Context) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		WroteHeaders:         func() { c.open.Add(1) },
		GotFirstResponseByte: func() { c.open.Add(-1) },
	})
}

// interrupted reports whether one of the handler's requests has got no response, or the handler's context has ended.
func (c *callWatch) interrupted(handler context.Context) bool {
	return c.open.Load() > 0 || handler.Err() != nil
}
