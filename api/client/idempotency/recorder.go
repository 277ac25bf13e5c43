package idempotency

import (
	"bufio"
	"maps"
	"net"
	"net/http"
	"strconv"
)

// maxBodyBytes is the size of the largest body that is held back and saved.
const maxBodyBytes = 256 << 10

// recorder holds a response back until it is saved. A response that is flushed, hijacked or too large passes through, and the
// recorder keeps a copy while that fits.
type recorder struct {
	http.ResponseWriter
	outer  http.Header // what other middleware had set before the handler ran
	watch  *timeoutWatch
	onSend func()
	// writesOn hides the customer's errors also from a handler whose response is too large to be saved.
	writesOn bool

	status  int
	header  http.Header // at the time of WriteHeader
	body    []byte
	sent    bool
	partial bool // body lacks something

	ended bool          // the handler has returned
	left  bool          // the middleware has returned without a response, so what the framework writes now passes through
	late  *lateResponse // keeps a copy of that; nil after a panic
}

func (r *recorder) WriteHeader(status int) {
	switch {
	case r.left:
		r.late.note(status, r.Header(), nil)
		r.ResponseWriter.WriteHeader(status)
	case r.status != 0:
	case status < http.StatusOK: // such as 103 Early Hints
		r.ResponseWriter.WriteHeader(status)
	default:
		r.status, r.header = status, r.Header().Clone()
	}
}

func (r *recorder) Write(b []byte) (int, error) {
	if r.left {
		r.late.note(http.StatusOK, r.Header(), b)
		return r.ResponseWriter.Write(b)
	}
	r.WriteHeader(http.StatusOK)
	r.watch.noteWrite(r.status)
	if r.partial || len(r.body)+len(b) > maxBodyBytes {
		r.send()
		r.body, r.partial = nil, true
	} else {
		r.body = append(r.body, b...)
	}
	if r.sent {
		if n, err := r.ResponseWriter.Write(b); r.stops(err) {
			return n, err
		}
	}
	return len(b), nil
}

// stops reports whether the handler should learn of an error. Until its context ends, it writes on for the customer's retry.
func (r *recorder) stops(err error) bool {
	return err != nil && (r.partial && !r.writesOn || r.watch.Err() != nil || isMisuse(err))
}

// adopt takes the status that the handler has written past the recorder, as under an adapter for gin that keeps gin's own writer.
func (r *recorder) adopt(out http.ResponseWriter) {
	type statusWriter interface {
		Status() int
		Written() bool
	}
	if outer, ok := out.(statusWriter); ok && r.status == 0 && (outer.Written() || outer.Status() > http.StatusOK) {
		r.WriteHeader(outer.Status())
		r.sent, r.partial = true, outer.Written()
	}
}

// end notes that the handler has returned. One whose context has ended may have left a stream unfinished.
func (r *recorder) end(method string) {
	r.ended = true
	header := r.header
	if r.status == 0 {
		header = r.Header()
	}
	length, err := strconv.Atoi(header.Get("Content-Length"))
	switch {
	case method == http.MethodHead || r.status == http.StatusNoContent || r.status == http.StatusNotModified: // these have no body
	case err == nil:
		r.partial = r.partial || length > len(r.body) || r.sent && length < len(r.body)
	case r.sent && r.watch.Err() != nil:
		r.partial = true
	}
}

// send sends what was held back.
func (r *recorder) send() {
	if r.sent {
		return
	}
	r.sent = true
	r.onSend()
	// As in net/http, what the handler has set after WriteHeader can only be a trailer.
	h := r.Header()
	late := maps.Clone(h)
	clear(h)
	maps.Copy(h, r.header)
	r.ResponseWriter.WriteHeader(r.status)
	if len(r.body) > 0 {
		r.ResponseWriter.Write(r.body)
	}
	maps.Copy(h, late)
}

func (r *recorder) Flush() { r.FlushError() }

func (r *recorder) FlushError() error {
	if r.left {
		return http.NewResponseController(r.ResponseWriter).Flush()
	}
	r.WriteHeader(http.StatusOK)
	r.send()
	if err := http.NewResponseController(r.ResponseWriter).Flush(); r.stops(err) {
		return err
	}
	return nil
}

func (r *recorder) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	if r.status != 0 {
		r.send()
	}
	conn, buffered, err := http.NewResponseController(r.ResponseWriter).Hijack()
	if err == nil {
		r.WriteHeader(http.StatusOK)
		r.sent, r.partial, r.writesOn = true, true, false
	}
	return conn, buffered, err
}

// Unwrap lets http.ResponseController set deadlines.
func (r *recorder) Unwrap() http.ResponseWriter { return r.ResponseWriter }
