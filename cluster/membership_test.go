package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// wantRefused fails unless err is a Refusal for that reason with those words.
func wantRefused(t *testing.T, err error, reason Reason, words ...string) {
	t.Helper()
	var r *Refusal
	if !errors.As(err, &r) || r.Reason != reason {
		t.Fatalf("got %v, want a refusal for %s", err, reason)
	}
	for _, w := range words {
		if !strings.Contains(r.Detail, w) {
			t.Errorf("%q does not say %q", r.Detail, w)
		}
	}
}

func healthy(n *Node) bool {
	s := n.Status()
	return s.Voters == s.HealthyVoters && !slices.ContainsFunc(s.Nodes, func(m NodeStatus) bool { return !m.Healthy })
}

// grown is a cluster of three, and two more hosts that could join it.
func grown(t *testing.T) (leader *Node, followers []*Node, more []*host) {
	t.Helper()
	hosts := newHosts(t, 5, 3)
	for _, h := range hosts[3:] {
		h.cfg.BootstrapExpect = 0
	}
	leader, followers = formed(t, startAll(t, hosts[:3]))
	waitFor(t, "the members to be known", func() bool { return len(leader.Directory().Members()) == 3 })
	return leader, followers, hosts[3:]
}

// TestGrowToFive: nodes join by themselves, get their votes, and the cluster can then lose two.
func TestGrowToFive(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	leader, followers, more := grown(t)
	newTenant(t, leader)
	nodes := append([]*Node{leader}, followers...)
	for _, h := range more {
		nodes = append(nodes, h.start(t))
	}
	waitFor(t, "five healthy voters", func() bool { return len(leader.clusterView.voters()) == 5 && healthy(leader) })
	if got := leader.Status().FailureTolerance; got != 2 {
		t.Errorf("tolerance %d", got)
	}
	for _, n := range nodes {
		waitFor(t, "the node to know the tenant", func() bool { return n.Directory().Tenant(1) != nil })
	}
	closeNode(t, followers[0])
	closeNode(t, followers[1])
	waitFor(t, "the loss to be seen", func() bool { return leader.Status().FailureTolerance == 0 })
	left := slices.DeleteFunc(nodes, func(n *Node) bool { return slices.Contains(followers, n) })
	mustPropose(t, waitForLeader(t, left...), fsm.CreateTenant{PublicID: "ten_2", Slug: "second"})
}

// TestNonVoter: a node that is never to vote joins, follows, and stays without a vote until it is promoted.
func TestNonVoter(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	leader, _, more := grown(t)
	more[0].cfg.NonVoter = true
	n := more[0].start(t)
	status := func() NodeStatus { return leader.memberStatus(n.clusterView.self) }
	waitFor(t, "it to follow", func() bool { return status().Healthy && ready(n) })
	// One that came later and is to vote has its vote by now, so this one was looked at as well.
	later := more[1].start(t)
	waitFor(t, "the later one to vote", func() bool { return leader.memberStatus(later.clusterView.self).Voter })
	if s := status(); s.Voter || !s.NonVoter {
		t.Errorf("%+v", s)
	}
	_, err := leader.TransferLeadership(t.Context(), n.ID())
	wantRefused(t, err, ReasonNoVote, n.ID())
	promoted, err := leader.PromoteNode(t.Context(), n.ID())
	assert.Must(t, err)
	assert.MustEqual(t, "Voter after the promotion", promoted.Voter, true)
	assert.MustEqual(t, "NonVoter after the promotion", promoted.NonVoter, false)
	if to, err := leader.TransferLeadership(t.Context(), n.ID()); err != nil || to != n.ID() {
		t.Fatalf("%q, %v", to, err)
	}
	waitFor(t, "it to lead", n.IsLeader)
}

// TestAddNode: a node that knows nobody is taken in by its address.
func TestAddNode(t *testing.T) {
	t.Parallel()
	leader, followers, more := grown(t)
	more[0].cfg.Join = nil
	n := more[0].start(t)
	waitForReason(t, n, "has not joined a cluster", "syllecta cluster join")
	if _, err := followers[0].AddNode(t.Context(), n.cfg.RaftAddr, false); !errors.Is(err, ErrNotLeader) {
		t.Errorf("a follower: %v", err)
	}
	_, err := leader.AddNode(t.Context(), freeAddr(t), false)
	wantRefused(t, err, ReasonUnreachable)
	added, err := leader.AddNode(t.Context(), n.cfg.RaftAddr, false)
	assert.Must(t, err)
	assert.MustEqual(t, "added node", added.ID, n.ID())
	assert.MustEqual(t, "added node votes", added.Voter, false)
	waitFor(t, "it to vote", func() bool { return ready(n) && leader.memberStatus(n.clusterView.self).Voter })
	if got, err := leader.AddNode(t.Context(), n.cfg.RaftAddr, false); err != nil || !got.Voter {
		t.Errorf("again: %+v, %v", got, err)
	}
	alone := openNode(t, Config{NodeID: "alone", BootstrapExpect: 1})
	waitForLeader(t, alone)
	_, err = leader.AddNode(t.Context(), alone.cfg.RaftAddr, false)
	wantRefused(t, err, ReasonOtherCluster, "alone", alone.Status().ClusterID)
}

// TestRemove removes a follower: it knows, says so, ends, and never comes back, neither with its disk nor without.
func TestRemove(t *testing.T) {
	t.Parallel()
	hosts := newHosts(t, 3, 3)
	leader, followers := formed(t, startAll(t, hosts))
	gone := followers[0]
	at := slices.IndexFunc(hosts, func(h *host) bool { return h.node == gone })
	plan, err := leader.PlanRemoval(gone.ID())
	assert.Must(t, err)
	assert.MustEqual(t, "removal is safe", plan.Safe, true)
	assert.MustEqual(t, "node is a voter", plan.Voter, true)
	assert.MustEqual(t, "remaining voters", plan.Voters, 2)
	assert.MustEqual(t, "quorum", plan.Quorum, 2)
	by := fsm.Actor{Name: "admin", Role: "admin", RequestID: "r", Address: "192.0.2.1"}
	if _, err := leader.RemoveNode(t.Context(), gone.ID(), RemoveOptions{By: by}); err != nil {
		t.Fatal(err)
	}
	// The leader enters the founders in the background, so their entries may follow the removal.
	entries, _ := leader.AuditLog(0, 1000)
	removals := slices.DeleteFunc(slices.Clone(entries), func(e fsm.AuditEntry) bool { return e.Action != "member.remove" })
	if assert.Equal(t, fmt.Sprintf("removals among %+v", entries), len(removals), 1) {
		assert.Equal(t, "audited target", removals[0].Target, gone.ID())
		assert.Equal(t, "audited actor", removals[0].By, by)
	}
	if got := leader.Status(); got.Voters != 2 {
		t.Errorf("%+v", got)
	}
	if err := <-gone.Fatal(); !errors.Is(err, ErrRemoved) {
		t.Errorf("it ended with %v", err)
	}
	if got := why(gone); got != "this node was removed from the cluster" {
		t.Errorf("it says %q", got)
	}
	closeNode(t, gone)
	if _, err := Open(t.Context(), hosts[at].cfg); !errors.Is(err, ErrRemoved) {
		t.Errorf("came back with its disk: %v", err)
	}
	_, err = leader.RemoveNode(t.Context(), gone.ID(), RemoveOptions{})
	wantRefused(t, err, ReasonRemovedNode)
	hosts[at].cfg.DataDir = t.TempDir()
	again := hosts[at].start(t)
	waitForReason(t, again, "was removed from the cluster", "new id")
	noCluster(t, again)
}

// TestRemoveAbsent: a node that was away when it was removed learns it when it comes back.
func TestRemoveAbsent(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	hosts := newHosts(t, 3, 3)
	leader, followers := formed(t, startAll(t, hosts))
	gone := followers[0]
	at := slices.IndexFunc(hosts, func(h *host) bool { return h.node == gone })
	closeNode(t, gone)
	if _, err := leader.RemoveNode(t.Context(), gone.ID(), RemoveOptions{}); err != nil {
		t.Fatal(err)
	}
	term := leader.raft.CurrentTerm()
	back := hosts[at].start(t)
	if err := <-back.Fatal(); !errors.Is(err, ErrRemoved) {
		t.Errorf("it ended with %v", err)
	}
	if !leader.IsLeader() || leader.raft.CurrentTerm() != term {
		t.Error("it disturbed the others")
	}
}

// TestRemoveReplaced: a node that was away when another one took its place learns it, though the leader is one that it has
// never heard of.
func TestRemoveReplaced(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	hosts := newHosts(t, 4, 3)
	leader, followers := formed(t, startAll(t, hosts[:3]))
	waitFor(t, "the members to be known", func() bool { return len(leader.Directory().Members()) == 3 })
	gone := homeOf(hosts, followers[0])
	closeNode(t, gone.node)
	if _, err := leader.RemoveNode(t.Context(), gone.cfg.NodeID, RemoveOptions{}); err != nil {
		t.Fatal(err)
	}
	replacement := hosts[3].start(t)
	waitFor(t, "the new node to lead", func() bool {
		if s, ok := leader.clusterView.serverOf(replacement.clusterView.self); ok && s.Suffrage == raft.Voter && leader.IsLeader() {
			_ = leader.raft.LeadershipTransferToServer(s.ID, s.Address).Error()
		}
		return replacement.IsLeader()
	})
	select {
	case err := <-gone.start(t).Fatal():
		if !errors.Is(err, ErrRemoved) {
			t.Errorf("it ended with %v", err)
		}
	case <-time.After(20 * time.Second):
		t.Errorf("it does not end, and says %+v", gone.node.Readiness())
	}
}

// TestWhoIsBelievedARemoval: a node ends only if the leader of its own configuration says that it was removed, and not while
// a majority there takes it for a member.
func TestWhoIsBelievedARemoval(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	leader, followers := newCluster(t)
	told, other := followers[0], followers[1]
	waitFor(t, "the node to hear from a majority", told.hearsQuorum)
	term := leader.raft.CurrentTerm()
	told.peers.noteRemoval(leader.clusterView.self, term, true)
	if told.clusterView.toldRemoved.Load() {
		t.Fatal("it believes the leader although the others take it for a member")
	}
	closeNode(t, other)
	waitFor(t, "the other follower to be missed", func() bool {
		h, ok := told.peers.get(other.clusterView.self)
		return !ok || time.Since(h.at) > peerFresh
	})
	closeNode(t, leader)
	waitFor(t, "the majority to be missed", func() bool { return !told.hearsQuorum() })
	for name, by := range map[string]struct {
		id      raft.ServerID
		term    uint64
		leading bool
	}{
		"a node that is not in its configuration": {"n9", term, true},
		"a follower":                  {leader.clusterView.self, term, false},
		"the leader of an older term": {leader.clusterView.self, term - 1, true},
	} {
		if told.peers.noteRemoval(by.id, by.term, by.leading); told.clusterView.toldRemoved.Load() {
			t.Fatalf("it believes %s", name)
		}
	}
	told.peers.noteRemoval(leader.clusterView.self, told.raft.CurrentTerm(), true)
	if err := <-told.Fatal(); !errors.Is(err, ErrRemoved) {
		t.Errorf("it ended with %v", err)
	}
}

// TestRemoveGuards: what would cost the quorum is refused, and says what it would do; forced, it is done.
func TestRemoveGuards(t *testing.T) {
	t.Parallel()
	leader, followers := newCluster(t)
	_, err := leader.RemoveNode(t.Context(), "nobody", RemoveOptions{})
	wantRefused(t, err, ReasonUnknownNode, "nobody")
	if _, err := followers[0].RemoveNode(t.Context(), leader.ID(), RemoveOptions{}); !errors.Is(err, ErrNotLeader) {
		t.Errorf("a follower: %v", err)
	}
	dead, alive := followers[0], followers[1]
	closeNode(t, dead)
	waitFor(t, "the loss to be seen", func() bool { return leader.Status().HealthyVoters == 2 })
	_, err = leader.RemoveNode(t.Context(), alive.ID(), RemoveOptions{})
	wantRefused(t, err, ReasonQuorumAtRisk, "2 voters, of which 1 are healthy and 2 are needed")
	plan, err := leader.RemoveNode(t.Context(), dead.ID(), RemoveOptions{})
	assert.Must(t, err)
	assert.MustEqual(t, "remaining voters", plan.Voters, 2)
	assert.MustEqual(t, "healthy voters", plan.Healthy, 2)
	if _, err := leader.RemoveNode(t.Context(), alive.ID(), RemoveOptions{}); err != nil {
		t.Fatal(err)
	}
	_, err = leader.RemoveNode(t.Context(), leader.ID(), RemoveOptions{Force: true})
	wantRefused(t, err, ReasonQuorumAtRisk, "only voter")
	newTenant(t, leader)
}

// TestRemoveLeader: the leader hands over first, and the next one removes it.
func TestRemoveLeader(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	leader, followers := newCluster(t)
	if _, err := leader.RemoveNode(t.Context(), leader.ID(), RemoveOptions{}); !errors.Is(err, ErrNotLeader) {
		t.Fatal(err)
	}
	next := waitForLeader(t, followers...)
	if _, err := next.RemoveNode(t.Context(), leader.ID(), RemoveOptions{}); err != nil {
		t.Fatal(err)
	}
	if err := <-leader.Fatal(); !errors.Is(err, ErrRemoved) {
		t.Errorf("it ended with %v", err)
	}
}

// TestEmptiedDisk: a member that comes back under its id with an empty disk is kept out, and told what to do.
func TestEmptiedDisk(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	hosts := newHosts(t, 3, 3)
	leader, followers := formed(t, startAll(t, hosts))
	waitFor(t, "the disks to be known", func() bool { return len(leader.Directory().Members()) == 3 })
	at := slices.IndexFunc(hosts, func(h *host) bool { return h.node == followers[0] })
	closeNode(t, followers[0])
	hosts[at].cfg.DataDir = t.TempDir()
	back := hosts[at].start(t)
	waitForReason(t, back, "another data directory", "syllecta manual emergencies/cannot-join.md")
	noCluster(t, back)
	if leader.memberStatus(back.clusterView.self).Reachable {
		waitFor(t, "the leader not to take it for the member", func() bool { return !leader.memberStatus(back.clusterView.self).Reachable })
	}
	newTenant(t, leader)
	if back.raft.LastIndex() != 0 {
		t.Error("it took entries")
	}
}

// TestAddressesChange restarts all nodes at other addresses: they find each other, and raft's configuration follows.
func TestAddressesChange(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	hosts := newHosts(t, 3, 3)
	leader, _ := formed(t, startAll(t, hosts))
	newTenant(t, leader)
	clusterID := leader.Status().ClusterID
	for _, h := range hosts {
		closeNode(t, h.node)
	}
	var seeds []string
	for _, h := range hosts {
		h.cfg.RaftAddr, h.cfg.GossipAddr = freeAddr(t), freeAddr(t)
		h.cfg.HTTPURL = "http://" + h.cfg.RaftAddr
		seeds = append(seeds, h.cfg.RaftAddr)
	}
	for _, h := range hosts {
		h.cfg.Join = seeds
	}
	leader, _ = formed(t, startAll(t, hosts))
	assert.Equal(t, "cluster", leader.Status().ClusterID, clusterID)
	assert.NotEqual(t, "tenant 1", leader.Directory().Tenant(1), nil)
	assert.Equal(t, "voters", len(leader.clusterView.voters()), 3)
	waitFor(t, "the configuration to follow", func() bool {
		for _, s := range leader.clusterView.servers() {
			if !slices.Contains(seeds, string(s.Address)) {
				return false
			}
		}
		return true
	})
}

// TestTwoClustersNeverMerge: two clusters of one name, pointed at each other, stay two, and say so.
func TestTwoClustersNeverMerge(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	a := newHosts(t, 2, 2)
	b := newHosts(t, 2, 2)
	logs := newRecorder()
	formed(t, startAll(t, a))
	for i, h := range b {
		h.cfg.NodeID = fmt.Sprintf("m%d", i)
		h.cfg.Logger = slog.New(logs)
	}
	formed(t, startAll(t, b))
	closeNode(t, b[0].node)
	b[0].cfg.Join = append(b[0].cfg.Join, a[0].cfg.RaftAddr)
	n := b[0].start(t)
	waitFor(t, "the node to be back", func() bool { return ready(n) })
	waitFor(t, "it to say so", func() bool {
		return logs.has("WARN", "rejected peer", "peer=n0", "another cluster with the same name")
	})
	assert.NotEqual(t, "cluster of the restarted node", n.Status().ClusterID, a[0].node.Status().ClusterID)
	assert.Equal(t, "voters of its cluster", len(n.clusterView.voters()), 2)
	assert.Equal(t, "voters of the other cluster", len(a[0].node.clusterView.voters()), 2)
}

// TestBindingIsKept: a node that has agreed to bootstrap a cluster is bound to it until its disk is emptied.
func TestBindingIsKept(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	reopen := func() *clusterBinding {
		t.Helper()
		a, err := openClusterBinding(dir, "syllecta")
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
	abc, bcd := []raft.ServerID{"a", "b", "c"}, []raft.ServerID{"b", "c", "d"}
	if err := reopen().bind("syllecta", "c1", abc); err != nil {
		t.Fatal(err)
	}
	a := reopen()
	if err := a.bind("syllecta", "c1", abc); err != nil {
		t.Errorf("the same again: %v", err)
	}
	for _, err := range []error{
		a.bind("syllecta", "c1", bcd), a.bind("syllecta", "c2", abc), a.join("syllecta", "c2"),
	} {
		if err == nil {
			t.Error("it agrees to another cluster")
		}
	}
	if _, err := openClusterBinding(dir, "another"); err == nil || !strings.Contains(err.Error(), `"syllecta"`) {
		t.Errorf("under another cluster's name: %v", err)
	}
	if err := a.join("syllecta", "c1"); err != nil || !reopen().joined() {
		t.Errorf("after the cluster was bootstrapped: %v", err)
	}
	path := filepath.Join(dir, clusterFile)
	raw, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for i := range raw {
		damaged := bytes.Clone(raw)
		damaged[i] ^= 1
		if err := os.WriteFile(path, damaged, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := openClusterBinding(dir, "syllecta"); err == nil {
			t.Fatalf("a flipped bit in byte %d goes unnoticed", i)
		}
	}
}
