package raftwrap

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// votersByHand is a transport whose peers do what a test says: they accept all entries and agree to every election, but
// their votes are on their way until the test lets them arrive.
type votersByHand struct {
	*raft.InmemTransport
	heartbeat func(raft.RPC)
	asked     chan uint64 // the term of each request for a vote
	arrive    chan struct{}
}

func newVoters() (*votersByHand, *Transport) {
	_, inmem := raft.NewInmemTransport("n0")
	v := &votersByHand{InmemTransport: inmem, asked: make(chan uint64, 2), arrive: make(chan struct{})}
	removals := NewRemovals(nil, raft.Configuration{}, func() *raft.Raft { return nil })
	return v, NewTransport(v, &Log{}, removals, func() time.Duration { return 0 }, time.Second)
}

// SetHeartbeatHandler implements raft.Transport.
func (v *votersByHand) SetHeartbeatHandler(handler func(raft.RPC)) { v.heartbeat = handler }

// AppendEntries implements raft.Transport.
func (v *votersByHand) AppendEntries(_ raft.ServerID, _ raft.ServerAddress, _ *raft.AppendEntriesRequest,
	reply *raft.AppendEntriesResponse) error {
	reply.Success = true
	return nil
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
// heartbeats concurrently with its main goroutine, it does. Once it no longer does, Transport need not prevent that.
func TestLateVoteAfterHeartbeat(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		transport func(*Transport) raft.Transport
		want      raft.RaftState
	}{
		"as nodes do it":      {func(t *Transport) raft.Transport { return t }, raft.Follower},
		"by raft's own means": {func(t *Transport) raft.Transport { return t.closableTransport }, raft.Leader},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				voters, watched := newVoters()
				node := startRaft(t, c.transport(watched), "n0", "n1", "n2")
				watched.Attach(node)
				go watched.Run(t.Context(), func(*raft.RPC) error { return nil }, func(*raft.RPC) bool { return false })
				term := <-voters.asked
				synctest.Wait()
				heartbeat := &raft.AppendEntriesRequest{
					RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("n1"), Addr: []byte("n1")},
					Term:      term + 1,
				}
				answers := make(chan raft.RPCResponse, 1)
				voters.heartbeat(raft.RPC{Command: heartbeat, RespChan: answers})
				if err := (<-answers).Error; err != nil {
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

// startRaft starts the raft of the first voter.
func startRaft(t *testing.T, transport raft.Transport, voters ...raft.ServerID) *raft.Raft {
	t.Helper()
	store, cfg := raft.NewInmemStore(), raft.DefaultConfig()
	cfg.LocalID, cfg.LogOutput = voters[0], io.Discard
	var members raft.Configuration
	for _, id := range voters {
		members.Servers = append(members.Servers, raft.Server{ID: id, Address: raft.ServerAddress(id)})
	}
	node, err := raft.NewRaft(cfg, &raft.MockFSM{}, store, store, raft.NewInmemSnapshotStore(), transport)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Shutdown() }) // synctest fails if a goroutine stays
	if err := node.BootstrapCluster(members).Error(); err != nil {
		t.Fatal(err)
	}
	return node
}

func TestNoEntriesAreSentForAnEndedTerm(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, watched := newVoters()
		node := startRaft(t, watched, "n0")
		watched.Attach(node)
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
