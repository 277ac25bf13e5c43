package failures

import (
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

const rollingWorkers = 8

// TestRollingRestart restarts the nodes one after the other under load, as an upgrade does: the followers first, the
// leader last. A node that shuts down transfers its leadership first, so that no client waits for an election.
// Nothing in this needs a person, so no node logs an error.
func TestRollingRestart(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	f := newTrial(t, harness.NewCluster(t, 3))
	stop := f.work(rollingWorkers)
	defer stop()
	var leaders, followers []outage
	for range *harness.RoundsFlag {
		led := f.c.Leader()
		for _, n := range f.c.Followers() {
			followers = append(followers, f.restartInOrder(n))
		}
		leaders = append(leaders, f.restartInOrder(led))
	}
	stop()
	f.verify()
	for _, n := range f.c.Nodes {
		for line := range strings.Lines(n.LogText()) {
			if strings.Contains(line, " ERR ") {
				t.Errorf("%s logged %s", n.Name, line)
			}
		}
	}
	f.outages = followers
	f.reportOutages("a follower was restarted")
	f.outages = leaders
	f.reportOutages("a leader was restarted")
}

// restartInOrder ends a node with SIGTERM and starts it again.
func (f *trial) restartInOrder(n *harness.Node) outage {
	f.t.Helper()
	f.awaitAcks(acksBetween)
	o := outage{from: f.history.Now()}
	began := time.Now()
	n.Terminate()
	if code := n.Process.ExitCode(); code != 0 {
		f.t.Errorf("%s ended with code %d after SIGTERM", n.Name, code)
	}
	ended := time.Now()
	n.Restart()
	f.t.Logf("%s ended in %s and was ready again %s later", n.Name, ended.Sub(began).Round(time.Millisecond),
		time.Since(ended).Round(time.Millisecond))
	f.awaitAcks(acksBetween)
	o.to = f.history.Now()
	return o
}
