package failures

import (
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestBootstrap starts nodes at addresses of their own, as machines have them, and lets them find each other.
func TestBootstrap(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	t.Run("three addresses", testThreeAddresses)
	t.Run("another cluster name", testAnotherName)
	t.Run("another number of nodes", testAnotherNumber)
	t.Run("other settings afterwards", testOtherSettings)
}

// onAddresses plans nodes on 127.0.0.1, .2, .3 and so on, all with the same ports; args are each node's own.
func onAddresses(t *testing.T, args ...[]string) *harness.Cluster {
	t.Helper()
	dir := t.TempDir()
	token := harness.WriteAdminToken(t, dir)
	hosts := []string{"127.0.0.1", "127.0.0.2", "127.0.0.3"}[:len(args)]
	l, err := net.Listen("tcp", hosts[len(hosts)-1]+":0")
	if err != nil {
		testcluster.Missing(t, "loopback has too few addresses: %v", err)
	}
	l.Close()
	base := testcluster.FreeBlock(t)
	http, raft, gossip := strconv.Itoa(base), strconv.Itoa(base+1), strconv.Itoa(base+2)
	c := &harness.Cluster{T: t}
	for i, host := range hosts {
		at := harness.Ports{HTTP: net.JoinHostPort(host, http), Raft: net.JoinHostPort(host, raft), Gossip: net.JoinHostPort(host, gossip)}
		n := harness.NewNode(t, "at-"+host, dir, at, append([]string{"--admin-token-file=" + token}, args[i]...)...)
		c.Nodes = append(c.Nodes, n)
		n.Seeds = []string{c.Nodes[0].Ports.Seed()}
	}
	t.Cleanup(c.CleanUp)
	return c
}

func testThreeAddresses(t *testing.T) {
	three := []string{"--bootstrap-expect=3"}
	c := onAddresses(t, three, three, three)
	// One after the other: two of three must not go ahead.
	for i, n := range c.Nodes {
		n.Start()
		if i < 2 {
			_, gossipPort, _ := net.SplitHostPort(n.Ports.Gossip)
			wantReason(t, n, "of 3 expected nodes; if the others are running, open the gossip port "+gossipPort)
		}
	}
	for _, n := range c.Nodes {
		n.WaitReady()
	}
	key := c.NewTenant("addresses", 0).Key
	for _, n := range c.Nodes {
		granted := harness.NewClient(n.URL(), key).Following().Claim(harness.ClaimRequest{Scope: "form", Key: n.Name})
		if !granted.Locked {
			t.Errorf("claim through %s: %v", n.Name, granted.Answer)
		}
	}
	c.WaitConverged()
}

func testAnotherName(t *testing.T) {
	two := "--bootstrap-expect=2"
	c := onAddresses(t, []string{two, "--cluster-name=blue"}, []string{two, "--cluster-name=green"})
	for _, n := range c.Nodes {
		n.Start()
	}
	for _, n := range c.Nodes {
		wantReason(t, n, "found 1 of 2 expected nodes")
		testcluster.Eventually(t, n.Name+" says in its log whom it refuses", func() bool {
			return strings.Contains(n.LogText(), `belongs to cluster \"`)
		}, c.LogTails)
	}
}

func testAnotherNumber(t *testing.T) {
	c := onAddresses(t, []string{"--bootstrap-expect=2"}, []string{"--bootstrap-expect=3"})
	for _, n := range c.Nodes {
		n.Start()
	}
	for i, n := range c.Nodes {
		reason := []string{"has --bootstrap-expect 3, but this node has 2", "has --bootstrap-expect 2, but this node has 3"}[i]
		wantReason(t, n, reason)
		if !strings.Contains(n.LogText(), reason) {
			t.Errorf("the log of %s does not say: %s", n.Name, reason)
		}
	}
}

// testOtherSettings restarts a node with settings that would have bootstrapped another cluster. The data directory says which
// cluster it belongs to: another number of nodes has no effect, and another name is refused.
func testOtherSettings(t *testing.T) {
	c := harness.NewCluster(t, 1)
	n, before := c.Nodes[0], c.WaitConverged()
	own := n.Args

	n.Terminate()
	n.Args = append(slices.Clone(own), "--bootstrap-expect=3")
	n.Restart()
	wantSameMembers(t, before, c.WaitConverged())

	n.Terminate()
	n.Args = append(slices.Clone(own), "--cluster-name=other")
	n.Start()
	if !n.Process.AwaitExit() {
		t.Fatal("the node runs under the name of another cluster")
	}
	words := `belongs to cluster "syllecta", not "other"`
	if code, tail := n.Process.ExitCode(), n.LogTail(); code != 1 || !strings.Contains(tail, words) {
		t.Errorf("under the name of another cluster: code %d, want 1 and words:\n%s", code, tail)
	}

	n.Args = own
	n.Restart()
	wantSameMembers(t, before, c.WaitConverged())
}

// wantReason waits until a node says why it is not ready.
func wantReason(t *testing.T, n *harness.Node, reason string) {
	t.Helper()
	report := ""
	testcluster.Eventually(t, n.Name+" says: "+reason, func() bool {
		status, text, err := n.Readyz()
		report = text
		return err == nil && status == http.StatusServiceUnavailable && strings.Contains(text, reason)
	}, func() string { return report })
}
