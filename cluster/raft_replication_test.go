package cluster

import (
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/internal/raftwrap"
)

// tcpStream is a wire without the hello.
type tcpStream struct{ net.Listener }

// Dial implements raft.StreamLayer.
func (tcpStream) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	return net.DialTimeout("tcp", string(to), timeout)
}

func newTCPTransport(t *testing.T) *raft.NetworkTransport {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	transport := newRaftTransport(tcpStream{l}, nil, Config{}.withDefaults().Logger)
	t.Cleanup(func() {
		transport.Close()
		transport.CloseStreams()
	})
	return transport
}

// refusingFollower takes the entries that a leader sends, but for one now and then, like a node whose state was replaced.
type refusingFollower struct {
	last, refused atomic.Uint64 // the last entry, and how often one was refused
}

const (
	refuseEvery = 10 // entries
	refusals    = 30
	// refusalTakes is long enough for the leader to have more to send.
	refusalTakes = 5 * time.Millisecond
)

func (f *refusingFollower) run(requests <-chan raft.RPC, done chan struct{}) {
	next := uint64(refuseEvery)
	for {
		select {
		case <-done:
			return
		case rpc := <-requests:
			request := rpc.Command.(*raft.AppendEntriesRequest)
			answer := &raft.AppendEntriesResponse{Term: request.Term, Success: true, LastLog: f.last.Load()}
			if n := len(request.Entries); n > 0 {
				if at := request.Entries[n-1].Index; at >= next && f.refused.Load() < refusals {
					next = at + refuseEvery
					f.refused.Add(1)
					time.Sleep(refusalTakes)
					answer.Success, answer.NoRetryBackoff = false, true
				} else {
					f.last.Store(at)
				}
			}
			rpc.Respond(answer, nil)
		}
	}
}

// TestReplicationAfterRefusals: after a refused entry a leader goes on with older ones. Where raft 1.8.0 sends an entry
// before it has the answer to the one before, it may stop for good (hashicorp/raft #612).
func TestReplicationAfterRefusals(t *testing.T) {
	t.Parallel()
	transport, leader := newTCPTransport(t), newTCPTransport(t)
	follower, done := &refusingFollower{}, make(chan struct{})
	t.Cleanup(func() { close(done) })
	go follower.run(transport.Consumer(), done)
	node := startPlainRaft(t, leader, raft.Server{ID: "n0", Address: leader.LocalAddr()},
		raft.Server{ID: "n1", Address: transport.LocalAddr(), Suffrage: raft.Nonvoter})
	<-node.LeaderCh()
	last, at := uint64(0), time.Now()
	for follower.refused.Load() < refusals {
		if err := node.Apply(nil, 0).Error(); err != nil {
			t.Fatal(err)
		}
		if now := follower.last.Load(); now != last {
			last, at = now, time.Now()
		}
		if time.Since(at) > 5*time.Second {
			t.Fatalf("after %d refusals the follower gets no more entries: it has %d of %d",
				follower.refused.Load(), last, node.LastIndex())
		}
		time.Sleep(refusalTakes / 10)
	}
}

// startPlainRaft starts the raft of the first server, configured as a node's and with nothing around it.
func startPlainRaft(t *testing.T, transport raft.Transport, servers ...raft.Server) *raft.Raft {
	t.Helper()
	store, snapshots, defaults := raft.NewInmemStore(), &simSnapshots{}, Config{}.withDefaults()
	cfg := raftConfig(defaults, servers[0].ID, raftLogger(defaults.Logger))
	if err := raft.BootstrapCluster(cfg, store, store, snapshots, transport, raft.Configuration{Servers: servers}); err != nil {
		t.Fatal(err)
	}
	node, err := raft.NewRaft(cfg, &raft.MockFSM{}, store, store, snapshots, transport)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ended := make(chan error, 1)
		go func() { ended <- node.Shutdown().Error() }()
		select {
		case err := <-ended:
			if err != nil {
				t.Error(err)
			}
		case <-time.After(10 * time.Second):
			t.Error("raft does not shut down")
		}
	})
	return node
}

// TestElectionsGetPastStaleConnections sends each request of an election over a connection that the peer has closed since the
// last request, as a restart does.
func TestElectionsGetPastStaleConnections(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	accepted := make(chan net.Conn, 8)
	peer := newRaftTransport(tcpStream{tappedListener{listener, accepted}}, nil, Config{}.withDefaults().Logger)
	t.Cleanup(func() { peer.Close() })
	go func() {
		for {
			select {
			case rpc := <-peer.Consumer():
				rpc.Respond(&raft.RPCHeader{}, nil)
			case <-t.Context().Done():
				return
			}
		}
	}()

	removals := raftwrap.NewRemovals(nil, raft.Configuration{}, func() *raft.Raft { return nil })
	own := raftwrap.NewTransport(newTCPTransport(t), nil, removals, nil, time.Hour)
	at := peer.LocalAddr()
	preVote := func() error {
		return own.RequestPreVote("n1", at, &raft.RequestPreVoteRequest{}, &raft.RequestPreVoteResponse{})
	}
	vote := func() error {
		return own.RequestVote("n1", at, &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{})
	}
	timeout := func() error { return own.TimeoutNow("n1", at, &raft.TimeoutNowRequest{}, &raft.TimeoutNowResponse{}) }
	for i, send := range []func() error{vote, preVote, vote, timeout} {
		if err := send(); err != nil {
			t.Fatalf("request %d: %v", i, err)
		}
		(<-accepted).Close()
	}
}

// tappedListener shows each connection that it accepts.
type tappedListener struct {
	net.Listener
	accepted chan<- net.Conn
}

// Accept implements net.Listener.
func (l tappedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil {
		l.accepted <- conn
	}
	return conn, err
}
