package pipeline

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"sync/atomic"
)

// handshakeTurns lets each processor compute one TLS handshake at a time. Its length is the number of turns in use.
//
// After a deployment or a failover, hundreds of callers connect at once. If the leader computed all their signatures together,
// it would miss its heartbeats, and the callers would then do the same to the next leader.
//
// A turn begins when the client's hello has arrived, and ends before the next read or write. So a slow client never holds one.
type handshakeTurns chan struct{}

func newHandshakeTurns() handshakeTurns { return make(handshakeTurns, runtime.GOMAXPROCS(0)) }

// takeTurns changes a configuration, so that its handshakes wait for their turns. Use it only with a turnListener.
func takeTurns(config *tls.Config) {
	getConfig := config.GetConfigForClient
	getCertificate := config.GetCertificate
	config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (forClient *tls.Config, err error) {
		if getConfig != nil {
			if forClient, err = getConfig(hello); err != nil {
				return nil, err
			}
		}
		conn := hello.Conn.(*turnConn)
		// getCertificate may wait for a file system that hangs, so it must not run during a turn.
		if getCertificate != nil && forClient == nil {
			conn.certificate, conn.certificateErr = getCertificate(hello)
		}
		return forClient, conn.awaitTurn()
	}

	// If TLS 1.3 asks the client for another key share, the first turn ends before the signature.
	if getCertificate != nil {
		config.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			conn := hello.Conn.(*turnConn)
			if err := conn.awaitTurn(); err != nil {
				return nil, err
			}
			return conn.certificate, conn.certificateErr
		}
	}
}

// turnListener accepts connections whose handshakes share the given turns.
type turnListener struct {
	net.Listener
	turns handshakeTurns
}

// Accept returns a *turnConn.
func (l turnListener) Accept() (net.Conn, error) {
	accepted, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &turnConn{Conn: accepted, in: accepted, turns: l.turns}, nil
}

// turnConn is the connection below a tls.Conn, which never reads concurrently with itself or with its handshake.
type turnConn struct {
	net.Conn
	in      io.Reader // Conn, or a peerWatch that reads from it
	turns   handshakeTurns
	hasTurn atomic.Bool

	// These are the results of the configuration's GetCertificate, which is called before the first turn.
	certificate    *tls.Certificate
	certificateErr error
}

// awaitTurn waits until the handshake may compute. It fails whenever a read would: if the client leaves, the read deadline
// passes, or the server closes the connection.
func (c *turnConn) awaitTurn() error {
	if c.hasTurn.Load() {
		return nil
	}
	watch := watchPeer(c.in)
	c.in = watch
	defer watch.expectsData.Store(true)

	select {
	case c.turns <- struct{}{}:
		c.hasTurn.Store(true)
		runtime.Gosched() // Raft and the open connections go first
	case <-watch.done:
	}

	select {
	case <-watch.done:
		c.endTurn()
		return fmt.Errorf("waiting for other TLS handshakes: %w", watch.err)
	default:
		return nil
	}
}

func (c *turnConn) endTurn() {
	if c.hasTurn.Swap(false) {
		<-c.turns
	}
}

// Read ends the turn, and reads.
func (c *turnConn) Read(p []byte) (int, error) {
	c.endTurn()
	return c.in.Read(p)
}

// Write ends the turn, and writes.
func (c *turnConn) Write(p []byte) (int, error) {
	c.endTurn()
	return c.Conn.Write(p)
}

// Close ends the turn, and closes the connection.
func (c *turnConn) Close() error {
	c.endTurn()
	return c.Conn.Close()
}

// maxEarlyBytes limits what a client may send between its hello and the server's response. That can only be a ChangeCipherSpec
// record or a few alerts, because crypto/tls rejects early data.
const maxEarlyBytes = 128

var errEarlyData = errors.New("the client did not wait for the server's hello")

// peerWatch notices that a connection has failed, by starting the handshake's next read early. Its goroutine ends with the
// client's response to the server's hello, or with the connection. It owns the fields data and err until it closes `done`.
type peerWatch struct {
	from io.Reader
	// expectsData is set before the server responds. Until then, `done` is closed only with an error.
	expectsData atomic.Bool
	done        chan struct{}
	data        []byte
	err         error
}

func watchPeer(from io.Reader) *peerWatch {
	w := &peerWatch{from: from, done: make(chan struct{})}
	go func() {
		defer close(w.done)
		w.data, w.err = w.readAhead()
	}()
	return w
}

func (w *peerWatch) readAhead() ([]byte, error) {
	buffer := make([]byte, maxEarlyBytes)
	for filled := 0; filled < len(buffer); {
		n, err := w.from.Read(buffer[filled:])
		filled += n
		if err != nil || w.expectsData.Load() {
			return buffer[:filled], err
		}
	}
	return nil, errEarlyData
}

// Read returns what the watch has read, and then the rest of the connection's data.
func (w *peerWatch) Read(p []byte) (int, error) {
	<-w.done
	if len(w.data) > 0 {
		n := copy(p, w.data)
		w.data = w.data[n:]
		return n, nil
	}
	if w.err != nil {
		return 0, w.err
	}
	return w.from.Read(p)
}
