package idempotency

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"
)

// streamGrace is how long, by default, a streamed response may continue after the customer has disconnected. The customer is
// the sender of the HTTP request. The extra time lets the handler finish, so that the customer's retry finds the whole
// response.
const streamGrace = 3 * time.Second

// grace returns how long the handler of a response with these headers may continue after its customer has left.
func (m *middleware) grace(header http.Header) time.Duration {
	switch {
	case m.StreamTimeout > 0:
		return m.StreamTimeout
	case strings.HasPrefix(header.Get("Content-Type"), "text/event-stream"):
		return 0
	default:
		return streamGrace
	}
}

// interruptAfter waits until the customer has left, then waits for the duration `grace`, and then calls interrupt. It does
// not call interrupt if the handler's context ends first. Without the interruption, an endless stream would never end.
func interruptAfter(customer, handler context.Context, grace time.Duration, interrupt func()) {
	context.AfterFunc(customer, func() {
		select {
		case <-time.After(grace):
			interrupt()
		case <-handler.Done():
		}
	})
}

// timedWriter limits the total time for which writes wait for the customer. With a limit for each write, a customer who reads a
// little now and then could block the handler for ever.
type timedWriter struct {
	http.ResponseWriter
	left time.Duration // how much longer the writes may wait
}

func (t *timedWriter) Write(b []byte) (n int, err error) {
	t.limit(func() error {
		n, err = t.ResponseWriter.Write(b)
		return err
	})
	return n, err
}

func (t *timedWriter) FlushError() error {
	return t.limit(http.NewResponseController(t.ResponseWriter).Flush)
}

// Unwrap lets http.ResponseController hijack and set deadlines.
func (t *timedWriter) Unwrap() http.ResponseWriter { return t.ResponseWriter }

// limit calls write, and interrupts that call when the time in t.left is used up. It sets a write deadline only at that
// moment, so that until then the server's WriteTimeout and the handler's own deadline stay in force.
func (t *timedWriter) limit(write func() error) error {
	began := time.Now()
	cut := make(chan struct{})
	timer := time.AfterFunc(t.left, func() {
		defer close(cut)
		// A deadline in the past interrupts the write. The error is ignored: if the writer supports no deadlines, there is
		// no way to interrupt it.
		_ = http.NewResponseController(t.ResponseWriter).SetWriteDeadline(began)
	})
	err := write()
	if !timer.Stop() {
		// The timer's function is running or has run. Wait until it ends, because it uses the ResponseWriter, which is not
		// allowed after the handler has returned.
		<-cut
	}
	t.left -= time.Since(began)
	return err
}

// isMisuse reports whether a write has failed because of the handler, and not because of the customer's connection.
func isMisuse(err error) bool {
	return errors.Is(err, http.ErrNotSupported) || errors.Is(err, http.ErrBodyNotAllowed) || errors.Is(err, http.ErrContentLength)
}
