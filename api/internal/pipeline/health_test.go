package pipeline_test

import (
	"bytes"
	"log/slog"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestOnlyAReadyLeaderPassesTheCheckForTheLeader(t *testing.T) {
	t.Parallel()
	s := apitest.NewServer(t, nil, nil)
	apitest.WantBody(t, apitest.Call(t, s, "GET", "/readyz?leader", ""), 503,
		"[-]node failed: starting\n[-]leading failed: this node is not the leader\n")

	n, _ := fakenode.New(t, "n1")
	s.Attach(n)
	n.Checks = []cluster.Check{{Name: "disk", OK: true}}
	apitest.WantBody(t, apitest.Call(t, s, "GET", "/readyz?leader", ""), 200, "[+]disk ok\n[+]leading ok\n")
	n.Checks = []cluster.Check{{Name: "disk", Detail: "full"}}
	apitest.WantBody(t, apitest.Call(t, s, "GET", "/readyz?leader", ""), 503, "[-]disk failed: full\n[+]leading ok\n")
}

func TestFollowerIsHealthyAlthoughItDoesNotLead(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	n.Checks = nil
	n.Follow(&cluster.Peer{ID: "n2"})
	var log bytes.Buffer
	s := apitest.NewServer(t, n, func(c *api.Config) {
		c.Metrics = prometheus.NewRegistry()
		c.Logger = slog.New(slog.NewTextHandler(&log, nil))
	})
	apitest.WantBody(t, apitest.Call(t, s, "GET", "/readyz?leader", ""), 503, "[-]leading failed: this node is not the leader\n")
	assert.Equal(t, "status of /readyz", apitest.Call(t, s, "GET", "/readyz", "").Code, 200)

	metrics := apitest.Call(t, s, "GET", "/metrics", "").Body.String()
	assert.Contains(t, "metrics", metrics, `syllecta_http_requests_total{code="follower",method="GET",route="/readyz"} 1`)
	assert.Lacks(t, "metrics", metrics, `code="not_ready"`)
	assert.Equal(t, "log", log.String(), "")
}
