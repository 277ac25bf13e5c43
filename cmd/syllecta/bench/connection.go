package bench

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

// errorBackoff is how long a connection waits after an error. It protects a cluster without a leader from a flood of
// requests.
const errorBackoff = 20 * time.Millisecond

// The kinds of errors that bench counts in addition to the API's problem codes.
const (
	kindConnection    = "connection" // refused, reset or closed
	kindTimeout       = "timeout"
	kindMalformed     = "malformed" // a response that the protocol does not allow
	kindUnknownLeader = "unknown_leader"
	kindRedirectLoop  = "redirect_loop"

	codeNoLeader = "no_leader"
)

// connection sends requests to the leader, one at a time. Its script decides which request comes next. Only one goroutine at
// a time may use a connection.
type connection struct {
	leadership *leadership
	tls        *tls.Config
	key        string
	timeout    time.Duration // of one request
	script     script
	wire       *wire     // nil while not connected
	at         *endpoint // the node that was dialled last
}

func (c *connection) hangUp() {
	if c.wire != nil {
		c.wire.conn.Close()
		c.wire = nil
	}
}

// connect opens a wire (a keep-alive HTTP connection) to the leader. It keeps the current wire if that wire leads to the
// leader, and was used so recently that the leader cannot have closed it for being idle.
func (c *connection) connect(ctx context.Context, now time.Time) error {
	leader := c.leadership.leader.Load()
	if c.wire != nil && c.at == leader && now.Sub(c.wire.armed) < maxWireIdle {
		return nil
	}

	c.hangUp()
	c.at = leader
	w, err := dialWire(ctx, leader, c.tls, c.key, c.timeout)
	if err == nil {
		c.wire = w
	}
	return err
}

// ask sends one request and follows redirects. It returns the outcome and the response's body, which is valid until the next
// request. Every error is a *client.Error.
func (c *connection) ask(ctx context.Context, call callKind, body []byte) (outcome, []byte, error) {
	r, err := c.send(ctx, call, body)
	switch {
	case err != nil:
		return outcomeFailed, nil, c.at.failure(err)
	case r.status != http.StatusOK:
		return outcomeFailed, nil, c.at.problem(r.status, r.body)
	}
	o := outcomeOf(call, r.body)
	if o == outcomeFailed {
		return o, nil, c.at.failure(fmt.Errorf("%w: %.200q", errMalformed, r.body))
	}
	return o, r.body, nil
}

func (c *connection) send(ctx context.Context, call callKind, body []byte) (wireReply, error) {
	now := time.Now()
	for range maxRedirects + 1 {
		if err := c.connect(ctx, now); err != nil {
			return wireReply{}, err
		}
		r, err := c.wire.do(call, body, now)
		if err != nil || r.closing {
			c.hangUp()
		}
		if err != nil || r.status != http.StatusTemporaryRedirect {
			return r, err
		}
		if err := c.leadership.redirected(c.at, r.location); err != nil {
			return wireReply{}, err
		}
	}
	return wireReply{}, errRedirectLoop
}

// work sends the script's requests at the times that p sets, until p has no more requests to schedule.
func (c *connection) work(ctx context.Context, p pace, s *stats) {
	now := time.Now()
	for {
		due, ok := p.next(now)
		if !ok {
			return
		}
		call, body := c.script.next()
		o, answer, err := c.ask(ctx, call, body)
		now = time.Now()
		c.script.answered(o, answer)
		if err == nil {
			s.answer(call, o, answer, now.Sub(due))
			continue
		}
		kind := errorKind(err)
		s.fail(kind)
		c.backOff(ctx, kind)
		now = time.Now()
	}
}

const maxPrepareAttempts = 100

// permanentErrors are the kinds of errors that another attempt would get, too.
var permanentErrors = []string{
	"invalid_field", "unknown_field", "body_too_large", "invalid_api_key", "usage_limit_exceeded", kindUnknownLeader,
}

// retry repeats a request until it succeeds, fails with a permanent error, or has had maxPrepareAttempts.
func (c *connection) retry(ctx context.Context, call callKind, body []byte) error {
	for attempt := 1; ; attempt++ {
		_, _, err := c.ask(ctx, call, body)
		if err == nil {
			return nil
		}
		kind := errorKind(err)
		if attempt == maxPrepareAttempts || slices.Contains(permanentErrors, kind) || ctx.Err() != nil {
			return err
		}
		c.backOff(ctx, kind)
	}
}

// backOff waits briefly after an error. If the error suggests that the leader has changed, it looks for the new one.
func (c *connection) backOff(ctx context.Context, kind string) {
	ctxtime.Sleep(ctx, errorBackoff)
	switch kind {
	case kindConnection, kindTimeout, codeNoLeader:
		c.leadership.lost(ctx, c.at)
	}
}

// errorKind returns the code of a problem, http_STATUS for any other error response, or the reason why no valid response
// came.
func errorKind(err error) string {
	var refused *client.Error
	var timeout net.Error
	switch {
	case errors.As(err, &refused) && refused.Code != "":
		return refused.Code
	case refused != nil && refused.Status != 0:
		return "http_" + strconv.Itoa(refused.Status)
	case errors.Is(err, ErrUnknownLeader):
		return kindUnknownLeader
	case errors.Is(err, errRedirectLoop):
		return kindRedirectLoop
	case errors.Is(err, errMalformed):
		return kindMalformed
	case errors.As(err, &timeout) && timeout.Timeout():
		return kindTimeout
	default:
		return kindConnection
	}
}

const (
	wireBufferBytes = 16 << 10
	// wireRearm is the minimum time between two updates of a connection's deadline. The deadline is not updated for every
	// request, because an update costs a tenth as much as a request.
	wireRearm = time.Second
	// maxWireIdle is how long a connection may be idle and still be used again.
	maxWireIdle = 30 * time.Second
	// maxWireBody bounds the body of a response, in bytes.
	maxWireBody = 16 << 20
	// maxWireHeaderLines bounds the header lines of a response.
	maxWireHeaderLines = 100
)

// errMalformed is the error for a response that violates HTTP.
var errMalformed = errors.New("the response is malformed")

// wire is a keep-alive connection to one node, with its own minimal HTTP client. It takes a fraction of the CPU time of
// net/http's client, which matters when bench runs on the same machine as the nodes.
type wire struct {
	conn    net.Conn
	in      *bufio.Reader
	heads   [callKinds][]byte // the cached request line and headers for each kind of request
	lengths [callKinds]int    // the Content-Length in each of heads
	host    string
	key     string
	timeout time.Duration
	armed   time.Time // when the deadline was set
	request []byte
	large   []byte // holds response bodies that are too large for the reader `in`
}

// wireReply is a response. Its bytes are valid until the next request.
type wireReply struct {
	status   int
	location string
	closing  bool // the response has "Connection: close"
	body     []byte
}

// dialWire connects to a node. config is used only if the node's URL is https.
func dialWire(ctx context.Context, to *endpoint, config *tls.Config, key string, timeout time.Duration) (*wire, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	plain := &net.Dialer{}
	var conn net.Conn
	var err error
	if to.url.Scheme == "https" {
		conn, err = (&tls.Dialer{NetDialer: plain, Config: config}).DialContext(ctx, "tcp", to.address)
	} else {
		conn, err = plain.DialContext(ctx, "tcp", to.address)
	}
	if err != nil {
		return nil, err
	}
	w := &wire{
		conn: conn, in: bufio.NewReaderSize(conn, wireBufferBytes), host: to.url.Host, key: key, timeout: timeout,
	}
	if err := w.arm(time.Now()); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return w, nil
}

// head returns everything before the body of a request.
func (w *wire) head(call callKind, length int) []byte {
	if w.heads[call] == nil || w.lengths[call] != length {
		w.lengths[call] = length
		w.heads[call] = fmt.Appendf(nil, "%s HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer %s\r\n"+
			"Content-Type: application/json\r\nContent-Length: %d\r\n\r\n", call.line(), w.host, w.key, length)
	}
	return w.heads[call]
}

// do sends a request and reads the response. After an error the wire cannot be used again.
func (w *wire) do(call callKind, body []byte, now time.Time) (wireReply, error) {
	if now.Sub(w.armed) >= wireRearm {
		if err := w.arm(now); err != nil {
			return wireReply{}, err
		}
	}
	w.request = append(w.request[:0], w.head(call, len(body))...)
	w.request = append(w.request, body...)
	if _, err := w.conn.Write(w.request); err != nil {
		return wireReply{}, err
	}
	return w.read()
}

// arm sets the connection's deadline. The deadline is late enough that every request which starts within wireRearm from now
// gets the full timeout.
func (w *wire) arm(now time.Time) error {
	w.armed = now
	return w.conn.SetDeadline(now.Add(w.timeout + wireRearm))
}

func (w *wire) read() (r wireReply, err error) {
	line, err := w.line()
	if err != nil {
		return r, err
	}
	version, rest, _ := bytes.Cut(line, []byte(" "))
	code, _, _ := bytes.Cut(rest, []byte(" "))
	if r.status, err = strconv.Atoi(string(code)); err != nil || string(version) != "HTTP/1.1" {
		return r, fmt.Errorf("%w: status line %.40q", errMalformed, line)
	}

	length, err := w.headers(&r)
	if err != nil {
		return r, err
	}
	if length < 0 || length > maxWireBody {
		return r, fmt.Errorf("%w: its length is unknown or above %d bytes", errMalformed, maxWireBody)
	}
	r.body, err = w.body(length)
	return r, err
}

// headers reads the headers of a response into r. It returns the length of the body, or -1 if there is no Content-Length.
func (w *wire) headers(r *wireReply) (length int, err error) {
	length = -1
	for range maxWireHeaderLines {
		line, err := w.line()
		if err != nil || len(line) == 0 {
			return length, err
		}

		name, value, _ := bytes.Cut(line, []byte(":"))
		switch {
		case isHeader(name, "Content-Length"):
			if length, err = strconv.Atoi(string(bytes.TrimSpace(value))); err != nil {
				return -1, fmt.Errorf("%w: length %.40q", errMalformed, value)
			}
		case isHeader(name, "Location"):
			r.location = string(bytes.TrimSpace(value))
		case isHeader(name, "Connection"):
			r.closing = bytes.EqualFold(bytes.TrimSpace(value), []byte("close"))
		}
	}
	return -1, fmt.Errorf("%w: more than %d header lines", errMalformed, maxWireHeaderLines)
}

// isHeader reports whether a header has the wanted name, in any case. It compares the lengths first, which is cheap.
func isHeader(name []byte, want string) bool {
	return len(name) == len(want) && bytes.EqualFold(name, []byte(want))
}

func (w *wire) line() ([]byte, error) {
	line, err := w.in.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		err = fmt.Errorf("%w: a line of more than %d bytes", errMalformed, wireBufferBytes)
	}
	return bytes.TrimRight(line, "\r\n"), err
}

func (w *wire) body(length int) ([]byte, error) {
	if length <= wireBufferBytes {
		body, err := w.in.Peek(length)
		if err != nil {
			return nil, err
		}
		_, err = w.in.Discard(length) // The bytes stay valid until the next read.
		return body, err
	}
	if cap(w.large) < length {
		w.large = make([]byte, length)
	}
	_, err := io.ReadFull(w.in, w.large[:length])
	return w.large[:length], err
}
