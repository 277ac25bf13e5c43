// Package httpport closes the port of an HTTP server without dropping the requests of the connections that it has accepted.
//
// Once [http.Server.Shutdown] has begun, net/http drops each request that it reads, even the first one of a connection. The
// client cannot tell that from a lost response, so a load balancer must not send the request to another server. It may do so
// after a refused connection or a failed TLS handshake. So a server closes its port first, and calls Shutdown afterwards.
//
// Two short races remain. A client may send a request just as the server closes its idle connection. And the kernel resets
// the connections that the server has not accepted yet, on which a client without TLS may already have sent a request.
package httpport

import (
	"context"
	"maps"
	"net"
	"net/http"
	"sync"
	"time"
)

// firstRequestGrace is how long the last accepted connections have to finish their TLS handshakes and send their requests.
const firstRequestGrace = 500 * time.Millisecond

// Port is a listener that an HTTP server serves. Its goroutine ends when the listener is closed.
//
// mu guards the field silent. The field err is written before the channel `done` is closed.
type Port struct {
	server   *http.Server
	listener net.Listener
	grace    time.Duration // firstRequestGrace, unless a test changes it
	done     chan struct{}
	err      error

	mu sync.Mutex
	// silent has the open connections that have not passed a request to the handler yet. The channel of a connection is closed
	// when it leaves the map.
	silent map[net.Conn]chan struct{}
}

// Open calls serve in a goroutine. That function must serve the listener with the server, as server.Serve does.
// Open wraps the server's Handler and ConnContext, and sets its ConnState.
func Open(server *http.Server, listener net.Listener, serve func(net.Listener) error) *Port {
	p := &Port{
		server:   server,
		listener: listener,
		grace:    firstRequestGrace,
		done:     make(chan struct{}),
		silent:   make(map[net.Conn]chan struct{}),
	}
	p.watchConnections()
	go func() {
		defer close(p.done)
		p.err = serve(listener)
	}()
	return p
}

// Done returns a channel that is closed when the server accepts no more connections. Before Close, that is a failure.
func (p *Port) Done() <-chan struct{} { return p.done }

// Err returns why the server accepts no more connections. Call it only after Done.
func (p *Port) Err() error { return p.err }

// Close closes the port and the idle connections. It waits until the accepted connections have sent their first requests, but at
// most half a second, or until ctx ends. It does not wait for the responses, so the caller must then shut the server down.
func (p *Port) Close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, p.grace)
	defer cancel()
	p.listener.Close()
	<-p.done // from now on, no connection is added
	p.server.SetKeepAlivesEnabled(false)

	p.mu.Lock()
	silent := maps.Clone(p.silent)
	p.mu.Unlock()
	for _, left := range silent {
		select {
		case <-left:
		case <-ctx.Done():
		}
	}

	// Shutdown would let a late TLS handshake succeed, and then drop the request. A failed handshake is safe to retry.
	for conn, left := range silent {
		select {
		case <-left:
		default:
			conn.Close()
		}
	}
}

// onRequestKey is the context key of the function that the handler calls for each request of a connection.
type onRequestKey struct{}

// watchConnections keeps the field silent up to date. It does not rely on [http.StateActive], because net/http reports that
// state before it decides whether to drop the request.
func (p *Port) watchConnections() {
	connContext := p.server.ConnContext
	p.server.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		if connContext != nil {
			ctx = connContext(ctx, conn)
		}
		p.addSilent(conn)
		onRequest := sync.OnceFunc(func() { p.removeSilent(conn) }) // later requests take no lock
		return context.WithValue(ctx, onRequestKey{}, onRequest)
	}

	handler := p.server.Handler
	p.server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		onRequest := r.Context().Value(onRequestKey{}).(func())
		onRequest()
		handler.ServeHTTP(w, r)
	})

	p.server.ConnState = func(conn net.Conn, state http.ConnState) {
		if state == http.StateClosed {
			p.removeSilent(conn)
		}
	}
}

func (p *Port) addSilent(conn net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.silent[conn] = make(chan struct{})
}

func (p *Port) removeSilent(conn net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if left, ok := p.silent[conn]; ok {
		close(left)
		delete(p.silent, conn)
	}
}
