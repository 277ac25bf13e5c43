package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/rpc"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// preambleDeadline limits how long a new connection may take for its TLS handshake and its hello. The hello is the first
	// message, in which a node identifies itself.
	preambleDeadline = 5 * time.Second
	// maxUnknownConns limits the connections whose hello has not arrived yet. maxInboundConns limits the others,
	// including raft's. Each node normally has a handful.
	maxUnknownConns = 64
	maxInboundConns = 256
	// maxUnknownFromHost limits how many of maxUnknownConns one host may take, so that it cannot keep other hosts out.
	maxUnknownFromHost = 16
	// dialTimeout limits the time to connect to another node. It is short, because an attempt that gets no answer delays the
	// next attempt. That happens in two cases: a member has moved and the attempt goes to its old address, or a member was
	// cut off from the network when the attempt began.
	dialTimeout = time.Second
)

// errHandshake means that the TLS handshake with another node failed, as when one node rejects the other's certificate.
var errHandshake = errors.New("TLS")

var errWireClosed = errors.New("the connections between nodes are closed")

// wire is the listener for other nodes. It passes raft's connections on as a raft.StreamLayer, and serves the other
// connections itself.
//
// Until a connection's hello is accepted, the limiter preauth counts the connection. From then until it is closed, the
// connection holds one slot in a semaphore: the field joinSlots for the join service, and otherwise the field slots. mu guards
// conns, which is nil after Close.
type wire struct {
	listener  net.Listener
	handshake *handshake
	log       *slog.Logger
	raftConns chan net.Conn
	services  map[stream]*rpc.Server
	preauth   preauthLimiter
	slots     chan struct{}
	joinSlots chan struct{} // slots of the join service
	done      chan struct{}
	wg        sync.WaitGroup
	preamble  time.Duration // preambleDeadline; tests use less
	joinLimit time.Duration // joinDeadline; tests use less
	refused   refusalLog

	mu    sync.Mutex
	conns map[net.Conn]stream // the kind of each inbound connection; 0 until its hello has arrived
}

// addr is a configured address. It may contain a host name where net.TCPAddr wants an IP.
type addr string

func (a addr) Network() string { return "tcp" }
func (a addr) String() string  { return string(a) }

func listenWire(p *handshake, log *slog.Logger) (*wire, error) {
	l, err := net.Listen("tcp", p.cfg.RaftAddr)
	if err != nil {
		return nil, fmt.Errorf("listen for other nodes: %w", err)
	}
	return &wire{
		listener:  l,
		handshake: p,
		log:       log,
		raftConns: make(chan net.Conn),
		services:  map[stream]*rpc.Server{streamPeer: rpc.NewServer(), streamJoin: rpc.NewServer()},
		slots:     make(chan struct{}, maxInboundConns),
		joinSlots: make(chan struct{}, maxJoinConns),
		joinLimit: joinDeadline,
		done:      make(chan struct{}),
		preamble:  preambleDeadline,
		conns:     make(map[net.Conn]stream),
	}, nil
}

// serve starts accepting connections, until the wire is closed. The parameter `peers` is the RPC service that only members
// may call. The parameter `join` is the RPC service that any node may call.
func (w *wire) serve(peers, join any) error {
	err := errors.Join(w.services[streamPeer].RegisterName("Peer", peers),
		w.services[streamJoin].RegisterName("Join", join))
	if err != nil {
		return fmt.Errorf("register the services between nodes: %w", err)
	}
	w.wg.Go(w.acceptLoop)
	return nil
}

func (w *wire) acceptLoop() {
	for {
		conn, err := w.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			// The process may be out of file descriptors. Wait for some to be freed instead of spinning.
			select {
			case <-w.done:
				return
			case <-time.After(100 * time.Millisecond):
			}
			continue
		}
		if !w.preauth.enter(conn.RemoteAddr()) {
			conn.Close()
			continue
		}
		w.wg.Go(func() { w.route(conn) })
	}
}

// route reads the hello of a new connection and passes the connection on.
func (w *wire) route(conn net.Conn) {
	known := sync.OnceFunc(func() { w.preauth.leave(conn.RemoteAddr()) })
	defer known()
	if !w.track(conn) {
		conn.Close()
		return
	}
	secured, kind, err := w.receive(conn)
	if err != nil {
		w.refused.note(w.log, conn.RemoteAddr(), err)
		w.untrack(conn)
		conn.Close()
		return
	}

	in := &inboundConn{Conn: secured, release: sync.OnceFunc(func() {
		w.untrack(conn)
		<-w.slotsOf(kind)
	})}
	known()
	w.setKind(conn, kind)
	if kind == streamJoin {
		in.Conn = &limitedConn{Conn: secured, left: maxJoinBytes}
	}
	if kind != streamRaft {
		w.services[kind].ServeConn(in) // closes it
		return
	}
	select {
	case w.raftConns <- in:
	case <-w.done:
		in.Close()
	}
}

// receive does the handshake of an inbound connection. On success, it has taken a slot in the semaphore for that kind of
// connection (see slotsOf).
func (w *wire) receive(conn net.Conn) (net.Conn, stream, error) {
	_ = conn.SetDeadline(time.Now().Add(w.preamble))
	var certified raft.ServerID
	if certs := w.handshake.certificates; certs != nil {
		secured := tls.Server(conn, certs.server())
		if err := secured.Handshake(); err != nil {
			return nil, 0, fmt.Errorf("TLS: %w", err)
		}
		id, err := certs.peer(secured.ConnectionState())
		if err != nil {
			return nil, 0, fmt.Errorf("TLS: %w", err)
		}
		conn = secured
		certified = id
	}

	kind, caller, err := readHello(conn)
	if err != nil {
		return nil, 0, err
	}
	refusal := w.handshake.checkHello(kind, caller, certified)
	if refusal == nil {
		select {
		case w.slotsOf(kind) <- struct{}{}:
		default:
			refusal = &Refusal{ReasonUnreachable, "too many connections from other nodes"}
		}
	}
	if refusal != nil {
		return nil, 0, errors.Join(fmt.Errorf("%s: %w", caller.NodeID, refusal),
			writeHello(conn, kind, w.handshake.refuse(refusal)))
	}

	if err := writeHello(conn, kind, w.handshake.introduce(streamJoin, "")); err != nil {
		<-w.slotsOf(kind)
		return nil, 0, err
	}
	if kind == streamJoin {
		_ = conn.SetDeadline(time.Now().Add(w.joinLimit))
	} else {
		_ = conn.SetDeadline(time.Time{})
	}

	w.handshake.noteMember(caller)
	if kind == streamPeer {
		conn = &callerConn{Conn: conn, callers: &w.handshake.callers, from: Clone{string(caller.NodeID), caller.RaftAddr}}
	}
	return conn, kind, nil
}

func (w *wire) slotsOf(kind stream) chan struct{} {
	if kind == streamJoin {
		return w.joinSlots
	}
	return w.slots
}

// inboundConn is a connection that occupies a slot until it is closed.
type inboundConn struct {
	net.Conn
	release func()
}

func (c *inboundConn) Close() error {
	err := c.Conn.Close()
	c.release()
	return err
}

func (w *wire) track(conn net.Conn) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.conns == nil {
		return false
	}
	w.conns[conn] = 0
	return true
}

// setKind notes the purpose of a connection.
func (w *wire) setKind(conn net.Conn, kind stream) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, ok := w.conns[conn]; ok {
		w.conns[conn] = kind
	}
}

// hangUp closes the inbound connections of raft. The other nodes connect again.
func (w *wire) hangUp() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for conn, kind := range w.conns {
		if kind == streamRaft {
			conn.Close()
		}
	}
}

func (w *wire) untrack(conn net.Conn) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.conns, conn)
}

// Accept implements net.Listener for raft.
func (w *wire) Accept() (net.Conn, error) {
	select {
	case conn := <-w.raftConns:
		return conn, nil
	case <-w.done:
		return nil, errWireClosed
	}
}

// Close implements net.Listener. It closes every inbound connection, and waits for the wire's own goroutines, but not for
// raft's.
func (w *wire) Close() error {
	w.mu.Lock()
	conns := w.conns
	w.conns = nil
	w.mu.Unlock()
	if conns == nil {
		return nil
	}
	close(w.done)
	err := w.listener.Close()
	for conn := range conns {
		conn.Close()
	}
	w.wg.Wait()
	return err
}

// Addr implements net.Listener: the address at which others reach this node.
func (w *wire) Addr() net.Addr { return addr(w.handshake.cfg.RaftAdvertise) }

// Dial implements raft.StreamLayer.
func (w *wire) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), min(timeout, preambleDeadline))
	defer cancel()
	conn, _, err := w.handshake.dial(ctx, to, streamRaft)
	return conn, err
}
