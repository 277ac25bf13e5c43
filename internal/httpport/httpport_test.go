package httpport

import (
	"bufio"
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
)

const patience = time.Minute

// rig is a server whose grace never ends, unless a test shortens it. Its handler responds to /slow only when the test ends.
type rig struct {
	*Port
	t        *testing.T
	accepted chan struct{}
	handling chan struct{}
}

// newRig starts a server. If config is not nil, the server uses TLS.
func newRig(t *testing.T, config *tls.Config) *rig {
	g := &rig{t: t, accepted: make(chan struct{}, 1), handling: make(chan struct{}, 1)}
	server := &http.Server{
		Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/slow" {
				g.handling <- struct{}{}
				<-t.Context().Done()
			}
		}),
		ConnContext: func(ctx context.Context, _ net.Conn) context.Context {
			g.accepted <- struct{}{}
			return ctx
		},
	}
	listener := assert.MustGet(net.Listen("tcp", "127.0.0.1:0"))
	if config != nil {
		listener = tls.NewListener(listener, config)
	}
	g.Port = Open(server, listener, server.Serve)
	g.grace = time.Hour
	t.Cleanup(func() { server.Close() })
	return g
}

func (g *rig) await(what string, event <-chan struct{}) {
	g.t.Helper()
	select {
	case <-event:
	case <-time.After(patience):
		g.t.Fatalf("timed out waiting until %s", what)
	}
}

// connect returns a connection that the server has accepted.
func (g *rig) connect() net.Conn {
	g.t.Helper()
	conn := assert.MustGet(net.Dial("tcp", g.listener.Addr().String()))
	g.t.Cleanup(func() { conn.Close() })
	assert.Must(g.t, conn.SetDeadline(time.Now().Add(patience)))
	g.await("the connection is accepted", g.accepted)
	return conn
}

// start runs a function in the background, and returns a channel that is closed when it has returned.
func start(f func()) <-chan struct{} {
	returned := make(chan struct{})
	go func() {
		defer close(returned)
		f()
	}()
	return returned
}

func (g *rig) send(conn net.Conn, path string) {
	g.t.Helper()
	_, err := io.WriteString(conn, "POST "+path+" HTTP/1.1\r\nHost: x\r\n\r\n")
	assert.Must(g.t, err)
}

func (g *rig) wantResponse(conn net.Conn) {
	g.t.Helper()
	g.send(conn, "/")
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	assert.Must(g.t, err)
	assert.Equal(g.t, "status", resp.StatusCode, http.StatusOK)
}

func (g *rig) wantClosed(conn net.Conn) {
	g.t.Helper()
	_, err := conn.Read(make([]byte, 1))
	assert.Equal(g.t, "the error of a read", err, io.EOF)
}

// stop closes the port and shuts the server down.
func (g *rig) stop() {
	g.Close(g.t.Context())
	_ = g.server.Shutdown(g.t.Context()) // fails only if the test has ended
}

func TestAcceptedConnectionIsServed(t *testing.T) {
	t.Parallel()
	g := newRig(t, nil)
	conn := g.connect()
	stopped := start(g.stop)
	g.await("the port is closed", g.Done())
	g.wantResponse(conn)
	g.await("the server has stopped", stopped)
}

func TestHandshakeMayFinish(t *testing.T) {
	t.Parallel()
	example := httptest.NewTLSServer(nil) // has a certificate, and a client that trusts it
	defer example.Close()
	roots := example.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs

	g := newRig(t, example.TLS)
	conn := g.connect()
	stopped := start(g.stop)
	g.await("the port is closed", g.Done())
	g.wantResponse(tls.Client(conn, &tls.Config{RootCAs: roots, ServerName: "127.0.0.1"}))
	g.await("the server has stopped", stopped)
}

func TestCloseWaitsOnlyForSilentConnections(t *testing.T) {
	t.Parallel()
	g := newRig(t, nil)
	idle := g.connect()
	g.wantResponse(idle)
	g.send(g.connect(), "/slow")
	g.await("the slow request is running", g.handling)
	g.connect().Close()

	g.await("Close has returned", start(func() { g.Close(t.Context()) }))
	g.wantClosed(idle)
}

func TestSilentConnectionIsClosed(t *testing.T) {
	t.Parallel()
	t.Run("after the grace", func(t *testing.T) {
		g := newRig(t, nil)
		g.grace = time.Millisecond
		conn := g.connect()
		g.await("Close has returned", start(func() { g.Close(t.Context()) }))
		g.wantClosed(conn)
	})
	t.Run("when the context ends", func(t *testing.T) {
		g := newRig(t, nil)
		conn := g.connect()
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		g.await("Close has returned", start(func() { g.Close(ctx) }))
		g.wantClosed(conn)
	})
}
