package alerts

import (
	"fmt"
	"testing"

	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

func TestFollowerKeepsCrashing(t *testing.T) {
	testcluster.Nightly(t)
	begin(t)
	c := harness.NewCluster(t, 3, calm)
	p := new(prometheus).watch(t, targetsOf(c))
	follower := c.Followers()[0]
	for restarts := 1; restarts <= 5; restarts++ {
		if len(p.query(`ALERTS{alertname="SyllectaCrashLoop"}`)) > 0 {
			t.Fatalf("the alert fires after only %d restarts", restarts-1)
		}
		follower.Kill()
		follower.Restart()
		p.await(fmt.Sprintf("changes(process_start_time_seconds{instance=%q}[1h]) >= %d", follower.Ports.HTTP, restarts))
	}
	p.awaitFiring("SyllectaCrashLoop", fmt.Sprintf("instance=%q", follower.Ports.HTTP))
}

func TestVoterIsNotScraped(t *testing.T) {
	testcluster.Nightly(t)
	begin(t)
	c := harness.NewCluster(t, 3, calm)
	p := new(prometheus).watch(t, targetsOf(c)[:2])
	p.awaitFiring("SyllectaNodeNotScraped")
	p.wantFired("SyllectaNodeNotScraped ticket node3")
}
