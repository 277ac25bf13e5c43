package failures

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// awaitRivals waits until the metric and doctor agree on each node whether a second cluster runs.
func awaitRivals(t *testing.T, want bool, nodes ...*harness.Node) {
	t.Helper()
	for _, n := range nodes {
		awaitDoctor(t, n, "Two clusters are running", want)
		testcluster.Eventually(t, "the metric of "+n.Name+" agrees", func() bool { return n.Metric("syllecta_rival_nodes") > 0 == want })
	}
}

// wantNoGrant claims over HTTP and through the lock listener. Both wait for longer than an election takes.
func wantNoGrant(t *testing.T, n *harness.Node, key string) {
	t.Helper()
	testcluster.Eventually(t, n.Name+" is open", func() bool { _, err := n.Status(); return err == nil })
	conn, err := net.Dial("tcp", n.Ports.Redis)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprintf(conn, "*2\r\n$4\r\nAUTH\r\n$%d\r\n%s\r\n*6\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n$2\r\nNX\r\n$2\r\nEX\r\n$1\r\n9\r\n", len(key), key)
	for began := time.Now(); time.Since(began) < 2*time.Second; time.Sleep(50 * time.Millisecond) {
		if a := harness.NewClient(n.URL(), key).Following().Claim(harness.ClaimRequest{Scope: recoverScope, Key: "twice"}); a.Code != "no_leader" {
			t.Fatalf("a claim on %s: %v", n.Name, a.Answer)
		}
	}
	if replies := bufio.NewScanner(conn); !replies.Scan() || replies.Scan() && !strings.HasPrefix(replies.Text(), "-") {
		t.Errorf("the lock listener of %s: %q", n.Name, replies.Text())
	}
}

func TestOldNodesBootBesideTheirSuccessor(t *testing.T) {
	t.Parallel()
	c := harness.PlanCluster(t, 3)
	for _, n := range c.Nodes {
		n.Ports.Redis = testcluster.FreeAddress(t)
	}
	c.RestartAll()
	b := &book{c: c, key: c.NewTenant("two", 0).Key}
	c.WaitConverged()
	c.KillAll()
	successor, old := c.Nodes[0], c.Nodes[1:]
	surveyOf(successor, "--yes")
	successor.Restart()
	terms := func() int { return strings.Count(old[0].LogText()+old[1].LogText(), "became leader") }
	before := terms()
	boot := func() {
		for _, n := range old {
			n.Kill()
			n.Start()
		}
		wantNoGrant(t, old[0], b.key)
	}
	boot()
	awaitRivals(t, true, c.Nodes...)
	b.write(t, 1)

	successor.Kill()
	boot()
	awaitRivals(t, false, old...)
	awaitDoctor(t, old[1], "two-clusters.md", true)
	if terms() != before { // only a leader delivers events
		t.Error("an old node has served as leader")
	}

	for _, n := range old {
		if err := os.Remove(filepath.Join(n.Dir, "superseded.json")); err != nil {
			t.Fatal(err)
		}
	}
	b.write(t, 1)
}

// awaitServingAfterMeeting waits until a node has, since its last start, met the recovered member and then known a leader. Only
// such a node counts as serving throughout a later outage.
func awaitServingAfterMeeting(t *testing.T, n *harness.Node) {
	t.Helper()
	testcluster.Eventually(t, n.Name+" has met the recovered member", func() bool {
		log := n.LogText()
		sinceStart := log[strings.LastIndex(log, "starting version="):]
		return strings.Contains(sinceStart, "this cluster was serving")
	}, n.LogText)
	n.WaitReady()
}

func TestServingMajorityGoesOnBesideItsSuccessor(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t, 3)
	key := c.NewTenant("two", 0).Key
	successor, old := c.Nodes[0], &harness.Cluster{T: t, Nodes: c.Nodes[1:]}
	c.WaitConverged()
	successor.Kill()
	surveyOf(successor, "--yes", "--abandon-living-members")
	successor.Restart()
	awaitRivals(t, true, c.Nodes...)
	b := &book{c: old, key: key}
	for _, n := range old.Nodes {
		n.Kill()
		old.RestartAll()
		b.write(t, 1)
	}
	t.Run("a slow restart", func(t *testing.T) {
		testcluster.Long(t)
		awaitServingAfterMeeting(t, old.Nodes[1])
		old.Nodes[0].Kill()
		time.Sleep(12 * time.Second) // the other node's last leader no longer counts as recent
		old.RestartAll()
		b.write(t, 1)
	})
	old.KillAll()
	awaitRivals(t, false, successor)
}

// TestMinorityDoesNotCountAsServing recovers a node so soon that the member which keeps running still remembers its last leader.
func TestMinorityDoesNotCountAsServing(t *testing.T) {
	t.Parallel()
	c := harness.PlanCluster(t, 3)
	successor, running, late := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	late.Ports.Redis = testcluster.FreeAddress(t)
	c.RestartAll()
	key := c.NewTenant("two", 0).Key
	c.WaitConverged()
	successor.Kill()
	late.Kill()
	awaitDoctor(t, running, "The cluster has had no leader", true)
	surveyOf(successor, "--yes", "--abandon-living-members")
	successor.Restart()
	testcluster.Eventually(t, running.Name+" is superseded", func() bool {
		_, err := os.Stat(filepath.Join(running.Dir, "superseded.json"))
		return err == nil
	})
	late.Start()
	wantNoGrant(t, late, key)
}

// TestOtherClusterAtAMembersAddress gives a member's id and address to a practice cluster, which has a backup of the real one.
func TestOtherClusterAtAMembersAddress(t *testing.T) {
	t.Parallel()
	c, practice := harness.NewCluster(t, 3), harness.PlanCluster(t, 1)
	c.NewTenant("two", 0)
	backup := filepath.Join(t.TempDir(), "backup")
	harness.MustCommand(t, c.Leader(), "snapshot", "save", backup)
	c.KillAll()
	practice.Nodes[0].Ports, c.Nodes = c.Nodes[0].Ports, c.Nodes[1:]
	practice.RestartAll()
	harness.MustCommand(t, practice.Leader(), "snapshot", "restore", backup, "--yes")
	c.RestartAll()
	awaitRivals(t, false, c.Nodes[0], practice.Nodes[0])

	practice.Nodes[0].Pause() // now the address accepts connections, and stays silent
	c.KillAll()
	c.RestartAll()
}
