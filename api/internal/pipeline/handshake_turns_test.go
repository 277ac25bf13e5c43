package pipeline

import (
	"context"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http/httptest"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
)

// signatureTime is how long a slowSigner takes, in the fake time of synctest.
const signatureTime = 100 * time.Millisecond

type slowSigner struct {
	crypto.Signer
	signatures atomic.Int32
}

func (s *slowSigner) Sign(random io.Reader, digest []byte, options crypto.SignerOpts) ([]byte, error) {
	s.signatures.Add(1)
	time.Sleep(signatureTime)
	return s.Signer.Sign(random, digest, options)
}

// pipeListener accepts the connections of dial.
type pipeListener struct {
	pending chan net.Conn
	closed  context.Context
	close   context.CancelFunc
}

func (l *pipeListener) Addr() net.Addr { return &net.TCPAddr{} }
func (l *pipeListener) Close() error   { l.close(); return nil }

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.pending:
		return conn, nil
	case <-l.closed.Done():
		return nil, net.ErrClosed
	}
}

// dial relays between two pipes, so that a write does not wait for the other side's read, as with TCP.
func (l *pipeListener) dial() net.Conn {
	client, fromClient := net.Pipe()
	server, fromServer := net.Pipe()
	relay := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		to.Close()
	}
	go relay(fromServer, fromClient)
	go relay(fromClient, fromServer)
	l.pending <- server
	return client
}

// turnSite is a server with two turns, and the configuration of its clients.
type turnSite struct {
	*Server
	listener *pipeListener
	signer   *slowSigner
	client   *tls.Config

	// fileSystemHangs makes GetCertificate take hangTime.
	fileSystemHangs atomic.Bool
}

// hangTime is longer than a handshake may take.
const hangTime = time.Minute

func withTurnSite(t *testing.T, test func(t *testing.T, s *turnSite)) {
	example := httptest.NewTLSServer(nil)
	example.Close()
	roots := x509.NewCertPool()
	roots.AddCert(example.Certificate())
	pair := example.TLS.Certificates[0]
	signer := &slowSigner{Signer: pair.PrivateKey.(crypto.Signer)}
	pair.PrivateKey = signer

	synctest.Test(t, func(t *testing.T) {
		s := &turnSite{signer: signer, client: &tls.Config{RootCAs: roots, ServerName: "example.com"}}
		s.Server = bareServer(t, func(c *Config) {
			c.TLS = &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
				if s.fileSystemHangs.Load() {
					time.Sleep(hangTime)
				}
				return &pair, nil
			}}
		})
		s.handshakes = make(handshakeTurns, 2)
		s.listener = &pipeListener{pending: make(chan net.Conn, 1)}
		s.listener.closed, s.listener.close = context.WithCancel(t.Context())
		test(t, s)
		synctest.Wait()
		assert.Equal(t, "turns in use at the end", len(s.handshakes), 0)
	})
}

// serveHTTP returns a function that stops the server, and waits for it.
func (s *turnSite) serveHTTP(t *testing.T) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	stopped := make(chan error)
	go func() { stopped <- s.Serve(ctx, s.listener) }()
	return func() {
		cancel()
		assert.Must(t, <-stopped)
	}
}

// serveLocks only reads, which is how the Redis-compatible endpoint starts a handshake.
func (s *turnSite) serveLocks(*testing.T) (stop func()) {
	guarded := s.GuardListener(s.listener)
	go func() {
		for conn, err := guarded.Accept(); err == nil; conn, err = guarded.Accept() {
			go func() {
				defer conn.Close()
				_, _ = io.Copy(io.Discard, conn)
			}()
		}
	}()
	return s.listener.close
}

// shake makes a handshake, and closes the connection.
func (s *turnSite) shake(conn net.Conn) error {
	defer conn.Close()
	return tls.Client(conn, s.client).Handshake()
}

func (s *turnSite) takeAllTurns() (release func()) {
	for range cap(s.handshakes) {
		s.handshakes <- struct{}{}
	}
	return func() {
		for range cap(s.handshakes) {
			<-s.handshakes
		}
	}
}

// withEachHandshake runs a test with each kind of handshake, at each kind of listener.
func withEachHandshake(t *testing.T, test func(t *testing.T, s *turnSite)) {
	listeners := map[string]func(*turnSite, *testing.T) func(){"HTTP": (*turnSite).serveHTTP, "locks": (*turnSite).serveLocks}
	for kind, configure := range map[string]func(*tls.Config){
		"TLS 1.2":          func(c *tls.Config) { c.MaxVersion = tls.VersionTLS12 },
		"TLS 1.3":          func(c *tls.Config) { c.MinVersion = tls.VersionTLS13 },
		"second key share": func(c *tls.Config) { c.CurvePreferences = []tls.CurveID{tls.CurveP256} },
	} {
		for name, serve := range listeners {
			t.Run(kind+" at "+name, func(t *testing.T) {
				withTurnSite(t, func(t *testing.T, s *turnSite) {
					configure(s.cfg.TLS)
					defer serve(s, t)()
					test(t, s)
				})
			})
		}
	}
}

func TestHandshakesTakeTurns(t *testing.T) {
	t.Parallel()
	withEachHandshake(t, func(t *testing.T, s *turnSite) {
		began := time.Now()
		var callers sync.WaitGroup
		for range 10 {
			callers.Go(func() { assert.Equal(t, "the handshake's error", s.shake(s.listener.dial()), nil) })
		}
		callers.Wait()
		assert.Equal(t, "the time of ten handshakes with two turns", time.Since(began), 5*signatureTime)
	})
}

func TestCallerThatHasLeftCostsNoSignature(t *testing.T) {
	t.Parallel()
	withEachHandshake(t, func(t *testing.T, s *turnSite) {
		release := s.takeAllTurns()
		const userCanceledAlert = "\x15\x03\x03\x00\x02\x01\x5a"
		for _, lastWords := range []string{"", userCanceledAlert} {
			conn := s.listener.dial()
			go s.shake(conn)
			synctest.Wait()
			assert.MustGet(io.WriteString(conn, lastWords))
			conn.Close()
		}
		synctest.Wait()
		release()
		assert.Must(t, s.shake(s.listener.dial()))
		assert.Equal(t, "signatures", s.signer.signatures.Load(), 1)
	})
}

// deafConn reads nothing until its context ends.
type deafConn struct {
	net.Conn
	until context.Context
}

func (c deafConn) Read([]byte) (int, error) {
	<-c.until.Done()
	return 0, io.EOF
}

func TestStalledClientHoldsNoTurn(t *testing.T) {
	t.Parallel()
	withEachHandshake(t, func(t *testing.T, s *turnSite) {
		for range cap(s.handshakes) {
			go s.shake(deafConn{s.listener.dial(), t.Context()})
			withoutHello := s.listener.dial()
			t.Cleanup(func() { withoutHello.Close() })
		}
		time.Sleep(signatureTime)
		began := time.Now()
		assert.Must(t, s.shake(s.listener.dial()))
		assert.Equal(t, "the time of a handshake", time.Since(began), signatureTime)
	})
}

func TestHandshakeThatWaitsForTheCertificateHoldsNoTurn(t *testing.T) {
	t.Parallel()
	withEachHandshake(t, func(t *testing.T, s *turnSite) {
		s.fileSystemHangs.Store(true)
		for range cap(s.handshakes) {
			go s.shake(s.listener.dial())
		}
		synctest.Wait()
		s.fileSystemHangs.Store(false)
		began := time.Now()
		assert.Equal(t, "the handshake's error", s.shake(s.listener.dial()), nil)
		assert.Equal(t, "the time of the handshake", time.Since(began), signatureTime)
		time.Sleep(hangTime)
	})
}

func TestWaitForATurnCountsTowardTheTimeout(t *testing.T) {
	t.Parallel()
	withTurnSite(t, func(t *testing.T, s *turnSite) {
		defer s.serveHTTP(t)()
		defer s.takeAllTurns()()
		began := time.Now()
		conn := s.listener.dial()
		time.Sleep(2 * time.Second)
		assert.Equal(t, "the handshake failed", s.shake(conn) != nil, true)
		assert.Equal(t, "the time since connecting", time.Since(began), readHeaderTimeout)
	})
}

func TestStoppingServerWaitsForNoTurn(t *testing.T) {
	t.Parallel()
	withTurnSite(t, func(t *testing.T, s *turnSite) {
		stop := s.serveHTTP(t)
		defer s.takeAllTurns()()
		go s.shake(s.listener.dial())
		synctest.Wait()
		began := time.Now()
		stop()
		assert.Equal(t, "the time to stop", time.Since(began).Round(100*time.Millisecond), 500*time.Millisecond)
	})
}

// The Redis-compatible endpoint stops by setting the read deadline of each connection.
func TestNewReadDeadlineEndsTheWaitForATurn(t *testing.T) {
	t.Parallel()
	withTurnSite(t, func(t *testing.T, s *turnSite) {
		defer s.takeAllTurns()()
		go s.shake(s.listener.dial())
		conn := assert.MustGet(s.GuardListener(s.listener).Accept())
		defer conn.Close()
		time.AfterFunc(time.Second, func() { conn.SetReadDeadline(time.Now()) })
		_, err := conn.Read(make([]byte, 1))
		assert.ErrorContains(t, err, "waiting for other TLS handshakes", os.ErrDeadlineExceeded.Error())
	})
}

func TestGivenConfigForClientStillApplies(t *testing.T) {
	t.Parallel()
	withTurnSite(t, func(t *testing.T, s *turnSite) {
		withCertificate := s.cfg.TLS
		s.cfg.TLS = &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			if hello.ServerName != "example.com" {
				return nil, errors.New("unknown name")
			}
			return withCertificate, nil
		}}
		defer s.serveHTTP(t)()
		began := time.Now()
		time.AfterFunc(time.Second, s.takeAllTurns())
		assert.Must(t, s.shake(s.listener.dial()))
		assert.Equal(t, "the time of the handshake", time.Since(began), time.Second+signatureTime)

		s.client.ServerName = "other.example"
		assert.ErrorContains(t, s.shake(s.listener.dial()), "remote error")
	})
}
