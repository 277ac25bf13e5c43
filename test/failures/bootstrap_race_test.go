package failures

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/test/internal/faults"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestBootstrapRaces bootstraps clusters in the ways that go wrong elsewhere. There is never more than one cluster, and a node
// outside of it says why.
func TestBootstrapRaces(t *testing.T) {
	testcluster.Long(t)
	testcluster.Faults(t)
	t.Parallel()
	t.Run("more nodes than expected", testMoreThanExpected)
	t.Run("overlapping views", testOverlappingViews)
	t.Run("initial voters die", testInitialVotersDie)
	t.Run("two clusters of one name", testTwoClusters)
}

// planBootstrap plans nodes without a cluster that expect to bootstrap one of so many nodes.
func planBootstrap(t *testing.T, count, expect int, args ...string) *harness.Cluster {
	t.Helper()
	// The last one counts for the flag that harness.PlanCluster sets itself.
	return harness.PlanCluster(t, count, append(args, fmt.Sprintf("--bootstrap-expect=%d", expect), "--promote-after=1s")...)
}

// clusterIDs are the clusters that the nodes belong to by their own word, each once.
func clusterIDs(c *harness.Cluster) []string {
	var ids []string
	for _, n := range c.Nodes {
		if !n.Running() {
			continue
		}
		if s, err := n.Status(); err == nil && s.ClusterID != "" && !slices.Contains(ids, s.ClusterID) {
			ids = append(ids, s.ClusterID)
		}
	}
	return ids
}

// wantOneCluster waits until all nodes are ready and members, and wants them to be so of one cluster.
func wantOneCluster(c *harness.Cluster, t *testing.T) {
	t.Helper()
	testcluster.Eventually(t, "all nodes are members", func() bool {
		if ids := clusterIDs(c); len(ids) > 1 {
			t.Fatalf("there are %d clusters: %v\n%s", len(ids), ids, c.LogTails())
		}
		for _, n := range c.Nodes {
			if code, _, err := n.Readyz(); err != nil || code != http.StatusOK {
				return false
			}
			if s, err := n.Status(); err != nil || len(s.Nodes) != len(c.Nodes) {
				return false
			}
		}
		return true
	}, c.LogTails)
	if agreed := c.WaitConverged(); agreed.ClusterID == "" {
		t.Error("the cluster has no identity")
	}
}

// crowdWatch is how long nodes that are more than expected are watched.
const crowdWatch = 1500 * time.Millisecond

// bootstrapFromCrowd starts more nodes than are expected and watches them. Either some of them bootstrap a cluster, or all say
// that there are too many, and some do as soon as the surplus is gone. Then the surplus joins.
func bootstrapFromCrowd(c *harness.Cluster, t *testing.T, surplus []*harness.Node, end func()) {
	t.Helper()
	for _, n := range c.Nodes {
		n.Start()
	}
	testcluster.Eventually(t, "the nodes answer", func() bool {
		return !slices.ContainsFunc(c.Nodes, func(n *harness.Node) bool {
			_, _, err := n.Readyz()
			return err != nil
		})
	}, c.LogTails)
	for until := time.Now().Add(crowdWatch); time.Now().Before(until); time.Sleep(testcluster.PollInterval) {
		if ids := clusterIDs(c); len(ids) > 1 {
			t.Fatalf("there are %d clusters: %v\n%s", len(ids), ids, c.LogTails())
		}
	}
	end()
	// A node that starts slowly is not counted yet, so the others may still bootstrap a cluster.
	var bootstrapped bool
	testcluster.Eventually(t, "there is a cluster, or all nodes say that they are too many", func() bool {
		bootstrapped = len(clusterIDs(c)) > 0
		return bootstrapped || !slices.ContainsFunc(c.Nodes, func(n *harness.Node) bool {
			_, report, err := n.Readyz()
			return err != nil || !strings.Contains(report, " expected nodes: start only the expected number")
		})
	}, c.LogTails)
	if !bootstrapped {
		t.Log("no node bootstraps a cluster while there are too many")
		for _, n := range surplus {
			n.Terminate()
		}
		bootstrapAsTold(c)
		for _, n := range c.Nodes {
			if !n.Running() {
				n.Start()
			}
		}
	}
	wantOneCluster(c, t)
}

// agreedWords name the initial voters on which a node has agreed, if others than those run now.
var agreedWords = regexp.MustCompile(`it has already agreed to bootstrap with \[([^]]*)\]; run only these`)

// bootstrapAsTold waits until the running nodes have bootstrapped a cluster. If a node has agreed on its initial voters before
// others were stopped, it names them, and only these are run.
func bootstrapAsTold(c *harness.Cluster) {
	c.T.Helper()
	testcluster.Eventually(c.T, "the nodes that run are ready", func() bool {
		ready := true
		for _, n := range c.Nodes {
			if !n.Running() {
				continue
			}
			code, report, err := n.Readyz()
			if agreed := agreedWords.FindStringSubmatch(report); err == nil && agreed != nil {
				runJust(c, strings.Fields(agreed[1]))
				return false
			}
			ready = ready && err == nil && code == http.StatusOK
		}
		return ready
	}, c.LogTails)
}

// runJust stops all nodes but those of these names, and starts those.
func runJust(c *harness.Cluster, names []string) {
	for _, n := range c.Nodes {
		if n.Running() && !slices.Contains(names, n.Name) {
			n.Terminate()
		}
	}
	for _, n := range c.Nodes {
		if !n.Running() && slices.Contains(names, n.Name) {
			n.Start()
		}
	}
}

// testMoreThanExpected starts five nodes at once that expect three.
func testMoreThanExpected(t *testing.T) {
	t.Parallel()
	c := planBootstrap(t, 5, 3)
	bootstrapFromCrowd(c, t, c.Nodes[3:], func() {})
}

// testOverlappingViews has two nodes see the same third one, and not each other: it can bootstrap a cluster with one of them.
func testOverlappingViews(t *testing.T) {
	t.Parallel()
	w := faults.NewNetwork(t)
	c := harness.PlanOn(t, w, 3, "--allow-public-plaintext", "--bootstrap-expect=2", "--promote-after=1s")
	w.Cut(t, w.Hosts[0], w.Hosts[2])
	bootstrapFromCrowd(c, t, c.Nodes[2:], func() { w.Heal(t) })
}

// testInitialVotersDie kills any of the initial voters, at any instant of the bootstrap.
func testInitialVotersDie(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	for i := range *harness.KillsFlag {
		c := harness.PlanCluster(t, 3)
		for _, n := range c.Nodes {
			n.Start()
		}
		for range 3 {
			time.Sleep(time.Duration(rand.IntN(250)) * time.Millisecond) // the instant is what is tried
			victim := c.Nodes[rand.IntN(len(c.Nodes))]
			victim.Kill()
			victim.Start()
		}
		wantOneCluster(c, t)
		t.Logf("try %d: one cluster", i+1)
		c.KillAll()
	}
}

// testTwoClusters points a node of one cluster at another one of the same name, and has a node of that one turn up
// where the first cluster looks for its own.
func testTwoClusters(t *testing.T) {
	t.Parallel()
	ours, theirs := harness.NewCluster(t, 3), harness.NewCluster(t, 3)
	before, other := ours.WaitConverged(), theirs.WaitConverged()
	if before.ClusterID == other.ClusterID {
		t.Fatalf("both are cluster %s", before.ClusterID)
	}
	lost := ours.Followers()[0]
	lost.Terminate()
	lost.Seeds = []string{theirs.Nodes[0].Ports.Seed(), theirs.Nodes[1].Ports.Seed()}
	// The machine of one of their nodes gets the addresses of the lost one, and that one others.
	moved := theirs.Followers()[0]
	moved.Terminate()
	moved.Ports, lost.Ports = lost.Ports, harness.FreePorts(t)
	moved.Restart()
	lost.Restart()
	testcluster.Eventually(t, "the node logs which peer it rejected", func() bool {
		return strings.Contains(lost.LogText(), "belongs to another cluster with the same name, "+other.ClusterID)
	}, ours.LogTails)
	for _, c := range []struct {
		*harness.Cluster
		was harness.Status
	}{{ours, before}, {theirs, other}} {
		key := c.NewTenant("still-here", 0).Key
		for _, n := range c.Nodes {
			var v harness.Claimed
			testcluster.Eventually(t, "a claim through "+n.Name+" is granted", func() bool { // the leader may be changing
				v = harness.NewClient(n.URL(), key).Following().Claim(harness.ClaimRequest{Scope: "s", Key: n.Name, Owner: n.Name})
				return v.Locked
			}, func() string { return v.Answer.String() })
		}
		wantSameMembers(t, c.was, c.WaitConverged())
	}
}
