package pipeline

import (
	"net/http"

	"github.com/syllecta/syllecta/cluster"
)

const textType = "text/plain; charset=utf-8"

func healthRoutes() []Route[*Request] {
	return []Route[*Request]{
		{Method: "GET", Path: "/livez", Role: RolePublic, Endpoint: Endpoint[*Request]{serve: showLive}},
		{Method: "GET", Path: "/healthz", Role: RolePublic, Endpoint: Endpoint[*Request]{serve: showLive}},
		{Method: "GET", Path: "/readyz", Role: RolePublic, Endpoint: Endpoint[*Request]{serve: showReady}},
	}
}

// showLive succeeds as long as the process can respond at all.
func showLive(x *exchange, _ *Request) (Success, error) {
	x.Respond(http.StatusOK, textType, []byte("ok\n"))
	return OK("live"), nil
}

// outcomeNotReady is the outcome that is recorded for a readiness probe while a node starts or stops. Probes expect a node
// to be unready at those times, so this outcome does not count as a failure.
const outcomeNotReady = "not_ready"

// outcomeFollower is the outcome of /readyz?leader at a node that is ready, but does not lead. That node is healthy, so its
// probes are counted apart from those of a node that is not ready.
const outcomeFollower = "follower"

// showReady says whether to send clients to this node, with one line per check. With the parameter `leader`, only the leader
// passes, so that a load balancer can spare writes the hop through a follower.
func showReady(x *exchange, _ *Request) (Success, error) {
	how := OK("ready")
	var b []byte
	for _, c := range x.readiness() {
		if c.OK {
			b = append(b, "[+]"+c.Name+" ok\n"...)
			continue
		}
		how.Status = http.StatusServiceUnavailable
		how.Outcome = outcomeNotReady
		b = append(b, "[-]"+c.Name+" failed: "+c.Detail+"\n"...)
	}
	if x.r.URL.Query().Has("leader") {
		b, how = x.checkLeading(b, how)
	}
	x.Respond(how.Status, textType, b)
	return how, nil
}

// checkLeading adds the check "leading" to a readiness report and its result.
func (x *exchange) checkLeading(report []byte, how Success) ([]byte, Success) {
	if x.node != nil && x.node.IsLeader() {
		return append(report, "[+]leading ok\n"...), how
	}
	if how.Status == http.StatusOK {
		how.Status = http.StatusServiceUnavailable
		how.Outcome = outcomeFollower
	}
	return append(report, "[-]leading failed: this node is not the leader\n"...), how
}

func (x *exchange) readiness() []cluster.Check {
	if x.node == nil {
		return []cluster.Check{{Name: "node", Detail: "starting"}}
	}
	checks := x.node.Readiness()
	if x.s.draining.Err() != nil {
		checks = append(checks, cluster.Check{Name: "serving", Detail: "shutting down"})
	}
	return checks
}
