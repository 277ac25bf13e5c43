package failures

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

var start = time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC)

// burst is a number of equal requests at one moment. They succeed if code is "".
type burst struct {
	at     time.Duration
	route  string
	tenant fsm.TenantID
	count  int
	code   string
	origin Origin
}

// watchOf returns a Watch that has sampled the bursts.
func watchOf(bursts ...burst) *Watch {
	w := new(Watch)
	for _, b := range bursts {
		r := w.Route(b.route)
		for range b.count {
			if b.code == "" {
				r.Served(b.tenant)
			} else {
				r.Failed(b.tenant, b.code, b.origin)
			}
		}
		w.Sample(start.Add(b.at))
	}
	return w
}

func TestThreshold(t *testing.T) {
	t.Parallel()
	served := func(tenant fsm.TenantID, count int) burst { return burst{tenant: tenant, count: count} }
	failed := func(tenant fsm.TenantID, count int) burst {
		return burst{tenant: tenant, count: count, code: "no_leader"}
	}
	after := func(d time.Duration, b burst) burst {
		b.at = d
		return b
	}
	for _, c := range []struct {
		name       string
		bursts     []burst
		now        time.Duration
		wantFailed int64 // 0 for no warning
	}{
		{"no requests", nil, 0, 0},
		{"two failures", []burst{failed(1, 2)}, 0, 0},
		{"three failures", []burst{failed(1, 3)}, 0, 3},
		{"exactly half", []burst{failed(1, 50), served(1, 50)}, 0, 0},
		{"more than half", []burst{failed(1, 51), served(1, 50)}, 0, 51},
		{"codes are added up", []burst{failed(1, 2), {tenant: 1, count: 1, code: "busy"}}, 0, 3},
		{"routes are not added up", []burst{failed(1, 2), {route: "other", tenant: 1, count: 2, code: "busy"}}, 0, 0},
		{"another route hides nothing", []burst{failed(1, 3), {route: "other", tenant: 1, count: 1000}}, 0, 3},
		{"another tenant's flood hides nothing", []burst{failed(1, 3), served(2, 100_000)}, 0, 3},
		{"most tenants fail once", []burst{failed(1, 1), failed(2, 1), failed(3, 1), served(4, 1000)}, 0, 3},
		{"a few tenants fail once", []burst{failed(1, 1), failed(2, 1), failed(3, 1), served(4, 1), served(5, 1), served(6, 1)}, 0, 0},
		{"a quiet route", []burst{failed(1, 1), after(2*time.Minute, failed(1, 1)), after(4*time.Minute, failed(1, 1))}, 4 * time.Minute, 3},
		{"too quiet", []burst{failed(1, 1), after(3*time.Minute, failed(1, 1)), after(6*time.Minute, failed(1, 1))}, 6 * time.Minute, 0},
		{"just within the window", []burst{failed(1, 3)}, Window - time.Second, 3},
		{"outside the window", []burst{failed(1, 3)}, Window, 0},
		{"old successes do not count", []burst{served(1, 1000), after(time.Minute, failed(1, 3))}, Window, 3},
		{"successes end the warning", []burst{failed(1, 10), after(time.Minute, served(1, 10))}, time.Minute, 0},
		{"the clock is set back", []burst{failed(1, 3)}, -time.Hour, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, _ := watchOf(c.bursts...).Sample(start.Add(c.now))
			if got.Failed != c.wantFailed {
				t.Errorf("got %d failures, want %d", got.Failed, c.wantFailed)
			}
		})
	}
}

func TestWhoMayHaveCausedTheFailures(t *testing.T) {
	t.Parallel()
	failed := func(route string, tenant fsm.TenantID, count int, origin Origin) burst {
		return burst{route: route, tenant: tenant, count: count, code: "busy", origin: origin}
	}
	for _, c := range []struct {
		name         string
		bursts       []burst
		wantIsolated bool
		wantTenant   fsm.TenantID
	}{
		{"the cluster", []burst{failed("a", 1, 3, Cluster)}, false, 0},
		{"one tenant on two routes", []burst{failed("a", 7, 3, Tenant), failed("b", 7, 3, Tenant)}, true, 7},
		{"two tenants", []burst{failed("a", 1, 3, Tenant), failed("b", 2, 3, Tenant)}, false, 0},
		{"a tenant's flood beside a fault", []burst{failed("a", 1, 1000, Tenant), failed("b", 2, 3, Cluster)}, false, 0},
		{"a tenant's flood beside an election", []burst{failed("a", 1, 1000, Tenant), failed("a", 1, 3, Cluster)}, true, 1},
		{"a stranger at two tenants", []burst{failed("a", 1, 3, Anybody), failed("a", 2, 3, Anybody)}, true, 0},
		{"a served tenant shares the counters", []burst{failed("a", 1, 9, Tenant), {route: "a", tenant: 1 + groups, count: 1}}, true, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, _ := watchOf(c.bursts...).Sample(start)
			if got.Isolated != c.wantIsolated {
				t.Errorf("Isolated = %t, want %t", got.Isolated, c.wantIsolated)
			}
			if got.Tenant != c.wantTenant {
				t.Errorf("Tenant = %d, want %d", got.Tenant, c.wantTenant)
			}
		})
	}
}

func TestReportDescribesTheWorstRoute(t *testing.T) {
	t.Parallel()
	got, served := watchOf(
		burst{route: "a", tenant: 1, count: 3, code: "internal"},
		burst{route: "b", tenant: 1, count: 2, code: "no_leader"},
		burst{route: "b", tenant: 1, count: 5, code: "busy", at: time.Minute},
		burst{route: "b", tenant: 1, count: 1, at: 2 * time.Minute},
		burst{route: "b", tenant: 2, count: 100, at: 2 * time.Minute},
	).Sample(start.Add(3 * time.Minute))
	want := cluster.FailingRequests{
		Route: "b", Failed: 7, Total: 8, Codes: []string{"busy", "no_leader"}, SinceLast: 2 * time.Minute, OtherRoutes: 1,
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if !slices.Equal(served, []fsm.TenantID{2}) {
		t.Errorf("the served tenants are %v, want [2]", served)
	}
}

func TestHistoryIsBounded(t *testing.T) {
	t.Parallel()
	var w Watch
	for second := range 3600 {
		w.Route("a").Served(1)
		w.Sample(start.Add(time.Duration(second) * time.Second))
	}
	if got, want := len(w.routes[0].histories[1].periods), int(Window/period); got != want {
		t.Errorf("got %d periods, want %d", got, want)
	}
}

func TestCountingDoesNotAllocate(t *testing.T) {
	r := new(Watch).Route("a")
	allocations := testing.AllocsPerRun(100, func() {
		r.Served(1)
		r.Failed(2, "busy", Tenant)
	})
	if allocations != 0 {
		t.Errorf("got %v allocations, want 0", allocations)
	}
}
