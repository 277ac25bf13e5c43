package cluster

import (
	"testing"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/raft"
)

// TestNoBindingWithoutAgreement: while one voter disagrees, no other one is bound.
func TestNoBindingWithoutAgreement(t *testing.T) {
	t.Parallel()
	hosts := newHosts(t, 3, 4) // a fourth never comes, so they bootstrap nothing by themselves
	nodes := startAll(t, hosts)
	seeEachOther(t, nodes...)
	a := nodes[2].handshake.binding
	if err := a.bind("syllecta", "c1", []raft.ServerID{"n2", "n7", "n8"}); err != nil {
		t.Fatal(err)
	}
	var voters []raft.Server
	for _, n := range nodes {
		n.gossip.view.Load().NotifyJoin(ghostOf("n9"))
		voters = append(voters, raft.Server{ID: n.clusterView.self, Address: raft.ServerAddress(n.cfg.RaftAddr)})
	}
	voters = append(voters, raft.Server{ID: "n9", Address: "127.0.0.1:1"})
	if reason := nodes[0].agree(t.Context(), voters); reason == "" {
		t.Fatal("all agree")
	}
	for _, n := range nodes[:2] {
		if id, bound := n.handshake.binding.initialVoters(); bound != nil {
			t.Errorf("%s is bound to %v as cluster %s", n.ID(), bound, id)
		}
	}
}

func ghostOf(name string) *memberlist.Node {
	return &memberlist.Node{Name: name, Meta: []byte(`{"r":"127.0.0.1:1","d":"0","e":4}`)}
}
