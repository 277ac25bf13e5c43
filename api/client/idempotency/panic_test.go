package idempotency

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime"
	"runtime/debug"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/internal/assert"
)

// closedConnection is the writer of a customer who has left.
type closedConnection struct{ *httptest.ResponseRecorder }

func (closedConnection) Write([]byte) (int, error) { return 0, syscall.EPIPE }

// servePanicking returns the value and the stack that a server would recover. It has its own goroutine, for runtime.Goexit.
func servePanicking(h http.Handler, w http.ResponseWriter, r *http.Request) (value any, stack string) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer func() { value, stack = recover(), string(debug.Stack()) }()
		h.ServeHTTP(w, r)
	}()
	<-done
	return value, stack
}

// endHandler panics with the value. If that is nil, it ends the goroutine.
func endHandler(value any) {
	if value == nil {
		runtime.Goexit()
	}
	panic(value)
}

func TestAPanicIsACrash(t *testing.T) {
	t.Parallel()
	writeLittle := func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "1 of 5") }
	writeMuch := func(w http.ResponseWriter, _ *http.Request) { w.Write(make([]byte, maxBodyBytes+1)) }
	outlastContext := func(w http.ResponseWriter, r *http.Request) {
		<-r.Context().Done()
		writeLittle(w, r)
	}
	loseLock := func(w http.ResponseWriter, r *http.Request) {
		_, end := LockFrom(r.Context()).KeepAlive(r.Context())
		end()
		outlastContext(w, r)
	}
	for name, c := range map[string]struct {
		work    http.HandlerFunc
		value   any // see endHandler
		stays   bool
		timeout time.Duration // of the request
	}{
		"an abort after a failed write":      {work: writeMuch, value: http.ErrAbortHandler},
		"an abort after the grace":           {work: outlastContext, value: http.ErrAbortHandler},
		"an abort during the grace":          {work: writeLittle, value: http.ErrAbortHandler},
		"an abort while the customer stays":  {work: writeMuch, value: http.ErrAbortHandler, stays: true},
		"an abort after the deadline":        {work: outlastContext, value: http.ErrAbortHandler, timeout: streamGrace / 2},
		"an abort after the lock is lost":    {work: loseLock, value: http.ErrAbortHandler},
		"another panic after a failed write": {work: writeMuch, value: syscall.EPIPE},
		"another panic after the grace":      {work: outlastContext, value: context.Canceled},
		"Goexit after the grace":             {work: outlastContext},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := fake(t)
				outcomes := observeOutcomes(cluster)
				ctx, leave := context.WithCancel(t.Context())
				if c.timeout > 0 {
					ctx, leave = context.WithTimeout(t.Context(), c.timeout)
				}
				defer leave()
				h := protect(t, cluster, Config{}, func(w http.ResponseWriter, r *http.Request) {
					w.(http.Flusher).Flush()
					if !c.stays {
						leave()
					}
					c.work(w, r)
					endHandler(c.value)
				})
				var out http.ResponseWriter = closedConnection{httptest.NewRecorder()}
				if c.stays {
					out = httptest.NewRecorder()
				}

				value, stack := servePanicking(h, out, post("/", "").WithContext(ctx))
				if value != c.value || !strings.Contains(stack, "endHandler") {
					t.Errorf("the server got the panic %v, want %v with the handler's stack:\n%s", value, c.value, stack)
				}
				assert.Equal(t, "outcome", (*outcomes)[0], client.OutcomeInDoubt)
				expect(t, h, post("/", ""), "409")
			})
		})
	}
}
