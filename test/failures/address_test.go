package failures

import (
	"slices"
	"testing"
	"time"

	"github.com/syllecta/syllecta/test/internal/faults"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestAddressChange gives nodes other addresses, as a cloud or a cluster manager does when it starts machines again.
// Ids are who they are, so nobody has to tell the cluster anything but where to look.
func TestAddressChange(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	t.Run("ports", func(t *testing.T) {
		t.Parallel()
		testAddressChange(t, harness.NewCluster(t, 3), func(n *harness.Node) { n.Ports = harness.FreePorts(t) })
	})
	t.Run("IP addresses", func(t *testing.T) {
		t.Parallel()
		testAddressChange(t, harness.NewClusterOn(t, faults.NewNetwork(t), 3), func(n *harness.Node) {
			n.Host.Move(t)
			n.Ports = harness.PortsOn(n.Host)
		})
	})
}

// testAddressChange moves nodes, which must be gone then, in all the ways that a restart of machines may. Only nodes
// that are started are told where the others are.
func testAddressChange(t *testing.T, c *harness.Cluster, move func(*harness.Node)) {
	b := &book{c: c, key: c.NewTenant("address", 0).Key}
	b.write(t, 5)
	before := b.check(t)
	for _, step := range []struct {
		what  string
		leave func(*harness.Node)
		nodes func() []*harness.Node
	}{
		{"a follower", (*harness.Node).Terminate, func() []*harness.Node { return c.Followers()[:1] }},
		{"the leader", (*harness.Node).Kill, func() []*harness.Node { return []*harness.Node{c.Leader()} }},
		{"both followers", (*harness.Node).Kill, c.Followers},
		{"all nodes", (*harness.Node).Terminate, func() []*harness.Node { return c.Nodes }},
	} {
		moving := step.nodes()
		for _, n := range moving {
			step.leave(n)
			move(n)
		}
		c.Seed()
		if len(moving) == 1 {
			b.write(t, 1) // the others go on
		}
		began := time.Now()
		c.RestartAll()
		ready := time.Now()
		after := b.check(t)
		b.write(t, 1)
		t.Logf("%s moved: ready after %s, all nodes alike after another %s", step.what,
			ready.Sub(began).Round(time.Millisecond), time.Since(ready).Round(time.Millisecond))
		wantSameMembers(t, before, after)
	}
	b.check(t)
}

// wantSameMembers wants the same nodes, in the same cluster, to have a say.
func wantSameMembers(t *testing.T, before, after harness.Status) {
	t.Helper()
	if before.ClusterID == "" || after.ClusterID != before.ClusterID {
		t.Errorf("the cluster was %q and is %q", before.ClusterID, after.ClusterID)
	}
	if was, is := before.MemberIDs(), after.MemberIDs(); !slices.Equal(was, is) || len(is) == 0 {
		t.Errorf("the members were %v and are %v", was, is)
	}
}
