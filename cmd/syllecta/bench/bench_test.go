package bench

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestScenarios(t *testing.T) {
	t.Parallel()
	for scenario, check := range map[string]func(t *testing.T, r *Result){
		scenarioClaim: func(t *testing.T, r *Result) {
			assert.Equal(t, "Outcomes", r.Outcomes, Outcomes{Locked: r.Requests})
		},
		scenarioComplete: func(t *testing.T, r *Result) {
			o := r.Outcomes
			assert.Greater(t, "Locked", o.Locked, 0)
			assert.Greater(t, "Stored", o.Stored, 0)
			assert.Equal(t, "Locked + Stored", o.Locked+o.Stored, r.Requests)
			// On each connection the claim of the first PUT may be in the warm-up, and the PUT of the last claim nowhere.
			more := max(o.Locked-o.Stored, o.Stored-o.Locked)
			assert.AtMost(t, "difference between Locked and Stored", more, int64(r.Connections))
			if assert.Equal(t, "calls with latencies", len(r.LatencyMsByCall), 2) {
				assert.Greater(t, "slowest PUT in ms", r.LatencyMsByCall["put"].Max, 0)
			}
		},
		scenarioReplay: func(t *testing.T, r *Result) {
			assert.Equal(t, "Outcomes", r.Outcomes, Outcomes{Cached: r.Requests})
		},
		scenarioContend: func(t *testing.T, r *Result) {
			o := r.Outcomes
			assert.Greater(t, "Locked", o.Locked, 0)
			assert.Greater(t, "InProgress", o.InProgress, 0)
			assert.Greater(t, "Released", o.Released, 0)
			assert.Equal(t, "Locked + InProgress + Released", o.Locked+o.InProgress+o.Released, r.Requests)
		},
		scenarioMixed: func(t *testing.T, r *Result) {
			o := r.Outcomes
			assert.Equal(t, "Locked + Cached + InProgress", o.Locked+o.Cached+o.InProgress, r.Requests)
			assert.Greater(t, "Locked", o.Locked, 0)
		},
		scenarioBatch: func(t *testing.T, r *Result) {
			assert.Equal(t, "Outcomes", r.Outcomes, Outcomes{Locked: 7 * r.Requests})
			assert.Equal(t, "Operations", r.Operations, 7*r.Requests)
		},
	} {
		t.Run(scenario, func(t *testing.T) {
			t.Parallel()
			f := newFakeCluster(t, 2, 0)
			o := moment(scenario)
			o.Keys = map[bool]int{true: 1, false: 50}[scenario == scenarioContend]
			o.KeyBytes = 64
			r := mustMeasure(t, f.cluster(), o)
			checkNoErrors(t, r.Errors)
			check(t, r)
			if got, want := r.Operations, r.Outcomes.Locked+r.Outcomes.Cached+r.Outcomes.InProgress; got != want {
				t.Errorf("got %d operations, want %d", got, want)
			}
			assert.Equal(t, "Leader", r.Leader, f.nodes[0].URL)
			assert.Equal(t, "ServerNodes", r.ServerNodes, 2)
			assert.Equal(t, "ServerMaxRSSBytes", r.ServerMaxRSSBytes, 1001)
			assert.Greater(t, "ServerCPUMicrosPerRequest", r.ServerCPUMicrosPerRequest, 0)
			f.checkKeys(scenario)
		})
	}
}

// checkKeys checks that new keys were new, and that all keys had the right length.
func (f *fakeCluster) checkKeys(scenario string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for key, claims := range f.claims {
		if len(key) != 64 {
			f.t.Errorf("key %q has %d bytes", key, len(key))
		}
		if key[runNameBytes] == freshKey && claims != 1 {
			f.t.Errorf("%s: the new key %s was claimed %d times", scenario, key, claims)
		}
	}
}

// TestCreatesItsKey has a run find the members and create its own key, which ends with the run.
func TestCreatesItsKey(t *testing.T) {
	t.Parallel()
	f := newFakeCluster(t, 3, 0)
	f.leader.Store(2)
	r := mustMeasure(t, f.withAdmin(f.nodes[0]), moment(scenarioClaim))
	checkNoErrors(t, r.Errors)
	assert.Equal(t, "ServerNodes", r.ServerNodes, 3)
	assert.Equal(t, "Leader", r.Leader, f.nodes[2].URL)
	want := []string{
		"GET /v1/admin/cluster", "POST /v1/admin/tenants", "POST /v1/admin/tenants/bench/keys", "POST /v1/admin/tenants",
		"POST /v1/admin/tenants/bench-2/keys", "GET /v1/admin/cluster", "DELETE /v1/admin/tenants/bench-2/keys/key_9",
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if !slices.Equal(f.seen, want) {
		t.Errorf("got the requests %q, want %q", f.seen, want)
	}
}

// TestNeedsOneOfItsServers names one that is gone first.
func TestNeedsOneOfItsServers(t *testing.T) {
	t.Parallel()
	f := newFakeCluster(t, 2, 0)
	f.dead.Store(1)
	f.leader.Store(1)
	c := f.withAdmin(f.nodes...)
	r := mustMeasure(t, c, moment(scenarioClaim))
	checkNoErrors(t, r.Errors)
	assert.Equal(t, "ServerNodes", r.ServerNodes, 1)
	assert.Equal(t, "Leader", r.Leader, f.nodes[1].URL)
	f.dead.Store(2)
	_, err := measureFor(t.Context(), t, c, moment(scenarioClaim))
	var unreachable *client.Error
	if !errors.As(err, &unreachable) {
		t.Fatalf("none is left: got %v, want a *client.Error", err)
	}
	assert.Equal(t, "none is left: status", unreachable.Status, 0)
	assert.HasPrefix(t, "none is left: error", err.Error(), "creating an API key")
}

func TestFollowsTheLeader(t *testing.T) {
	t.Parallel()
	f := newFakeCluster(t, 3, 0)
	f.leader.Store(1)
	f.fault = func(int64, http.ResponseWriter) bool {
		if f.scrapes.Load() == 3 { // the measurement has begun
			f.leader.CompareAndSwap(1, 2)
		}
		return false
	}
	r := mustMeasure(t, f.cluster(), moment(scenarioClaim))
	checkNoErrors(t, r.Errors)
	assert.Equal(t, "LeaderChanges", r.LeaderChanges, 1)
	assert.Equal(t, "Leader", r.Leader, f.nodes[2].URL)
}

// TestFindsTheNextLeader takes the leader away.
func TestFindsTheNextLeader(t *testing.T) {
	t.Parallel()
	f := newFakeCluster(t, 2, 0)
	f.fault = func(int64, http.ResponseWriter) bool {
		if f.leader.Load() == 1 || f.scrapes.Load() < 2 {
			time.Sleep(5 * time.Millisecond) // or the load would keep all processors busy for the whole run
			return false
		}
		f.dead.Store(1)
		f.leader.Store(1)
		panic(http.ErrAbortHandler)
	}
	o := moment(scenarioComplete)
	o.Duration = 3 * time.Second // must cover the search for the leader, also on a busy machine
	r := mustMeasure(t, f.cluster(), o)
	assert.NotEqual(t, "connection errors", r.Errors[kindConnection], 0)
	assert.Equal(t, "LeaderChanges", r.LeaderChanges, 1)
	assert.Equal(t, "Leader", r.Leader, f.nodes[1].URL)
}

// TestKeepsTheKeyFromStrangers has the cluster redirect to a node that nobody named.
func TestKeepsTheKeyFromStrangers(t *testing.T) {
	t.Parallel()
	f := newFakeCluster(t, 1, 1)
	f.fault = func(int64, http.ResponseWriter) bool {
		if f.scrapes.Load() == 1 { // the measurement has begun, and this request is the last that is answered
			f.leader.Store(1)
		}
		return false
	}
	if r := mustMeasure(t, f.cluster(), moment(scenarioClaim)); r.Errors[kindUnknownLeader] == 0 {
		t.Errorf("got %+v", r)
	}
	_, err := measureFor(t.Context(), t, f.cluster(), moment(scenarioClaim))
	if !errors.Is(err, ErrUnknownLeader) || !strings.Contains(err.Error(), f.nodes[1].URL) {
		t.Errorf("got %v", err)
	}
}

func TestCountsErrors(t *testing.T) {
	t.Parallel()
	f := newFakeCluster(t, 1, 0)
	refuse := func(w http.ResponseWriter, status int, body string) {
		w.WriteHeader(status)
		io.WriteString(w, body)
	}
	f.fault = func(n int64, w http.ResponseWriter) bool {
		switch n % 16 {
		case 3:
			refuse(w, 503, `{"title":"Busy","status":503,"code":"busy"}`)
		case 6:
			refuse(w, 502, "<html>")
		case 9:
			refuse(w, 200, `{"what":1}`)
		case 12:
			panic(http.ErrAbortHandler)
		default:
			return false
		}
		return true
	}
	o := moment(scenarioClaim)
	o.Duration = time.Second
	r := mustMeasure(t, f.cluster(), o)
	for _, kind := range []string{"busy", "http_502", kindMalformed, kindConnection} {
		if r.Errors[kind] == 0 {
			t.Errorf("no %s among %v", kind, r.Errors)
		}
	}
	f.fault = func(_ int64, w http.ResponseWriter) bool {
		refuse(w, 503, `{"status":503,"code":"no_leader"}`)
		return true
	}
	r, err := measureFor(t.Context(), t, f.cluster(), moment(scenarioClaim))
	if assert.NoError(t, "measuring without a leader", err) {
		assert.NotEqual(t, "no_leader errors", r.Errors["no_leader"], 0)
		assert.Equal(t, "Requests", r.Requests, 0)
	}
	f.fault = func(_ int64, w http.ResponseWriter) bool {
		refuse(w, 400, `{"status":400,"detail":"the ttlSeconds","code":"invalid_field"}`)
		return true
	}
	_, err = measureFor(t.Context(), t, f.cluster(), moment(scenarioReplay))
	if client.CodeOf(err) != "invalid_field" || err.Error() != "preparing completed keys: the ttlSeconds (invalid_field)" {
		t.Errorf("got %v", err)
	}
}

func TestTLS(t *testing.T) {
	t.Parallel()
	quiet := func(h http.Handler) *httptest.Server {
		node := httptest.NewUnstartedServer(h)
		node.Config.ErrorLog = log.New(io.Discard, "", 0) // the second run is refused on purpose
		node.StartTLS()
		return node
	}
	f := startFakeCluster(t, 2, 0, quiet)
	f.leader.Store(1)
	c := f.cluster()
	c.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
	c.TLS.RootCAs.AddCert(f.nodes[0].Certificate())
	r := mustMeasure(t, c, moment(scenarioComplete))
	checkNoErrors(t, r.Errors)
	assert.NotEqual(t, "Stored", r.Outcomes.Stored, 0)
	assert.Equal(t, "ServerNodes", r.ServerNodes, 2)
	assert.Equal(t, "Leader", r.Leader, f.nodes[1].URL)
	_, err := measureFor(t.Context(), t, f.cluster(), moment(scenarioClaim))
	if unknown := (x509.UnknownAuthorityError{}); !errors.As(err, &unknown) {
		t.Errorf("without its CA: got %v", err)
	}
}

// TestRedirectLoop has two nodes that send requests to each other.
func TestRedirectLoop(t *testing.T) {
	t.Parallel()
	f := newFakeCluster(t, 2, 0)
	f.fault = func(int64, http.ResponseWriter) bool {
		if f.scrapes.Load() == 2 { // the measurement has begun, and this request is the last that is answered
			f.leader.Store(noNode)
		}
		return false
	}
	if r := mustMeasure(t, f.cluster(), moment(scenarioClaim)); r.Errors[kindRedirectLoop] == 0 {
		t.Errorf("got %+v", r)
	}
}

func TestOpenLoop(t *testing.T) {
	t.Parallel()
	f := newFakeCluster(t, 1, 0)
	o := moment(scenarioClaim)
	o.Rate = 200
	r := mustMeasure(t, f.cluster(), o)
	assert.Equal(t, "Rate", r.Rate, 200)
	assert.Equal(t, "sent and unsent requests", r.Requests+r.Unsent, 60)
	assert.AtLeast(t, "DurationSeconds", r.DurationSeconds, 0.3)
}

// TestInterrupted ends runs of an hour: one while it measures, which returns what it has seen, one before.
func TestInterruptedRun(t *testing.T) {
	t.Parallel()
	for warmUp, measured := range map[time.Duration]bool{0: true, time.Hour: false} {
		f := newFakeCluster(t, 1, 0)
		ctx, cancel := context.WithCancel(t.Context())
		f.fault = func(n int64, _ http.ResponseWriter) bool {
			if n == 50 {
				cancel()
			}
			return false
		}
		o := moment(scenarioClaim)
		o.Connections, o.Duration, o.WarmUp, o.Timeout = 2, time.Hour, warmUp, time.Minute
		r, err := measureFor(ctx, t, f.cluster(), o)
		if measured && assert.NoError(t, "interrupted in the measurement", err) {
			assert.AtLeast(t, "Requests", r.Requests, 49)
			assert.AtMost(t, "DurationSeconds", r.DurationSeconds, 3000)
			assert.Equal(t, "ServerNodes", r.ServerNodes, 1)
		}
		if !measured && !errors.Is(err, context.Canceled) {
			t.Errorf("interrupted in the warm-up: got %+v, %v", r, err)
		}
	}
}

// checkNoErrors checks that a run has counted no errors of any kind.
func checkNoErrors(t *testing.T, counts map[string]int64) {
	t.Helper()
	if len(counts) != 0 {
		t.Errorf("errors = %v, want none", counts)
	}
}
