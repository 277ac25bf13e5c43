package proxy

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/client/idempotency"
)

const (
	// readBytes is the size of the read buffer of a connection to the service. Longer reads bypass the buffer.
	readBytes = 1 << 10
	// maxHeaderBytes limits the headers of a response, including the headers of all 1xx responses before it.
	maxHeaderBytes = 10 << 20
)

// dial connects to the service. It offers no protocol in the TLS handshake, so even a service that supports HTTP/2 speaks HTTP/1.1.
//
// dial takes no context on purpose. The idempotency middleware wraps the request's context, and watches for calls of its
// method Deadline. It takes such a call as a sign that the handler has set a timeout. A dialer would call Deadline, too. If the
// service then responded slowly with 503, the middleware would mistake that response for a timeout of the handler, and keep
// the key locked.
func (p *Proxy) dial(timeout time.Duration) (net.Conn, error) {
	dialer := &net.Dialer{Timeout: timeout}
	service := p.config.Upstream
	if service.Scheme == "https" {
		tlsDialer := &tls.Dialer{NetDialer: dialer, Config: p.tls}
		return tlsDialer.Dial("tcp", net.JoinHostPort(service.Hostname(), cmp.Or(service.Port(), "443")))
	}
	return dialer.Dial("tcp", net.JoinHostPort(service.Hostname(), cmp.Or(service.Port(), "80")))
}

// call is the http.RoundTripper for one request that gets a new connection of its own. On a reused connection, a failure
// would be ambiguous: the service may have closed the idle connection just before the request arrived, or it may have died
// while it handled the request.
//
// On Linux, a closed connection holds its local port for a minute. The default range has 28,232 ports, so the proxy can open
// about 470 connections per second to a service on another host.
//
// call does not use http.Transport, which can send a request twice, may drop a response that arrives during the upload, and
// keeps two more goroutines for each request. Also, when it must not reuse connections, http.Transport sends "Connection:
// close". The web server Jetty then marks the end of its response only by closing the connection, without chunked encoding.
// So a truncated response would look complete.
//
// Two goroutines share a call. The method `send` runs in one and writes the request, while RoundTrip runs in the other and
// reads the response. `send` sets the field conn before it reports that the dial is done. After that, the writing goroutine
// owns the field writeFailed, and the reading goroutine owns the fields readErr and responded.
type call struct {
	proxy *Proxy
	// cancel ends the request's context, which closes the connection.
	cancel context.CancelCauseFunc
	wire
	responded bool // the first byte of the final response has arrived
}

func (c *call) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Header["Upgrade"] != nil {
		c.timeout = 0 // a WebSocket may be silent
	}
	dialed := make(chan error, 1)
	go c.send(r, dialed)
	if err := <-dialed; err != nil {
		return nil, err
	}
	return c.receive(r)
}

func (c *call) connected() bool { return c.conn != nil }

// send dials, reports the outcome on the channel `dialed`, and writes the request. It returns at the end of the upload.
//
// Dialling needs a deep stack, and a goroutine's stack stays large once it has grown. So the dial happens in this goroutine.
// It would double the stack of the request's own goroutine, which lives much longer.
func (c *call) send(r *http.Request, dialed chan<- error) {
	conn, err := c.proxy.dial(min(connectTimeout, cmp.Or(c.timeout, connectTimeout)))
	if err == nil {
		context.AfterFunc(r.Context(), func() { conn.Close() })
		err = r.Context().Err()
	}
	if lock := idempotency.LockFrom(r.Context()); lock != nil && err == nil {
		err = confirm(lock) // The dial may have used up much of the lease.
	}
	if err != nil {
		dialed <- err
		return
	}

	c.conn = conn
	dialed <- nil

	// If a write to the service fails, the service may still have responded. So only an error in reading the caller's upload
	// cancels the call.
	if err := r.Write(&c.wire); err != nil && !c.writeFailed {
		c.cancel(err)
	}
	c.extend()
}

// confirm checks that enough of the lock's lease is left, which may need a request to the cluster. It does not use the
// context of the caller's request. The middleware watches that context for timeouts and for outgoing HTTP requests, and
// would mistake the request to the cluster for a request to the service.
func confirm(lock *client.Lock) error {
	ctx, cancel := context.WithTimeout(context.Background(), connectTimeout)
	defer cancel()
	return lock.Confirm(ctx)
}

// receive reads the headers of the final response, and leaves its body unread. It calls the hooks of the request's HTTP
// trace. One hook passes 1xx responses to ReverseProxy, and another tells the middleware that the service has responded.
func (c *call) receive(r *http.Request) (*http.Response, error) {
	limited := &io.LimitedReader{R: &c.wire, N: maxHeaderBytes}
	buffered := bufio.NewReaderSize(limited, readBytes)
	trace := httptrace.ContextClientTrace(r.Context())
	for {
		_, err := buffered.Peek(1)
		c.responded = err == nil
		res, err := http.ReadResponse(buffered, r)
		switch {
		case err != nil:
			return nil, fmt.Errorf("reading the response: %w", err)
		case res.StatusCode == http.StatusSwitchingProtocols:
			res.Body = tunnel{buffered, c.conn.(halfCloser)}
		case res.StatusCode >= http.StatusContinue && res.StatusCode < http.StatusOK:
			trace.Got1xxResponse(res.StatusCode, textproto.MIMEHeader(res.Header))
			continue
		default: // Close only the connection, because the body's own Close would read the body to its end.
			res.Body = struct {
				io.Reader
				io.Closer
			}{res.Body, c.conn}
		}

		if trace.GotFirstResponseByte != nil {
			trace.GotFirstResponseByte()
		}
		limited.N = math.MaxInt64
		return res, nil
	}
}

// tunnel is the body of a 101 response: the connection itself, in both directions.
type tunnel struct {
	io.Reader
	halfCloser
}

// halfCloser is a connection whose writing side can be closed on its own. ReverseProxy needs that to forward the end of one
// direction.
type halfCloser interface {
	io.WriteCloser
	CloseWrite() error
}

// wire is a connection to the service.
type wire struct {
	conn    net.Conn      // nil if nothing was sent
	timeout time.Duration // how long the service may be silent at a time; 0 means no limit
	// readErr is the first error of a read. Read keeps returning it, because the header parser ignores some errors and reads
	// again.
	readErr     error
	writeFailed bool // the last write has failed
}

// extend restarts the timeout.
func (w *wire) extend() {
	if w.timeout > 0 {
		w.conn.SetReadDeadline(time.Now().Add(w.timeout))
	}
}

func (w *wire) Read(into []byte) (n int, _ error) {
	if w.readErr == nil {
		w.extend()
		n, w.readErr = w.conn.Read(into)
	}
	return n, w.readErr
}

func (w *wire) Write(b []byte) (int, error) {
	n, err := w.conn.Write(b)
	w.writeFailed = err != nil
	return n, err
}

// ReadFrom writes each piece of an upload as it arrives. Without this method, the buffer of Request.Write would hold back a
// part of a slow upload.
func (w *wire) ReadFrom(r io.Reader) (int64, error) { return io.Copy(struct{ io.Writer }{w}, r) }
