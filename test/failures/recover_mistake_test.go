package failures

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestRecoverByMistake has an operator recover a node although the others live on: they lose neither a write nor a
// member by it, whether the node meets them again after a partition or could have reached them all along. The way back
// is the one of the runbook.
func TestRecoverByMistake(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	for name, meet := range map[string]func(t *testing.T, astray *harness.Node){
		"within reach of the others": func(_ *testing.T, astray *harness.Node) { astray.Restart() },
		"behind a partition": func(t *testing.T, astray *harness.Node) {
			ports, seeds := astray.Ports, astray.Seeds
			astray.Ports, astray.Seeds = harness.FreePorts(t), nil // where nobody looks for it, nor it for anybody
			astray.Restart()
			testcluster.Eventually(t, astray.Name+" leads itself", func() bool {
				s, err := astray.Status()
				return err == nil && s.Role == "leader"
			}, astray.LogTail)
			astray.Kill()
			astray.Ports, astray.Seeds = ports, seeds
			astray.Restart()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := harness.NewCluster(t, 3)
			awaitSettled(c)
			b := &book{c: c, key: c.NewTenant("mistake", 0).Key}
			b.write(t, 3)
			astray := c.Followers()[0]
			astray.Kill()
			dropNode(c, astray)
			b.write(t, 3)
			recoverByMistake(t, c, astray)
			meet(t, astray)
			livesOn(t, c, b)
			wayBack(t, c, astray)
			b.check(t)
		})
	}
}

// recoverByMistake is refused while the others answer, and done when it is insisted on.
func recoverByMistake(t *testing.T, c *harness.Cluster, astray *harness.Node) {
	t.Helper()
	text, err := runRecover(astray, "--yes")
	if exit := (*exec.ExitError)(nil); !errors.As(err, &exit) || exit.ExitCode() != exitConflict {
		t.Errorf("recover ended with %v, want exit code %d", err, exitConflict)
	}
	for _, n := range c.Nodes {
		if err == nil || !strings.Contains(text, n.Name+" at "+n.Ports.Raft) || !strings.Contains(text, "--abandon-living-members") {
			t.Errorf("recover beside %s, which lives: %v\n%s", n.Name, err, text)
		}
	}
	if text, err := runRecover(astray, "--yes", "--abandon-living-members"); err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
}

// livesOn has the cluster lose its leader, which is when the recovered node would take over, if it could.
func livesOn(t *testing.T, c *harness.Cluster, b *book) {
	t.Helper()
	for range 2 {
		b.write(t, 3)
		leader := c.Leader()
		leader.Kill()
		leader.Restart()
	}
	b.write(t, 3)
	b.check(t)
	for _, n := range c.Nodes {
		if _, err := os.Stat(filepath.Join(n.Dir, "removed.json")); err == nil || !n.Running() {
			t.Errorf("%s was removed by a node that is in no cluster with it:\n%s", n.Name, n.LogTail())
		}
	}
}

// wayBack gives the recovered node's machine back to its cluster: under a new id, with an empty disk.
func wayBack(t *testing.T, c *harness.Cluster, astray *harness.Node) {
	t.Helper()
	astray.Kill()
	mustVerb(c.Leader(), astray.Name+" was removed", "remove", astray.Name, "--yes")
	if err := os.RemoveAll(astray.Dir); err != nil {
		t.Fatal(err)
	}
	again := planNewcomer(c, "node4", astray.Seeds, "--promote-after=500ms")
	awaitVote(c, again.Name)
	awaitView(c, "3 of 3 voters are healthy", func(v clusterView) bool { return v.Voters == 3 && v.HealthyVoters == 3 })
	again.WaitReady()
	t.Logf("%s is a member again, as %s", astray.Name, again.Name)
}
