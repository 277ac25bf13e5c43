package cluster

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// votersByHand is a transport whose peers n1 and n2 do what a test says: they agree to every election, but their votes
// are on their way until the test lets them arrive.
type votersByHand struct {
	*simEnd
	asked  chan uint64 // the term of each request for a vote
	arrive chan struct{}
}

// RequestPreVote implements raft.WithPreVote.
func (v *votersByHand) RequestPreVote(_ raft.ServerID, _ raft.ServerAddress,
	request *raft.RequestPreVoteRequest, reply *raft.RequestPreVoteResponse) error {
	*reply = raft.RequestPreVoteResponse{RPCHeader: request.RPCHeader, Term: request.Term, Granted: true}
	return nil
}

// RequestVote implements raft.Transport.
func (v *votersByHand) RequestVote(_ raft.ServerID, _ raft.ServerAddress,
	request *raft.RequestVoteRequest, reply *raft.RequestVoteResponse) error {
	v.asked <- request.Term
	<-v.arrive
	*reply = raft.RequestVoteResponse{RPCHeader: request.RPCHeader, Term: request.Term, Granted: true}
	return nil
}

// TestLateVoteAfterHeartbeat has a candidate of one term hear from the leader of the next, and only then get the votes
// that it asked for: it must not count them for the new term, which has its leader. With the path that raft 1.8.0 has for
// heartbeats beside its main goroutine, it does. Once it does no longer, watchedTransport need not keep raft from it.
func TestLateVoteAfterHeartbeat(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		transport func(*watchedTransport) raft.Transport
		want      raft.RaftState
	}{
		"as nodes do it":      {func(t *watchedTransport) raft.Transport { return t }, raft.Follower},
		"by raft's own means": {func(t *watchedTransport) raft.Transport { return t.closableTransport }, raft.Leader},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				end := newSimEnd(newSimNet(1), "n0", nil)
				voters := &votersByHand{end, make(chan uint64, 2), make(chan struct{})}
				watched := watchTransport(voters, &overlappedLog{})
				node := startCandidate(t, c.transport(watched), watched)
				term := <-voters.asked
				synctest.Wait()
				heartbeat := &raft.AppendEntriesRequest{
					RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("n1"), Addr: []byte("n1")},
					Term:      term + 1,
				}
				if _, err := end.take(heartbeat, nil); err != nil {
					t.Fatal(err)
				}
				close(voters.arrive)
				synctest.Wait()
				if got := node.State(); got != c.want || node.CurrentTerm() != term+1 {
					t.Errorf("after a heartbeat of n1, which leads term %d, and votes of term %d: %s of term %d, want %s",
						term+1, term, got, node.CurrentTerm(), c.want)
				}
			})
		})
	}
}

// startCandidate starts a raft that is about to stand for election among n0, n1 and n2.
func startCandidate(t *testing.T, transport raft.Transport, watched *watchedTransport) *raft.Raft {
	t.Helper()
	node := startPlainRaft(t, transport, raft.Server{ID: "n0", Address: "n0"}, raft.Server{ID: "n1", Address: "n1"},
		raft.Server{ID: "n2", Address: "n2"})
	watched.raft.Store(node)
	ctx, stop := context.WithCancel(context.Background())
	var loops tasks
	loops.start(func() { watched.run(ctx, func(*raft.RPC) error { return nil }) })
	t.Cleanup(func() {
		stop()
		loops.close()
	})
	return node
}

// startPlainRaft starts the raft of the first server, configured as a node's and with nothing around it.
func startPlainRaft(t *testing.T, transport raft.Transport, servers ...raft.Server) *raft.Raft {
	t.Helper()
	store, snapshots, defaults := raft.NewInmemStore(), &simSnapshots{}, Config{}.withDefaults()
	cfg := raftConfig(defaults, servers[0].ID, raftLogger(defaults.Logger))
	if err := raft.BootstrapCluster(cfg, store, store, snapshots, transport, raft.Configuration{Servers: servers}); err != nil {
		t.Fatal(err)
	}
	node, err := raft.NewRaft(cfg, ignoringFSM{}, store, store, snapshots, transport)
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

// ignoringFSM is a state machine without a state.
type ignoringFSM struct{}

func (ignoringFSM) Apply(*raft.Log) any                 { return nil }
func (ignoringFSM) Snapshot() (raft.FSMSnapshot, error) { return nil, raft.ErrNothingNewToSnapshot }
func (ignoringFSM) Restore(r io.ReadCloser) error       { return r.Close() }

// acceptingPeers is a transport whose peers accept all entries.
type acceptingPeers struct{ *simEnd }

// AppendEntries implements raft.Transport.
func (acceptingPeers) AppendEntries(_ raft.ServerID, _ raft.ServerAddress, _ *raft.AppendEntriesRequest,
	reply *raft.AppendEntriesResponse) error {
	reply.Success = true
	return nil
}

func TestNoEntriesAreSentForAnEndedTerm(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		watched := watchTransport(acceptingPeers{newSimEnd(newSimNet(1), "n0", nil)}, &overlappedLog{})
		node := startPlainRaft(t, watched, raft.Server{ID: "n0", Address: "n0"})
		watched.raft.Store(node)
		<-node.LeaderCh()
		for term, want := range map[uint64]bool{node.CurrentTerm(): true, node.CurrentTerm() - 1: false} {
			var reply raft.AppendEntriesResponse
			err := watched.AppendEntries("n1", "n1", &raft.AppendEntriesRequest{Term: term, Entries: []*raft.Log{{Index: 1}}}, &reply)
			if reply.Success != want || (err == nil) != want {
				t.Errorf("a request of term %d in term %d: sent %t, %v", term, node.CurrentTerm(), reply.Success, err)
			}
		}
	})
}
