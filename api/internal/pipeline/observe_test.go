package pipeline_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apikey"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestMetrics(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	reg := prometheus.NewRegistry()
	s := apitest.NewServer(t, n, func(c *api.Config) { c.Metrics = reg })
	for range 2 {
		apitest.Call(t, s, "POST", "/v1/record", `{"scope":"s","key":"k"}`, apitest.AsTenant(key))
	}
	apitest.Call(t, s, "GET", "/v1/record?scope=s&key=k", "", apitest.AsTenant(key))
	apitest.Call(t, s, "GET", "/v1/admin/tenants/a-tenant", "", apitest.AsAdmin)
	apitest.Call(t, s, "BREW", "/.env", "")
	problems, err := testutil.GatherAndLint(reg)
	if err != nil || len(problems) > 0 {
		t.Errorf("lint: %v, %v", problems, err)
	}
	want := `
# HELP syllecta_http_requests_total Requests served. The code label is the outcome, such as granted, or the error code. It is not the HTTP status.
# TYPE syllecta_http_requests_total counter
syllecta_http_requests_total{code="done",method="acquire",route="lock-listener"} 0
syllecta_http_requests_total{code="granted",method="POST",route="/v1/record"} 1
syllecta_http_requests_total{code="in_progress",method="POST",route="/v1/record"} 1
syllecta_http_requests_total{code="locked",method="GET",route="/v1/record"} 1
syllecta_http_requests_total{code="not_found",method="other",route="unmatched"} 1
syllecta_http_requests_total{code="unknown_tenant",method="GET",route="/v1/admin/tenants/:tenant"} 1
`
	if err := testutil.GatherAndCompare(reg, strings.NewReader(want), "syllecta_http_requests_total"); err != nil {
		t.Error(err)
	}
	if got := testutil.ToFloat64(s.Pipeline.InFlight()); got != 0 {
		t.Errorf("%g requests in flight", got)
	}
	w := apitest.Call(t, s, "GET", "/metrics", "")
	counted := `syllecta_http_request_seconds_count{route="/v1/record"} 3`
	for _, text := range []string{"syllecta_http_in_flight 1", counted} {
		if w.Code != 200 || !strings.Contains(w.Body.String(), text) {
			t.Errorf("%d without %q", w.Code, text)
		}
	}
}

func TestFailuresAreLoggedWithoutSecrets(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	var out bytes.Buffer
	s := apitest.NewServer(t, n, func(c *api.Config) {
		c.Logger = slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug}))
	})
	body := `{"scope":"a-secret-scope","key":"k"}`
	apitest.Call(t, s, "POST", "/v1/record?ticket=secret-ticket", body, apitest.AsTenant(key))
	if out.Len() != 0 {
		t.Errorf("a success is logged: %s", out.String())
	}
	n.Failure = []error{errors.New("the disk is gone")}
	w := apitest.Call(t, s, "POST", "/v1/record?ticket=secret-ticket", body, apitest.AsTenant(key))
	apitest.WantProblem(t, w, problem.Internal)
	line := out.String()
	assert.Equal(t, "log lines", strings.Count(line, "\n"), 1)
	assert.Contains(t, "log", line, "level=WARN", "the disk is gone", w.Header().Get(apitest.RequestIDHeader), "tenant=ten_1")
	out.Reset()
	apitest.Call(t, s, "POST", "/v1/record?a=secret-query", `{"scope":"a-secret-scope"}`, apitest.AsTenant(key))
	apitest.Call(t, s, "GET", "/v1/record?ticket=secret-ticket&scope=a-secret-scope&key=k", "")
	line = out.String()
	if strings.Count(line, "\n") != 2 || strings.Count(line, "level=DEBUG") != 2 {
		t.Errorf("log: %s", line)
	}
	if strings.Contains(line, "secret") || strings.Contains(line, key) {
		t.Errorf("the log holds secrets: %s", line)
	}
}

// TestCallerThatHangsUp: the node has no fault then, whatever it was doing for the caller.
func TestCallerThatHangsUp(t *testing.T) {
	t.Parallel()
	claiming, key := fakenode.New(t, "n1")
	claiming.Block = true
	lonely, _ := fakenode.New(t, "n2")
	lonely.Follow(nil)
	unknown, _ := apikey.New(bytes.NewReader(bytes.Repeat([]byte("abcdefghij"), 100)))
	lonely.Failure = fakenode.Unavailable
	for _, c := range []struct {
		what         string
		node         *fakenode.Node
		method, path string
		credentials  string
		want         *problem.Kind
	}{
		{"a claim", claiming, "POST", "/v1/record", apitest.AsTenant(key), problem.OutcomeUnknown},
		{"the check of an API key", lonely, "POST", "/v1/record", apitest.AsTenant(unknown), problem.NoLeader},
		{"a backup", lonely, "GET", "/v1/admin/snapshot", apitest.AsAdmin, problem.NoLeader},
	} {
		var out bytes.Buffer
		s := apitest.NewServer(t, c.node, func(c *api.Config) { c.Logger = slog.New(slog.NewTextHandler(&out, nil)) })
		ctx, hangUp := context.WithCancel(context.Background())
		hangUp()
		r := httptest.NewRequestWithContext(ctx, c.method, c.path, strings.NewReader(`{"scope":"s","key":"k"}`))
		r.Header.Set("Authorization", strings.TrimPrefix(c.credentials, "Authorization: "))
		w := httptest.NewRecorder()
		s.ServeHTTP(w, r)
		apitest.WantProblem(t, w, c.want)
		gone := s.Pipeline.Requests().WithLabelValues(c.path, c.method, pipeline.OutcomeCallerGone)
		if got := testutil.ToFloat64(gone); got != 1 || out.Len() != 0 {
			t.Errorf("%s: counted %g times, log %s", c.what, got, out.String())
		}
	}
}

func TestPanics(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	var out bytes.Buffer
	s := apitest.NewServer(t, n, func(c *api.Config) { c.Logger = slog.New(slog.NewTextHandler(&out, nil)) })
	s.Attach(panicNode{n})
	w := apitest.Call(t, s, "POST", "/v1/record", `{"scope":"s","key":"k"}`, apitest.AsTenant(key))
	apitest.WantProblem(t, w, problem.Internal)
	if log := out.String(); strings.Count(log, "panicNode") < 1 || strings.Count(log, "level=ERROR") != 1 {
		t.Errorf("log: %s", log)
	}
	func() {
		defer func() {
			if v := recover(); v != http.ErrAbortHandler {
				t.Errorf("an answer that had begun ended with %v", v)
			}
		}()
		s.Pipeline.PanicAfterStatus()
	}()
	if got := testutil.ToFloat64(s.Pipeline.InFlight()); got != 0 {
		t.Errorf("%g requests in flight", got)
	}
}

// panicNode panics in the middle of a request.
type panicNode struct{ *fakenode.Node }

func (panicNode) IsLeader() bool { panic("panicNode") }

func TestHealth(t *testing.T) {
	t.Parallel()
	s := apitest.NewServer(t, nil, nil)
	apitest.WantBody(t, apitest.Call(t, s, "GET", "/livez", ""), 200, "ok\n")
	apitest.WantBody(t, apitest.Call(t, s, "GET", "/healthz", ""), 200, "ok\n")
	apitest.WantBody(t, apitest.Call(t, s, "GET", "/readyz", ""), 503, "[-]node failed: starting\n")
	n, _ := fakenode.New(t, "n1")
	n.Checks = []cluster.Check{{Name: "leader", OK: true}, {Name: "applied", OK: true, Detail: "index 5"}}
	s.Attach(n)
	apitest.WantBody(t, apitest.Call(t, s, "GET", "/readyz", ""), 200, "[+]leader ok\n[+]applied ok\n")
	n.Checks[1] = cluster.Check{Name: "applied", Detail: "12 entries behind"}
	apitest.WantBody(t, apitest.Call(t, s, "GET", "/readyz", ""), 503, "[+]leader ok\n[-]applied failed: 12 entries behind\n")
	n.Checks = nil
	s.Drain()
	s.Drain()
	apitest.WantBody(t, apitest.Call(t, s, "GET", "/readyz", ""), 503, "[-]serving failed: shutting down\n")
	apitest.WantBody(t, apitest.Call(t, s, "GET", "/livez", ""), 200, "ok\n")
}
