package failures

import (
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestStopBesideAFrozenFollower checks that a stopping leader does not wait for the replies of a follower that hangs. A node
// that runs out of time while it stops exits with 1.
func TestStopBesideAFrozenFollower(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	c := harness.NewSteadyCluster(t, 3)
	c.WaitConverged()
	leader := c.Leader()
	frozen := c.Followers()[0]
	frozen.Pause()
	defer frozen.Resume()

	leader.Terminate()
	assert.Equal(t, "exit code", leader.Process.ExitCode(), 0)
}
