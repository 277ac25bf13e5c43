package backoffice

import (
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/types"
)

func TestWordsAboutTheCluster(t *testing.T) {
	t.Parallel()
	of := func(voters, healthy int, leader string) *types.Cluster {
		c := &types.Cluster{Voters: voters, HealthyVoters: healthy, LeaderID: leader, FailureTolerance: healthy - (voters/2 + 1)}
		for i := range voters {
			c.Nodes = append(c.Nodes, types.Node{Voter: true, Reachable: i < healthy})
		}
		return c
	}
	for _, c := range [][2]string{
		{sayCluster(of(0, 0, "")), "This node is not part of a cluster."},
		{sayCluster(of(1, 1, "n1")), "Healthy, with a single node."},
		{sayCluster(of(2, 2, "n1")), "Healthy. Cannot tolerate a node failure."},
		{sayCluster(of(3, 3, "n1")), "Healthy. Can tolerate 1 node failure."},
		{sayCluster(of(3, 2, "n1")), "Degraded. Cannot tolerate another node failure."},
		{sayCluster(of(3, 1, "n1")), "Unavailable: 1 of 3 nodes is healthy."},
		{sayCluster(of(3, 1, "")), "Unavailable: 2 of 3 nodes are unreachable."},
		{sayCluster(of(3, 2, "")), "Electing a leader."},
		{sayCluster(of(5, 5, "n1")), "Healthy. Can tolerate 2 node failures."},
		{sayCluster(of(5, 4, "n1")), "Degraded. Can tolerate 1 node failure."},
		{sayRemoval(&types.RemovedNode{}), "This node is a non-voter, so the other nodes are not affected."},
		{sayRemoval(&types.RemovedNode{Voter: true, Voters: 1, Quorum: 1}),
			"This would leave 1 node, of which 0 would be healthy. 1 is needed, so writes would stop. Start the others first."},
		{sayRemoval(&types.RemovedNode{Voter: true}), "This node is the only voter. The cluster cannot run without it."},
		{sayRemoval(&types.RemovedNode{Voter: true, Voters: 3, HealthyVoters: 3, Quorum: 2, Safe: true}), "The cluster continues with 3 nodes, and can tolerate 1 node failure."},
		{ago(59 * time.Second), "59 s ago"},
		{ago(4 * time.Minute), "4 min ago"},
		{ago(47 * time.Hour), "47 h ago"},
		{ago(48 * time.Hour), "2 days ago"},
		{signed(-1200), "−1,200"},
		{newNodeID([]types.Node{{ID: "eu-9"}, {ID: "eu-10"}}), "eu-11"},
		{newNodeID([]types.Node{{ID: "alpha"}}), "node2"},
	} {
		if c[0] != c[1] {
			t.Errorf("got %q, want %q", c[0], c[1])
		}
	}
}
