package cluster

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestWhoSupersedes(t *testing.T) {
	t.Parallel()
	w := &recoveryWatch{predecessor: "a.1"}
	for name, c := range map[string]struct {
		own  string
		who  hello
		want bool
	}{
		"the recovered member":                {"a", hello{NodeID: "n1", ClusterID: "a.2", HasState: true}, true},
		"a new node of the recovered cluster": {"a", hello{NodeID: "n1b", ClusterID: "a.2", HasState: true}, true},
		"a member that was recovered again":   {"a.2", hello{NodeID: "n1", ClusterID: "a.3", HasState: true}, true},
		"the member itself":                   {"a", hello{NodeID: "n1", ClusterID: "a", HasState: true}, false},
		"an unrelated cluster":                {"a", hello{NodeID: "n1", ClusterID: "b.2", HasState: true}, false},
		"a node without data":                 {"a", hello{NodeID: "n1", ClusterID: "a.2"}, false},
		"the first cluster":                   {"a.2", hello{NodeID: "n1", ClusterID: "a", HasState: true}, false},
		"a peer that is not recovered yet":    {"a.2", hello{NodeID: "n1", ClusterID: "a.1", HasState: true}, false},
		"an old disk in the member's machine": {"a.2", hello{NodeID: "n0", ClusterID: "a.0", HasState: true}, false},
	} {
		if got := w.supersedes(c.who, "n1", c.own); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

// TestSupersededNodeDoesNotVote starts the second old node only when the recovered one has gone, so that only the first knows.
func TestSupersededNodeDoesNotVote(t *testing.T) {
	t.Parallel()
	hosts := securedHosts(t, 3)
	nodes := startAll(t, hosts)
	formed(t, nodes)
	for _, n := range nodes {
		closeNode(t, n)
	}
	prepare(t, hosts[0].cfg.DataDir)
	recovered, knowing := hosts[0].start(t), hosts[1].start(t)
	mark := filepath.Join(hosts[1].cfg.DataDir, supersededFile)
	waitFor(t, "the mark", func() bool { return os.Remove(mark) == nil })
	waitFor(t, "the mark to come back", func() bool { _, err := os.Stat(mark); return err == nil })
	closeNode(t, recovered)
	closeNode(t, knowing)
	// With these timeouts, the unaware node is the candidate.
	hosts[1].cfg.RaftMultiplier = MaxRaftMultiplier
	knowing, unaware := hosts[1].start(t), hosts[2].start(t)
	time.Sleep(2 * time.Second) // several elections
	if knowing.IsLeader() || unaware.IsLeader() {
		t.Fatal("the old cluster serves")
	}

	closeNode(t, knowing)
	closeNode(t, unaware)
	hosts[1].cfg.RaftMultiplier = 1
	prepare(t, hosts[1].cfg.DataDir) // its own recovery is a decision, too
	waitForLeader(t, hosts[1].start(t))
}

// move gives hosts new Raft addresses, to which only their setting join leads.
func move(t *testing.T, hosts []*host) {
	t.Helper()
	var addresses []string
	for _, h := range hosts {
		h.cfg.RaftAddr = freeAddr(t)
		h.cfg.GossipAddr = freeAddr(t)
		addresses = append(addresses, h.cfg.RaftAddr)
	}
	for _, h := range hosts {
		h.cfg.Join = addresses
	}
}

func TestRecoveryAfterAllNodesHaveMoved(t *testing.T) {
	t.Parallel()
	hosts := securedHosts(t, 3)
	nodes := startAll(t, hosts)
	formed(t, nodes)
	for _, n := range nodes {
		closeNode(t, n)
	}
	move(t, hosts)

	living := hosts[1].start(t)
	_, _, err := PrepareRecovery(t.Context(), hosts[0].cfg, RecoveryOptions{At: time.Now()})
	wantRefused(t, err, ReasonLivingMembers, "n1 at "+hosts[1].cfg.RaftAddr+" responds")
	closeNode(t, living)

	prepare(t, hosts[0].cfg.DataDir)
	waitForLeader(t, hosts[0].start(t))
	hosts[1].start(t)
	waitFor(t, "the node that was left out to be superseded", func() bool {
		_, err := os.Stat(filepath.Join(hosts[1].cfg.DataDir, supersededFile))
		return err == nil
	})
}
