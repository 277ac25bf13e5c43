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

// ReadStream passes the request body to the function `read`. It is for routes that have Stream set. The body is not
// buffered, so it can be read only once. After that, ReadStream fails, and the client must send the request again.
func (req *Request) ReadStream(read func(io.Reader) error) error {
	if req.bodyRead {
		return cluster.ErrUnavailable
	}
	return errors.Join(read(&streamReader{req}), req.extendWrite(writeSlack))
}

// WriteStream waits until a leader is known, and returns a writer for a response of any length. The parameter w must be the
// writer that an endpoint made with [Raw] was called with.
func (req *Request) WriteStream(w io.Writer) (io.Writer, error) {
	req.clearReadDeadline()
	if !req.awaitLeader(req.r.Context()) {
		return nil, cluster.ErrNotLeader
	}
	return &streamWriter{req, w}, nil
}

// Linger keeps the connection of a [Raw] endpoint open for the duration d. The returned context ends after d. It ends
// earlier if the client disconnects or the server begins to drain.
func (req *Request) Linger(d time.Duration) (context.Context, context.CancelFunc, error) {
	if err := req.extendWrite(d + writeSlack); err != nil {
		return nil, nil, err
	}
	ctx, cancel := req.within(d)
	stop := context.AfterFunc(req.s.draining, cancel)
	release := func() {
		stop()
		cancel()
	}
	return ctx, release, nil
}

// streamWriter writes a response of any length. Each Write gets its own deadline.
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

// streamReader reads a request body of any length. Each Read gets its own deadline.
type streamReader struct{ req *Request }

func (r *streamReader) Read(b []byte) (int, error) {
	c := &r.req.conn
	if !r.req.bodyRead {
		r.req.bodyRead = true
		// Remove the deadline for the response. A streamed body is a backup, and restoring it may take any amount of time.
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

// supported returns err, unless err says that the ResponseWriter has no deadlines, as in a test.
func supported(err error) error {
	if errors.Is(err, http.ErrNotSupported) {
		return nil
	}
	return err
}

// passedStream is a client's request body that a follower streams to the leader. The body must not be read after the round
// trip to the leader, but http.Transport may still try to read it after it has returned a response. So the handler closes
// the passedStream, which makes later reads fail. The mutex mu guards the field `from`, and is held during each Read, so
// that Close waits for a running Read.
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

// Close waits for a running Read to return, which takes at most stallTimeout.
func (b *passedStream) Close() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.from = nil
	return nil
}

// streamBody sets the body of the forwarded request req, so that the client's body is passed on as it arrives. The caller
// must call the returned function after the round trip.
func (x *exchange) streamBody(req *http.Request) (done func()) {
	body := &passedStream{from: &streamReader{&x.Request}}
	req.Body = body
	req.GetBody = nil
	req.ContentLength = x.r.ContentLength
	return func() {
		body.Close()
		_ = x.extendWrite(writeSlack) // fails only if the client is gone
	}
}
