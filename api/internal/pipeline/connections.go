package pipeline

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/syllecta/syllecta/api/internal/problem"
)

// spareConnections is how many connections are accepted beyond the limit. They serve health checks, and get 503 for all else.
const spareConnections = 64

// connections is a listener that limits how many connections are open, and how many of them one address may have: three
// quarters. So no single client can take all. A trusted proxy can, because it serves many.
type connections struct {
	net.Listener
	most, mostOfOne int
	proxies         proxies
	shared          *semaphore.Weighted // the connections of all listeners; nil is no limit

	mu    sync.Mutex
	count int
	of    map[netip.Addr]int
	spare []*connection // the oldest first
}

func limitConnections(l net.Listener, most int, trusted ...netip.Prefix) *connections {
	return &connections{Listener: l, most: most, mostOfOne: max(1, most/4*3), proxies: trusted, of: make(map[netip.Addr]int)}
}

// limitConnections limits one of the server's listeners.
func (s *Server) limitConnections(l net.Listener) *connections {
	limited := limitConnections(l, s.cfg.MaxConnections, s.cfg.TrustedProxies...)
	limited.shared = s.connections
	return limited
}

// Accept accepts a connection. It may have to close a spare one for it.
func (l *connections) Accept() (net.Conn, error) {
	accepted, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	remote := accepted.RemoteAddr().String()
	c := &connection{Conn: accepted, from: l, address: clientAddrOf(remote), ofProxy: l.proxies.has(parseHop(remote))}
	if !c.takePlace() {
		l.addSpare(c)
	}
	return c, nil
}

func (l *connections) addSpare(c *connection) {
	l.mu.Lock()
	l.spare = append(l.spare, c)
	var last *connection
	if len(l.spare) > spareConnections {
		last = l.mostRepeated()
	}
	l.mu.Unlock()
	if last != nil {
		last.Close()
	}
}

// mostRepeated returns the oldest spare connection of the address that has most of them. The caller holds mu.
func (l *connections) mostRepeated() (found *connection) {
	of := make(map[netip.Addr]int)
	for _, c := range l.spare {
		of[c.address]++
	}
	for _, c := range l.spare {
		if found == nil || of[c.address] > of[found.address] {
			found = c
		}
	}
	return found
}

// connection is a connection that was accepted.
type connection struct {
	net.Conn
	from    *connections
	address netip.Addr
	ofProxy bool
	// placed and closed are guarded by from.mu.
	placed, closed bool
}

// takePlace reports whether the connection is within the limit. A spare one may become so when others are closed.
func (c *connection) takePlace() bool {
	l := c.from
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.placed || c.closed || l.count >= l.most || l.of[c.address] >= l.mostOfOne && !c.ofProxy {
		return c.placed
	}
	if l.shared != nil && !l.shared.TryAcquire(1) {
		return false
	}
	l.forgetSpare(c)
	l.count++
	l.of[c.address]++
	c.placed = true
	return true
}

// forgetSpare removes a connection from the spare ones. The caller holds mu.
func (l *connections) forgetSpare(c *connection) {
	for i, spare := range l.spare {
		if spare == c {
			l.spare = append(l.spare[:i], l.spare[i+1:]...)
			return
		}
	}
}

// Close closes the connection and makes room for another. It may be called several times.
func (c *connection) Close() error {
	c.from.release(c)
	return c.Conn.Close()
}

func (l *connections) release(c *connection) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.closed {
		return
	}
	c.closed = true
	if !c.placed {
		l.forgetSpare(c)
		return
	}
	if l.count--; l.shared != nil {
		l.shared.Release(1)
	}
	if l.of[c.address]--; l.of[c.address] == 0 {
		delete(l.of, c.address)
	}
}

// spareKey is the context key of a connection that was a spare one when it was accepted.
type spareKey struct{}

func withSpare(ctx context.Context, c net.Conn) context.Context {
	if encrypted, ok := c.(*tls.Conn); ok {
		c = encrypted.NetConn()
	}
	if own, ok := c.(*connection); ok && !own.takePlace() {
		return context.WithValue(ctx, spareKey{}, own)
	}
	return ctx
}

// onSpare reports whether the connection with that context is a spare one.
func onSpare(ctx context.Context) bool {
	c, ok := ctx.Value(spareKey{}).(*connection)
	return ok && !c.takePlace()
}

// requirePlace refuses requests on spare connections.
func (c *Caller) requirePlace() *problem.Problem {
	if c.spare {
		return problem.Busy.New("there are too many connections, in all or from this address; nothing was changed")
	}
	return nil
}

// serve serves l, with TLS if it is configured.
//
// net/http makes each handshake in the connection's goroutine, within readHeaderTimeout, and responds to plain HTTP with 400.
// l counts a connection from its beginning, so unfinished handshakes count as well.
//
// HTTP/2 is off, because this server's limits of connections, headers and time assume one request at a time on a connection.
// So does its protection against smuggled requests.
func (s *Server) serve(hs *http.Server, l net.Listener) error {
	if s.cfg.TLS == nil {
		return hs.Serve(l)
	}
	hs.TLSConfig = s.tlsConfig()
	return hs.ServeTLS(l, "", "")
}

func (s *Server) tlsConfig() *tls.Config {
	config := s.cfg.TLS.Clone()
	config.MinVersion = max(config.MinVersion, tls.VersionTLS12)
	return config
}

// GuardListener gives the lock listener the TLS and the connection limits of the HTTP API. Its connections are counted apart, so that
// they cannot shut out HTTP clients.
func (s *Server) GuardListener(l net.Listener) net.Listener {
	l = s.limitConnections(l)
	if s.cfg.TLS == nil {
		return l
	}
	return tls.NewListener(l, s.tlsConfig())
}
