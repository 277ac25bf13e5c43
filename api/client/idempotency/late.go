package idempotency

import (
	"cmp"
	"context"
	"net/http"
	"reflect"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/syllecta/syllecta/internal/ctxtime"
)

const (
	// maxUnwinding is how long the framework may take to end a request whose handler has returned.
	maxUnwinding = 10 * time.Second
	// lateGrace follows the end of the request's context, which a timeout or the customer can end before the framework has responded.
	lateGrace = time.Second
)

// underEcho reports whether the middleware runs in a chain of the framework Echo. There a handler fails by returning an error, which
// the middleware cannot see, and Echo responds only after the middleware has returned.
func underEcho() bool {
	var stack [64]uintptr
	frames := runtime.CallersFrames(stack[:runtime.Callers(2, stack[:])])
	for more := true; more; {
		var frame runtime.Frame
		if frame, more = frames.Next(); strings.Contains(frame.File, "labstack/echo") {
			return !strings.Contains(frame.Function, "WrapHandler")
		}
	}
	return false
}

// lateResponse is a copy of what the framework writes after the middleware has returned.
type lateResponse struct {
	request context.Context

	mu     sync.Mutex
	copy   recorder
	timely bool // the response began before the request's context had ended
}

func (l *lateResponse) note(status int, header http.Header, body []byte) {
	if l == nil || status < http.StatusOK {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	c := &l.copy
	if c.status == 0 {
		c.status, c.header, l.timely = status, header.Clone(), l.request.Err() == nil
	}
	if c.partial = c.partial || len(c.body)+len(body) > maxBodyBytes; !c.partial {
		c.body = append(c.body, body...)
	}
}

// overhear learns at least the status if other middleware, such as Gzip in Echo 5, gives Echo its own writer back.
func (l *lateResponse) overhear(out http.ResponseWriter) {
	if echo, ok := out.(interface{ Before(func()) }); ok {
		if v := reflect.Indirect(reflect.ValueOf(out)); v.Kind() == reflect.Struct && v.FieldByName("Status").CanInt() {
			echo.Before(func() {
				l.mu.Lock()
				defer l.mu.Unlock()
				if status := int(v.FieldByName("Status").Int()); l.copy.status == 0 && status > http.StatusOK {
					l.copy.status, l.copy.header, l.copy.partial = status, out.Header().Clone(), true
				}
			})
		}
	}
	if wrapper, ok := out.(interface{ Unwrap() http.ResponseWriter }); ok {
		l.overhear(wrapper.Unwrap())
	}
}

// wait returns the response when the request has ended. Its status is 0 if the framework has written nothing.
func (l *lateResponse) wait() recorder {
	if l.request.Done() != nil {
		ctxtime.Sleep(l.request, maxUnwinding)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.timely || len(l.copy.body) == 0 || l.request.Err() == nil {
		l.mu.Unlock()
		time.Sleep(lateGrace)
		l.mu.Lock()
	}
	return l.copy
}

// reportLate reports in the background what the framework makes of a handler that has written nothing, and then calls stop.
func (m *middleware) reportLate(request context.Context, a attempt, w *recorder, stop func()) {
	w.late = &lateResponse{request: request, copy: recorder{outer: w.outer, watch: w.watch, header: w.Header().Clone()}}
	done := make(chan struct{})
	m.late.Store(a.key, done)
	m.client.Go(func() {
		defer close(done)
		defer m.late.CompareAndDelete(a.key, done)
		defer stop()
		response := w.late.wait()
		response.status = cmp.Or(response.status, http.StatusOK)
		m.report(context.WithoutCancel(request), a, &response, false)
	})
}

// awaitLate lets a prompt retry find the response that its customer has already got.
func (m *middleware) awaitLate(ctx context.Context, key string) {
	if done, pending := m.late.Load(key); pending {
		select {
		case <-done.(chan struct{}):
		case <-ctx.Done():
		}
	}
}
