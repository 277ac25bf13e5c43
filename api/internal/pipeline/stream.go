package pipeline

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/syllecta/syllecta/cluster"
)

// stallTimeout is how long a stream may stall, in either direction, before the connection is cut.
const stallTimeout = 30 * time.Second

// ReadStream gives read the body of a route with Stream. It can do so once: after that, only the client can send the body again.
func (req *Request) ReadStream(read func(io.Reader) error) error {
	if req.bodyRead {
		return cluster.ErrUnavailable
	}
	return errors.Join(read(&streamReader{req}), req.extendWrite(writeSlack))
}

// WriteStream waits until a leader is known, and returns a writer for a response of any length. w is that of a Raw endpoint.
func (req *Request) WriteStream(w io.Writer) (io.Writer, error) {
	req.clearReadDeadline()
	if !req.awaitLeader(req.r.Context()) {
		return nil, cluster.ErrNotLeader
	}
	return &streamWriter{req, w}, nil
}

// Linger keeps the connection of a Raw endpoint open for d. The context ends then, or when the client leaves or the server drains.
func (req *Request) Linger(d time.Duration) (context.Context, context.CancelFunc, error) {
	if err := req.extendWrite(d + writeSlack); err != nil {
		return nil, nil, err
	}
	ctx, cancel := req.within(d)
	stop := context.AfterFunc(req.s.draining, cancel)
	return ctx, func() { stop(); cancel() }, nil
}

// streamWriter gives each part of a response its own deadline.
type streamWriter struct {
	req *Request
	to  io.Writer
}

func (w *streamWriter) Write(b []byte) (int, error) {
	if err := w.req.extendWrite(stallTimeout); err != nil {
		return 0, err
	}
	return w.to.Write(b)
}

// streamReader reads a body of any length. Each part has its own deadline.
type streamReader struct{ req *Request }

func (r *streamReader) Read(b []byte) (int, error) {
	c := &r.req.conn
	if !r.req.bodyRead {
		r.req.bodyRead = true
		// A restore may take any time.
		if err := supported(c.SetWriteDeadline(time.Time{})); err != nil {
			return 0, err
		}
	}
	if err := supported(c.SetReadDeadline(time.Now().Add(stallTimeout))); err != nil {
		return 0, err
	}
	n, err := r.req.r.Body.Read(b)
	if errors.Is(err, io.EOF) {
		r.req.clearReadDeadline()
	}
	return n, err
}

// extendWrite sets a new deadline for the next part of the response.
func (req *Request) extendWrite(d time.Duration) error {
	return supported(req.conn.SetWriteDeadline(time.Now().Add(d)))
}

// supported ignores that the ResponseWriter of a test has no deadlines.
func supported(err error) error {
	if errors.Is(err, http.ErrNotSupported) {
		return nil
	}
	return err
}

// passedStream is a stream on its way through a follower. http.Transport may still read it after it has returned a response,
// but the client's body must not be read once the handler has gone on.
type passedStream struct {
	mu   sync.Mutex
	from *streamReader // nil when closed
}

func (b *passedStream) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.from == nil {
		return 0, http.ErrBodyReadAfterClose
	}
	return b.from.Read(p)
}

// Close waits for a running Read, at most stallTimeout.
func (b *passedStream) Close() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.from = nil
	return nil
}

// streamBody gives a forwarded request the client's body as it arrives. done must follow the round trip.
func (x *exchange) streamBody(req *http.Request) (done func()) {
	body := &passedStream{from: &streamReader{&x.Request}}
	req.Body, req.GetBody, req.ContentLength = body, nil, x.r.ContentLength
	return func() {
		body.Close()
		_ = x.extendWrite(writeSlack) // fails only if the client is gone
	}
}
