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

// showReady says whether to send clients to this node, with one line per check.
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
	x.Respond(how.Status, textType, b)
	return how, nil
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
