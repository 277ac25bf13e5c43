package cluster

import (
	"io"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/testcluster"
)

// fallSilent has a leader send the beginning of a snapshot, and nothing more while the test runs.
func fallSilent(t *testing.T, leader, to *Node) {
	t.Helper()
	s, _ := leader.clusterView.serverOf(to.clusterView.self)
	content, sent := io.Pipe()
	t.Cleanup(func() { _ = sent.Close() })
	request := &raft.InstallSnapshotRequest{
		RPCHeader:       raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(leader.clusterView.self), Addr: []byte(leader.cfg.RaftAdvertise)},
		SnapshotVersion: raft.SnapshotVersionMax, Term: leader.raft.CurrentTerm(), LastLogIndex: 1 << 20, LastLogTerm: 1, Size: 1 << 30,
		Configuration: raft.EncodeConfiguration(leader.raft.GetConfiguration().Configuration()), ConfigurationIndex: 1,
	}
	go func() {
		_ = leader.transport.InstallSnapshot(s.ID, s.Address, request, &raft.InstallSnapshotResponse{}, content)
	}()
	waitFor(t, "the follower to wait for the snapshot", func() bool { return to.transport.Awaits() > 0 })
}

// TestSilentSnapshot: a leader falls silent in the middle of a snapshot, with its connections open. The follower takes part
// again soon, and a leader can be elected that needs its vote.
func TestSilentSnapshot(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	leader, followers := newCluster(t)
	late, other := followers[0], followers[1]
	fallSilent(t, leader, late)
	closeNode(t, other) // from here on nothing is decided without it
	// The leader may step down while the follower is still held up, so the proposal goes to whichever node leads by then.
	waitFor(t, "a commit", func() bool {
		_, _, err := waitForLeader(t, leader, late).Propose(t.Context(), Call{Command: fsm.CreateTenant{PublicID: "ten_1", Slug: "demo"}})
		return err == nil
	})
}

// TestShutdownAmidSnapshot: a node that is being sent a snapshot does not wait for its end before it ends itself.
func TestShutdownAmidSnapshot(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	leader, followers := newCluster(t)
	fallSilent(t, leader, followers[0])
	closeNode(t, followers[0])
}
