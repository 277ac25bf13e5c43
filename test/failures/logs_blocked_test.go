//go:build linux

package failures

import (
	"strings"
	"syscall"
	"testing"

	"github.com/syllecta/syllecta/test/internal/faults"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestStopWithBlockedLog stops a node whose log collector reads again only after the node has stopped serving.
func TestStopWithBlockedLog(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	c := harness.PlanCluster(t, 1)
	n := c.Nodes[0]
	pipe := faults.NewLogPipe(t, n.Log)
	n.Output = pipe.Input
	t.Cleanup(c.KillAll) // before the pipe goes
	n.Restart()

	resume := pipe.Block()
	n.Process.Signal(syscall.SIGTERM)
	testcluster.Eventually(t, "the node stops serving", func() bool {
		_, _, err := n.Readyz()
		return err != nil
	})
	resume()
	if !n.Process.AwaitExit() {
		t.Fatal("the node does not exit")
	}
	if code := n.Process.ExitCode(); code != 0 {
		t.Errorf("got exit code %d, want 0", code)
	}
	testcluster.Eventually(t, "the log has the line that was queued", func() bool {
		return strings.Contains(n.LogText(), "INF stopping")
	}, n.LogTail)
}
