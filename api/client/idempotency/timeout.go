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

// timeoutWatch looks for signs that a timeout middleware inside ours has responded, and has left the handler running in another
// goroutine. Package net/http has no way to ask that, or to wait for such a handler. The watch is the handler's context.
type timeoutWatch struct {
	context.Context
	took  time.Duration // until the handler returned
	timed atomic.Bool   // somebody has asked for the deadline, as context.WithTimeout does
	// expired and ended say that http.TimeoutHandler has written its own response, or has copied the handler's.
	expired, ended bool
}

func (t *timeoutWatch) Deadline() (time.Time, bool) {
	t.timed.Store(true)
	return t.Context.Deadline()
}

// noteWrite looks at who writes a response with this status. http.TimeoutHandler sends its own text with io.WriteString, and the
// body of a handler that has ended with Write. TestATimeoutInside notices if a release of Go changes that.
func (t *timeoutWatch) noteWrite(status int) {
	if !likeTimeout(status) || t.expired || t.ended {
		return
	}
	var stack [64]uintptr
	frames := runtime.CallersFrames(stack[:runtime.Callers(2, stack[:])])
	for callee, more := "", true; more; {
		var frame runtime.Frame
		if frame, more = frames.Next(); frame.Function == "net/http.(*timeoutHandler).ServeHTTP" {
			t.expired = callee == "io.WriteString"
			t.ended = !t.expired
			return
		}
		callee = frame.Function
	}
}

// mayStillRun reports whether the handler may work on behind this response. Other timeout middleware looks just like a slow handler
// that sets a deadline and gives up, so both count.
func (t *timeoutWatch) mayStillRun(status int) bool {
	return t.expired || likeTimeout(status) && !t.ended && t.timed.Load() && t.took >= minTimeout && !pastDeadline(t.Context)
}

func likeTimeout(status int) bool {
	return status == http.StatusServiceUnavailable || status == http.StatusGatewayTimeout || status == http.StatusRequestTimeout
}

// callWatch counts the HTTP requests of a handler that were sent and have no response. The middleware sees no error of the handler,
// so this is how it learns of a timeout or a dropped connection.
type callWatch struct{ open atomic.Int64 }

func (c *callWatch) in(ctx context.Context) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		WroteHeaders:         func() { c.open.Add(1) },
		GotFirstResponseByte: func() { c.open.Add(-1) },
	})
}

// interrupted reports whether the handler has met a failure of network or time.
func (c *callWatch) interrupted(handler context.Context) bool {
	return c.open.Load() > 0 || handler.Err() != nil
}
