package pipeline

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

// Conn serves one connection of a protocol other than HTTP, on one goroutine. Its requests have the limits, the wait for a leader and
// the forwarding of the HTTP API.
type Conn struct {
	Caller // of the latest request

	ctx    context.Context // of the listener
	path   string
	scope  fsm.Scopes
	encode func() []byte
	key    *fsm.APIKey // nil until Authenticate succeeds

	// work bounds the requests that begin before renewAt. They share it, which saves a timer for each.
	work    context.Context
	cancel  context.CancelFunc
	renewAt time.Time
}

// NewConn returns the Conn for a connection from GuardListener, whose API key needs scope. A follower posts each request to path at the
// leader, with the body that encode returns. The work is cancelled when ctx ends. The caller closes the Conn.
func (s *Server) NewConn(ctx context.Context, c net.Conn, scope fsm.Scopes, path string, encode func() []byte) *Conn {
	return &Conn{
		Caller: Caller{s: s, remote: c.RemoteAddr().String()},
		ctx:    withSpare(ctx, c), path: path, scope: scope, encode: encode, cancel: func() {},
	}
}

// Close frees the timer.
func (c *Conn) Close() { c.cancel() }

// begin starts the next request.
func (c *Conn) begin() {
	c.Caller = Caller{s: c.s, node: c.s.Node(), start: time.Now(), id: newRequestID(), remote: c.remote, via: c}
}

// Authenticate makes an API key that of the connection. If it is refused, the connection keeps its key.
func (c *Conn) Authenticate(apiKey string) *problem.Problem {
	c.begin()
	c.spare = onSpare(c.ctx)
	identify := func(throttled bool) *problem.Problem { return c.identifyTenant(c.ctx, apiKey, throttled) }
	for _, check := range [...]func() *problem.Problem{
		c.requirePlace,
		c.OverAddress,
		func() *problem.Problem { return c.awaitNode(c.ctx) },
		func() *problem.Problem { return c.checkCredentials(identify) },
		c.authorize,
	} {
		if p := check(); p != nil {
			return p
		}
	}
	c.key = c.principal.key
	return nil
}

func (c *Conn) authorize() *problem.Problem { return c.RequireScope(c.scope) }

// KeyIsGood reports whether the connection has an API key that is neither revoked nor expired.
func (c *Conn) KeyIsGood() bool {
	c.begin()
	return c.readmit() == nil
}

// readmit looks the API key up again, by the hash that Authenticate has computed.
func (c *Conn) readmit() *problem.Problem {
	if c.key == nil {
		return refusedKey()
	}
	dir := c.node.Directory()
	key := dir.KeyByHash(c.key.Hash)
	if key == nil {
		return refusedKey()
	}
	return c.admit(dir, key)
}

// Do serves the next request. It calls apply if this node leads, and otherwise gives read the leader's response.
func (c *Conn) Do(resend Resend, apply func(context.Context) error, read func(status int, body io.Reader)) error {
	c.begin()
	for _, check := range [...]func() *problem.Problem{c.OverAddress, c.readmit, c.authorize} {
		if p := check(); p != nil {
			return p
		}
	}
	if c.start.After(c.renewAt) {
		c.cancel()
		c.renewAt = c.start.Add(c.s.cfg.RequestTimeout / 10)
		c.work, c.cancel = context.WithDeadline(c.ctx, c.renewAt.Add(c.s.cfg.RequestTimeout))
	}
	c.resend = resend
	err := c.OnLeader(c.work, func() error { return apply(c.work) })
	if err == nil {
		return nil
	}
	if resp, ok := errors.AsType[*leaderResponse](err); ok {
		defer resp.close()
		read(resp.StatusCode, resp.body)
		return nil
	}
	c.err = errors.Join(c.err, err)
	return err
}

// toLeader forwards the request, because the client follows no redirect. The request is watched, because the later commands of its
// connection wait behind it, while their leases run.
func (c *Conn) toLeader(ctx context.Context, leader cluster.Peer) (attemptResult, error) {
	m := message{method: http.MethodPost, url: &url.URL{Path: c.path}, body: c.encode()}
	c.bodyBytes = len(m.body)
	return c.forward(ctx, leader, forwarding{message: m, watched: true})
}

// LogFailure logs that the latest request has failed. label stands in place of a route.
func (c *Conn) LogFailure(label string, kind *problem.Kind) {
	c.logFailure(http.MethodPost, label, kind.Status, kind.Code)
}
