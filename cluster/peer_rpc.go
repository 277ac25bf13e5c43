package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/rpc"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// peerClient sends requests to other nodes. One implementation uses the network; another, in tests, serves nodes that
// share a process.
type peerClient interface {
	call(ctx context.Context, to raft.ServerAddress, method string, request, reply any) error
	close() error
}

// The methods of the peer service.
const (
	methodTerm = "Peer.Term"
	methodPing = "Peer.Ping"
)

// TermRequest asks a voter for its current term.
type TermRequest struct{}

// TermReply answers a TermRequest.
type TermReply struct{ Term uint64 }

// PingRequest asks a node for its status.
type PingRequest struct {
	From raft.ServerID
	// Confirm makes a leader prove first, by asking a majority, that it still leads.
	Confirm bool
	// WantRates asks for the per-minute statistics that have changed since the revision KnownRates.
	WantRates  bool
	KnownRates RatesRevision
}

// PingReply is a node's status. Nodes exchange it several times a second.
type PingReply struct {
	ID        raft.ServerID
	HTTPURL   string
	Version   string
	TicketKey []byte

	Term    uint64
	Leading bool // leads and is ready to serve
	Quorum  bool
	// QuorumAge is the time since the node last confirmed that it is the only leader; see peers.quorumTime. Only a leader
	// sets it, together with Quorum.
	QuorumAge time.Duration
	// Applied is the last log index the state machine applied.
	Applied uint64

	Clock time.Time // the cluster clock
	// ClockTerm is the term of the leader from which the node has taken Clock. It is 0 if there is no such leader.
	ClockTerm uint64
	// Epoch is the epoch of the state that Clock belongs to. The epoch is a number that each restore or recovery raises.
	Epoch uint64
	Wall  time.Time

	Digests []digestCheckpoint

	Role        string
	RaftApplied uint64 // the last log index that raft applied, including entries that the state machine never sees
	Last        uint64 // the last index of its log
	Received    uint64 // bytes of snapshots that it has received and read since it started
	// Behind is how long the node has been missing entries that the leader has already applied.
	Behind   time.Duration
	Strained bool // the node gets too little CPU time
	Draining bool
	// Contact is the time since the node last heard from the leader. It is negative if the node never did.
	Contact             time.Duration
	DiskID              string
	DiskFree, DiskTotal int64
	Feature             uint32
	GossipKey           string
	Facts               Facts
	Rates               []Minute
	// Removed tells the asking node that it was removed from the cluster.
	Removed bool
}

// peerService answers the other members of the cluster.
type peerService struct{ leadership *leadership }

// Term returns this node's term.
func (s *peerService) Term(_ TermRequest, reply *TermReply) error {
	reply.Term = s.leadership.raft.CurrentTerm()
	return nil
}

// Ping returns this node's status.
func (s *peerService) Ping(request PingRequest, reply *PingReply) error {
	if request.Confirm {
		ctx, cancel := context.WithTimeout(context.Background(), pingTimeout)
		defer cancel()
		if err := s.leadership.confirmer.confirm(ctx); err != nil {
			return err
		}
	}
	*reply = s.leadership.peers.introduce()
	if request.WantRates {
		reply.Rates = s.leadership.peers.rates.since(request.KnownRates)
	}
	if s.leadership.clusterView.isRemoved(request.From) {
		// A removed node gets only the fields that it needs in order to trust the news of its removal.
		*reply = PingReply{ID: reply.ID, Term: reply.Term, Leading: reply.Leading, Removed: true}
	}
	return nil
}

// rpcClient keeps one connection to each peer. mu guards clients, and is never held during a dial or a request.
type rpcClient struct {
	handshake *handshake
	// onHangUp is called when a connection ends although this node has not closed it. It is set before the first request.
	onHangUp func(peer raft.ServerID)

	mu      sync.Mutex
	clients map[raft.ServerAddress]*rpc.Client // nil once closed
}

func newRPCClient(hs *handshake) *rpcClient {
	return &rpcClient{
		handshake: hs,
		onHangUp:  func(raft.ServerID) {},
		clients:   make(map[raft.ServerAddress]*rpc.Client),
	}
}

// watchedConn reports that the other end has hung up. An rpc.Client reads even while it is idle, so the report comes at once.
type watchedConn struct {
	net.Conn
	onHangUp func()
	closed   atomic.Bool // by this node
}

func (c *watchedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err != nil && !c.closed.Load() {
		c.onHangUp()
	}
	return n, err
}

func (c *watchedConn) Close() error {
	c.closed.Store(true)
	return c.Conn.Close()
}

// call sends a request. If the kept connection turns out to be dead, it tries once more with a new one, because the
// peer may have restarted. So every request must be safe to repeat.
func (c *rpcClient) call(ctx context.Context, to raft.ServerAddress, method string, request, reply any) error {
	client, fresh, err := c.client(ctx, to)
	if err != nil {
		return err
	}
	err = c.ask(ctx, to, client, method, request, reply)
	var answered rpc.ServerError
	if err == nil || fresh || ctx.Err() != nil || errors.As(err, &answered) {
		return err
	}
	if client, _, err = c.client(ctx, to); err != nil {
		return err
	}
	return c.ask(ctx, to, client, method, request, reply)
}

func (c *rpcClient) ask(ctx context.Context, to raft.ServerAddress, client *rpc.Client,
	method string, request, reply any) error {
	giveUp := func() {
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			c.drop(to, client) // the peer may be frozen or gone; a new connection will tell
		}
	}
	// Sending can block, too, when the buffers on the way to a frozen peer are full. Closing the connection unblocks it.
	defer context.AfterFunc(ctx, giveUp)()
	call := client.Go(method, request, reply, make(chan *rpc.Call, 1))
	select {
	case <-call.Done:
		if call.Error != nil {
			var answered rpc.ServerError
			if !errors.As(call.Error, &answered) {
				c.drop(to, client)
			}
			return fmt.Errorf("ask %s: %w", to, call.Error)
		}
		return nil
	case <-ctx.Done():
		giveUp()
		return fmt.Errorf("ask %s: %w", to, ctx.Err())
	}
}

// client returns the connection to a peer. fresh is true if it is new.
func (c *rpcClient) client(ctx context.Context, to raft.ServerAddress) (client *rpc.Client, fresh bool, err error) {
	c.mu.Lock()
	client = c.clients[to]
	open := c.clients != nil
	c.mu.Unlock()
	if client != nil {
		return client, false, nil
	}
	if !open {
		return nil, false, errWireClosed
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, peer, err := c.handshake.dial(ctx, to, streamPeer)
	if err != nil {
		return nil, false, err
	}
	watched := &watchedConn{Conn: conn, onHangUp: func() { c.onHangUp(peer.NodeID) }}
	client, err = c.keep(to, rpc.NewClient(watched))
	return client, true, err
}

// keep stores client as the connection to the address `to`. If another goroutine has stored a connection first, keep closes
// client and returns that other connection.
func (c *rpcClient) keep(to raft.ServerAddress, client *rpc.Client) (*rpc.Client, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.clients == nil {
		client.Close()
		return nil, errWireClosed
	}
	if other := c.clients[to]; other != nil {
		client.Close()
		return other, nil
	}
	c.clients[to] = client
	return client, nil
}

func (c *rpcClient) drop(to raft.ServerAddress, client *rpc.Client) {
	c.mu.Lock()
	if c.clients[to] == client {
		delete(c.clients, to)
	}
	c.mu.Unlock()
	client.Close()
}

func (c *rpcClient) close() error {
	c.mu.Lock()
	clients := c.clients
	c.clients = nil
	c.mu.Unlock()
	for _, client := range clients {
		client.Close()
	}
	return nil
}
