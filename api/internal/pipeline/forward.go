package pipeline

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"time"

	"github.com/syllecta/syllecta/api/internal/codec"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
)

// Bounds of forwarding.
const (
	forwardDialTimeout = 500 * time.Millisecond // then it asks again who leads
	forwardTLSTimeout  = 4 * time.Second        // dialling included
	forwardIdleTimeout = 30 * time.Second
	// A follower keeps up to an eighth of its own limit of connections open to the leader, which usually has the same limit. With
	// fewer idle connections than concurrent requests, each commit would close some and the next requests would need handshakes.
	forwardIdleDivisor, minForwardIdleConns = 8, 64
	// leaderCheckEvery is how often a request that waits for the leader's response checks whether that node still leads.
	leaderCheckEvery = 200 * time.Millisecond
	// maxRefusalBytes bounds how much of a problem is read to decide whether the client gets it.
	maxRefusalBytes = 8 << 10
)

func newForwarder(roots func() *x509.CertPool, maxConnections int) *http.Transport {
	dialer := &net.Dialer{Timeout: forwardDialTimeout}
	return &http.Transport{
		DialContext:            dialer.DialContext,
		DialTLSContext:         dialTLS(dialer, roots),
		MaxIdleConnsPerHost:    max(minForwardIdleConns, maxConnections/forwardIdleDivisor),
		IdleConnTimeout:        forwardIdleTimeout,
		MaxResponseHeaderBytes: maxHeaderBytes,
		DisableCompression:     true,
	}
}

// leaderResponse is the error with which a forwarded request ends. It carries the leader's response, which the client gets.
type leaderResponse struct {
	*http.Response           // nil until there is one
	body           io.Reader // with the part that was read already
	done           func()
}

func (r *leaderResponse) Error() string { return "the leader has responded: " + r.Status }

// IsResponse reports whether an error is the response to the request: a problem, or what the leader has responded.
func IsResponse(err error) bool {
	_, forwarded := errors.AsType[*leaderResponse](err)
	return forwarded || problem.Is(err)
}

func (r *leaderResponse) close() {
	if r.Response != nil {
		r.Body.Close()
	}
	r.done()
}

// forwarding is a request as a relay has it sent to the leader.
type forwarding struct {
	message
	// watched says that the request waits only until another node leads: a leader that hangs may never respond.
	watched bool
	// These are nil if the request has no header fields, no body that arrives in parts, or no client that follows a redirect.
	fields   func(to http.Header)
	stream   func(*http.Request) (done func())
	redirect func(cluster.Peer) error
	// unconnected decides about a request for which there was no connection. It may be nil.
	unconnected func(cause error) (attemptResult, error)
}

// forward sends the request to the leader, with a ticket as in a redirect. The leader never forwards it again.
func (c *Caller) forward(ctx context.Context, leader cluster.Peer, f forwarding) (result attemptResult, err error) {
	done, ok := c.takeForward()
	if !ok {
		c.err = cluster.ErrBusy
		if c.doubtful {
			return responded, c.withoutResult()
		}
		return responded, problem.Busy.New("too many webhooks are on their way to the leader; nothing was accepted")
	}
	resp := &leaderResponse{done: done}
	defer func() {
		if err != error(resp) {
			resp.close()
		}
	}()
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	req, p := c.forwardedRequest(httptrace.WithClientTrace(ctx, trace), leader, &f)
	if p != nil {
		return responded, p
	}
	resp.Response, err = c.roundTrip(req, leader, &f)
	if err == nil {
		return c.readResponse(resp, f.redirect != nil)
	}
	c.err = err
	switch {
	case !connected.Load() && f.redirect != nil: // the leader may advertise an address that only clients reach
		return responded, f.redirect(leader)
	case !connected.Load() && f.unconnected != nil:
		return f.unconnected(err)
	case !connected.Load():
		return notApplied, nil
	case c.resend.ifUnknown() && ctx.Err() == nil:
		return maybeApplied, nil
	default:
		return responded, errors.Join(cluster.ErrOutcomeUnknown, err)
	}
}

// errDeposed ends a request to a node that no longer leads.
var errDeposed = errors.New("another node leads now")

// roundTrip sends a request to the leader and returns its response, with the body still to be read.
func (c *Caller) roundTrip(req *http.Request, leader cluster.Peer, f *forwarding) (*http.Response, error) {
	if f.stream != nil {
		defer f.stream(req)()
	}
	if !f.watched {
		return c.s.forwarder.RoundTrip(req)
	}
	ctx, cancel := context.WithCancelCause(req.Context())
	var over atomic.Bool // there is a response, or the request was ended
	var watch *time.Timer
	watch = time.AfterFunc(time.Hour, func() {
		now, known := c.node.Leader()
		switch {
		case over.Load():
		case !known || now.ID == leader.ID:
			watch.Reset(leaderCheckEvery)
		case over.CompareAndSwap(false, true):
			cancel(errDeposed)
		}
	})
	watch.Reset(leaderCheckEvery)
	defer watch.Stop()
	resp, err := c.s.forwarder.RoundTrip(req.WithContext(ctx))
	if !over.CompareAndSwap(false, true) && err == nil { // the response came too late
		resp.Body.Close()
		err = errDeposed
	}
	if err != nil {
		cancel(nil)
		return nil, err
	}
	return resp, nil // the context ends with that of the request
}

func (c *Caller) forwardedRequest(ctx context.Context, leader cluster.Peer, f *forwarding) (*http.Request, *problem.Problem) {
	target, p := c.leaderURL(leader, f.message, c.id, true)
	if p != nil {
		return nil, p
	}
	ctx = context.WithValue(ctx, raftAddrKey{}, leader.RaftAddr)
	req, err := http.NewRequestWithContext(ctx, f.method, target, bytes.NewReader(f.body))
	if err != nil {
		c.err = err
		return nil, problem.Internal.New("the leader's advertised address cannot be used")
	}
	req.Header["User-Agent"] = nil // keeps the transport from adding its own
	if f.fields != nil {
		f.fields(req.Header)
	}
	hideIdempotencyKeys(req.Header)
	req.Header[hopsHeader] = []string{"1"}
	req.Header[requestIDHeader] = []string{c.id}
	if c.distrustsRefusal() {
		req.Header[doubtHeader] = []string{"1"}
	}
	if address := c.clientAddress(); address != "" {
		req.Header[clientAddressHeader] = []string{address}
	}
	return req, nil
}

// maxProviderForwards bounds the webhooks that a node forwards at a time: each takes a connection at the leader that others may
// need. A leader responds within milliseconds, so there are fewer unless it is in trouble.
const maxProviderForwards = 1_024

// takeForward takes one of the places for webhooks that are forwarded. done frees it. If ok is false, none is free.
func (c *Caller) takeForward() (done func(), ok bool) {
	if c.principal.role != RoleProvider {
		return func() {}, true
	}
	done = func() { c.s.providerForwards.Add(-1) }
	if c.s.providerForwards.Add(1) > maxProviderForwards {
		done()
		return nil, false
	}
	return done, true
}

// readResponse returns the leader's response as an error that sends it to the client, unless the response means that another
// attempt may succeed.
func (c *Caller) readResponse(resp *leaderResponse, redirectable bool) (attemptResult, error) {
	resp.body = resp.Body
	switch status := resp.StatusCode; {
	case c.distrustsRefusal() && status/100 == 4:
		return responded, c.withoutResult()
	case status == http.StatusForbidden && !redirectable:
		refusal, _ := io.ReadAll(io.LimitReader(resp.Body, maxRefusalBytes))
		if c.doubtful && codec.ProblemCode(refusal) != problem.TenantSuspended.Code {
			return responded, c.withoutResult() // an earlier attempt may have succeeded before the API key was revoked
		}
		resp.body = bytes.NewReader(refusal) // true even if doubtful: a claim that was granted before is granted again
	case status == http.StatusTooManyRequests && throttlesTickets(resp.Header):
		return responded, c.withoutResult()
	case status == http.StatusServiceUnavailable, status == http.StatusTooManyRequests && c.doubtful:
		refusal, _ := io.ReadAll(io.LimitReader(resp.Body, maxRefusalBytes))
		if result := c.refusalResult(refusal); result != responded {
			return result, nil
		}
		resp.body = bytes.NewReader(refusal)
	case status >= http.StatusInternalServerError && c.doubtful:
		return maybeApplied, nil
	}
	return responded, resp
}

// throttlesTickets reports whether the leader's 429 is about this node's tickets, not about the client.
func throttlesTickets(h http.Header) bool {
	return strings.HasPrefix(h.Get(problem.RateLimitHeader), `"`+failedAuthPolicy+`";`)
}

// refusalResult says what a 503 or 429 of the leader means. With responded, the client gets it.
func (c *Caller) refusalResult(refusal []byte) attemptResult {
	switch code := codec.ProblemCode(refusal); {
	case code == problem.NoLeader.Code, code == problem.RedirectExpired.Code:
		return notApplied
	case code == problem.UsageLimitExceeded.Code:
		return responded // true even if doubtful: a claim that was granted before is granted again
	case c.doubtful, code == problem.OutcomeUnknown.Code && c.resend.ifUnknown():
		return maybeApplied
	default:
		return responded
	}
}
