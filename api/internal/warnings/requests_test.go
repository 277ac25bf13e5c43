package warnings

import (
	"testing"
	"time"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

func TestFailingRequestsPageUnlessOthersAreServed(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name           string
		isolated       bool
		tenant         fsm.TenantID
		servedByLeader []fsm.TenantID
		want           string
	}{
		{"a fault of the cluster", false, 0, []fsm.TenantID{1, 2}, failsNow},
		{"one of two tenants", true, 1, []fsm.TenantID{1, 2}, failsSoon},
		{"the only tenant", true, 1, []fsm.TenantID{1}, failsNow},
		{"a leader that serves no tenant", true, 1, nil, failsNow},
		{"a stranger", true, 0, []fsm.TenantID{1}, failsSoon},
	} {
		t.Run(c.name, func(t *testing.T) {
			var checkup Checkup
			checkup.OfCluster(healthyBut(func(nodes []cluster.NodeStatus) {
				nodes[0].Requests.ServedTenants = c.servedByLeader
				nodes[1].Requests.Failing = cluster.FailingRequests{Failed: 3, Total: 3, Isolated: c.isolated, Tenant: c.tenant}
			}), time.UnixMilli(nowMs))
			found := checkup.List().Warnings
			if len(found) != 1 {
				t.Fatalf("got %+v, want one warning", found)
			}
			if found[0].Severity != c.want {
				t.Errorf("got the severity %s, want %s", found[0].Severity, c.want)
			}
		})
	}
}

func TestTextOfFailingRequests(t *testing.T) {
	t.Parallel()
	healthyBut(func(nodes []cluster.NodeStatus) {
		nodes[1].Requests.Failing = cluster.FailingRequests{
			Route: "POST /v1/record", Failed: 7, Total: 8, Codes: []string{"busy", "internal"}, SinceLast: time.Second, OtherRoutes: 2,
		}
	}).want(t, "error requests_failing: n2 failed 7 of 8 requests to POST /v1/record with busy and internal in the last 5 min, "+
		"most recently 1 s ago. Requests to 2 other routes failed too")
}

func TestOverloadIsATicket(t *testing.T) {
	t.Parallel()
	healthyBut(func(nodes []cluster.NodeStatus) {
		nodes[1].Requests.Failing = cluster.FailingRequests{
			Route: "POST /v1/record", Failed: 7, Total: 8, Codes: []string{"busy"}, SinceLast: time.Second, Overloaded: true,
		}
	}).want(t, "warning requests_failing: n2 failed 7 of 8 requests to POST /v1/record with busy in the last 5 min, most recently 1 s ago. "+
		"The cluster is overloaded: it finishes started work, and rejects the claims beyond its capacity")
}
