package warnings

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

// monitoredNode is threeNodes with the further methods that a Monitor uses.
type monitoredNode struct {
	*threeNodes
	leaderless time.Duration
}

func (*monitoredNode) ID() string                     { return "n1" }
func (*monitoredNode) Clock() (time.Time, bool)       { return time.UnixMilli(nowMs), true }
func (n *monitoredNode) LeaderlessFor() time.Duration { return n.leaderless }

func (*monitoredNode) LapsedLocks() map[fsm.TenantID]fsm.LapsedLocks { return nil }

func monitorOf(n Node) *Monitor {
	return NewMonitor(func() (View, time.Time, bool) { return View{Node: n}, time.UnixMilli(nowMs), true })
}

func TestElectionKeepsTheLastResult(t *testing.T) {
	t.Parallel()
	n := &monitoredNode{threeNodes: healthyBut(func([]cluster.NodeStatus) {})}
	n.status.FailureTolerance = 0
	m := monitorOf(n)
	want := func(when, code, severity string, want float64) {
		t.Helper()
		m.Check(t.Context())
		if got := testutil.ToFloat64(m.last.Load().gauge.WithLabelValues(code, severity, "")); got != want {
			t.Errorf("%s, %s is %v, want %v", when, code, got, want)
		}
	}
	want("with a leader", "no_failure_tolerance", failsSoon, 1)
	n.status.LeaderID = ""
	n.leaderless = time.Second
	want("during an election", "no_failure_tolerance", failsSoon, 1)
	n.leaderless = electionPatience
	want("when the election fails", "no_leader", failsNow, 1)
}

func TestStaleResultIsNotExported(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := monitorOf(&monitoredNode{threeNodes: healthyBut(func([]cluster.NodeStatus) {})})
		m.Check(t.Context())
		if testutil.CollectAndCount(m, "syllecta_warnings") == 0 {
			t.Error("a fresh result is not exported")
		}
		time.Sleep(maxResultAge)
		if got := testutil.CollectAndCount(m, "syllecta_warnings"); got != 0 {
			t.Errorf("%d stale series are exported, want none", got)
		}
		if got := testutil.ToFloat64(m.rounds); got != 1 {
			t.Errorf("the counter of rounds is %v, want 1: a scrape must not run the checks", got)
		}
	})
}
