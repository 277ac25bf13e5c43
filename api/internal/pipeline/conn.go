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
	"github.com/syllecta/syllecta/internal/generation"
)

// Conn serves one connection of a protocol other than HTTP, on one goroutine. Its requests are treated like requests to the
// HTTP API: the same limits apply, and they wait for a leader and are forwarded in the same way.
type Conn struct {
	Caller // of the latest request

	ctx    context.Context // of the listener
	path   string
	scope  fsm.Scopes
	encode func() []byte
	key    *fsm.APIKey // nil until Authenticate succeeds

	// The field `work` is the context that is shared by all requests that begin before renewAt. Sharing it avoids creating a
	// timer for each request.
	work    context.Context
	cancel  context.CancelFunc
	renewAt time.Time
}

// NewConn returns the Conn for a connection from GuardListener. The connection's API key must have the given scope. A
// follower forwards each request to the leader as a POST to the given path, with the body that the function `encode`
// returns. Running requests are cancelled when ctx ends. The caller must close the Conn.
func (s *Server) NewConn(ctx context.Context, c net.Conn, scope fsm.Scopes, path string, encode func() []byte) *Conn {
	return &Conn{
		Caller: Caller{s: s, remote: c.RemoteAddr().String()},
		ctx:    withOverflow(ctx, c),
		path:   path,
		scope:  scope,
		encode: encode,
		cancel: func() {},
	}
}

// Close cancels the context that the requests share, which frees its timer.
func (c *Conn) Close() { c.cancel() }

// begin starts the next request.
func (c *Conn) begin() {
	c.Caller = Caller{s: c.s, start: time.Now(), id: newRequestID(), remote: c.remote, via: c}
	c.useNode(c.s.Node())
}

// Authenticate sets the connection's API key. If the key is refused, the connection keeps its previous one.
func (c *Conn) Authenticate(apiKey string) *problem.Problem {
	c.begin()
	c.overflow, c.nodeFull = overflowOf(c.ctx)
	identify := func(throttled bool) *problem.Problem { return c.identifyTenant(c.ctx, apiKey, throttled) }
	for _, check := range [...]func() *problem.Problem{
		c.checkConnectionLimit,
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
	return c.admitClient(dir, key)
}

// Do serves the next request. If this node leads, Do calls the function `apply`. Otherwise it forwards the request, and
// calls the function `read` with the leader's response.
func (c *Conn) Do(resend Resend, apply func(context.Context) error, read func(status int, body io.Reader)) error {
	c.begin()
	if p := c.OverAddress(); p != nil {
		return p
	}
	if c.start.After(c.renewAt) {
		c.cancel()
		c.renewAt = c.start.Add(c.s.cfg.RequestTimeout / 10)
		c.work, c.cancel = context.WithDeadline(c.ctx, c.renewAt.Add(c.s.cfg.RequestTimeout))
	}
	c.resend = resend
	ctx := generation.With(c.work, c.generation)
	err := c.checkAndApply(ctx, apply)
	if errors.Is(err, errCheckAgain) {
		err = c.checkAndApply(ctx, apply)
	}
	if p := c.checkResult(err); p != nil {
		return p
	}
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

// checkAndApply checks the connection's API key, and takes the request to the leader.
func (c *Conn) checkAndApply(ctx context.Context, apply func(context.Context) error) error {
	c.wasFollower = !c.node.IsLeader()
	for _, check := range [...]func() *problem.Problem{c.readmit, c.authorize} {
		if p := check(); p != nil {
			return p
		}
	}
	return c.OnLeader(ctx, func() error { return apply(ctx) })
}

// toLeader forwards the request to the leader. It never redirects, because clients of this protocol cannot follow a
// redirect.
//
// toLeader stops waiting for the response as soon as another node becomes the leader. The connection's later commands are
// queued behind this request, and the leases that they concern would run out during a longer wait.
func (c *Conn) toLeader(ctx context.Context, leader cluster.Peer) (attemptResult, error) {
	m := message{method: http.MethodPost, url: &url.URL{Path: c.path}, body: c.encode()}
	c.bodyBytes = len(m.body)
	return c.forward(ctx, leader, forwarding{message: m, watched: true})
}

// LogFailure logs that the latest request has failed. The log shows label as the route.
func (c *Conn) LogFailure(label string, kind *problem.Kind) {
	c.logFailure(http.MethodPost, label, kind.Status, kind.Code)
}
