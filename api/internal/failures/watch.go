package failures

import (
	"slices"
	"sync"
	"time"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

const (
	// Window is how long a request counts. The alert waits longer than this, so that one bad moment pages nobody.
	Window = 5 * time.Minute
	// period is the resolution of the window.
	period = 10 * time.Second
	// minFailures keeps a single unlucky request on a quiet route from raising a warning.
	minFailures = 3
)

// Watch keeps the recent counts of all routes. The zero value is ready for use, and it is safe for concurrent use. mu guards
// the other fields. Counting a request does not take it.
type Watch struct {
	mu     sync.Mutex
	routes []*watchedRoute
	outage outage
}

type watchedRoute struct {
	Route
	histories map[int]*history // by group; has only the groups with requests in the window
}

// history holds the counts of one group on one route, in at most Window/period periods, the oldest first.
type history struct {
	servedTenant, failedTenant fsm.TenantID

	lastFailure time.Time
	course      course
	periods     []periodCounts
	counts      // the sum of periods
}

type periodCounts struct {
	start time.Time
	counts
}

// Route returns the counters of the route with that name, and creates them if necessary.
func (w *Watch) Route(name string) *Route {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range w.routes {
		if r.name == name {
			return &r.Route
		}
	}
	r := &watchedRoute{Route: Route{name: name}, histories: make(map[int]*history)}
	w.routes = append(w.routes, r)
	return &r.Route
}

// Sample moves the new counts into the window that ends now, and judges that window. Call it about once a second.
func (w *Watch) Sample(now time.Time) (failing cluster.FailingRequests, served []fsm.TenantID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.forgetOutage(now)
	var found []failingRoute
	for _, r := range w.routes {
		r.advance(now)
		if affected := r.affected(); len(affected) > 0 {
			found = append(found, failingRoute{r.name, affected})
		}
	}
	return summarize(found, now), w.servedTenants()
}

func (r *watchedRoute) advance(now time.Time) {
	all := r.counters.Load()
	if all == nil {
		return
	}
	for group := range all {
		added := all[group].take()
		if added == (counts{}) {
			continue
		}
		h := r.histories[group]
		if h == nil {
			h = new(history)
			r.histories[group] = h
		}
		h.servedTenant = fsm.TenantID(all[group].servedTenant.Load())
		h.failedTenant = fsm.TenantID(all[group].failedTenant.Load())
		h.record(now, added)
	}
	for group, h := range r.histories {
		h.forgetOld(now)
		h.updateCourse()
		if len(h.periods) == 0 {
			delete(r.histories, group)
		}
	}
}

func (h *history) record(now time.Time, added counts) {
	if added.failed() > 0 {
		h.lastFailure = now
	}
	if len(h.periods) == 0 || now.Sub(h.periods[len(h.periods)-1].start).Abs() >= period {
		h.periods = append(h.periods, periodCounts{start: now})
	}
	h.periods[len(h.periods)-1].add(added)
}

// forgetOld drops the periods outside the window, and recomputes the sum.
func (h *history) forgetOld(now time.Time) {
	h.periods = slices.DeleteFunc(h.periods, func(p periodCounts) bool { return now.Sub(p.start).Abs() >= Window })
	h.counts = counts{}
	for _, p := range h.periods {
		h.add(p.counts)
	}
}

// affected returns the tenants for which the route exceeds the threshold: more than half of their requests have failed, and
// at least minFailures. If most of the route's tenants are beyond half, their failures are added up. So a node that fails one
// request each of many quiet tenants is noticed, too.
func (r *watchedRoute) affected() (affected []*history) {
	var failed int64
	for _, h := range r.histories {
		if h.isFailing() {
			affected = append(affected, h)
			failed += h.failed()
		}
	}
	mostTenants := 2*len(affected) > len(r.histories)
	if mostTenants && failed >= minFailures {
		return affected
	}
	return slices.DeleteFunc(affected, func(h *history) bool { return h.failed() < minFailures })
}

// servedTenants returns the value of cluster.RequestFacts.ServedTenants.
func (w *Watch) servedTenants() (served []fsm.TenantID) {
	for _, r := range w.routes {
		for _, h := range r.histories {
			if h.served > h.failed() && !slices.Contains(served, h.servedTenant) {
				served = append(served, h.servedTenant)
			}
			if len(served) == 2 {
				return served
			}
		}
	}
	return served
}

// failingRoute is a route that exceeds the threshold for at least one tenant.
type failingRoute struct {
	name     string
	affected []*history
}

// isSlowedDown reports whether the route only rejects the claims that exceed the cluster's capacity, and serves others.
func (r failingRoute) isSlowedDown() bool {
	var sum counts
	for _, h := range r.affected {
		if h.faults() > h.served && h.faults() >= minFailures {
			return false
		}
		sum.add(h.counts)
	}
	return sum.served > sum.faults()
}

// summarize describes the route with the most failures, and decides whether a single client may be behind all of them.
func summarize(routes []failingRoute, now time.Time) (worst cluster.FailingRequests) {
	if len(routes) == 0 {
		return worst
	}
	// Rejected claims are numerous, and must not hide a real failure.
	broken := slices.DeleteFunc(slices.Clone(routes), failingRoute.isSlowedDown)
	if len(broken) > 0 {
		routes = broken
	}
	for _, r := range routes {
		if described := r.describe(now); described.Failed > worst.Failed {
			worst = described
		}
	}
	worst.Overloaded = len(broken) == 0
	worst.OtherRoutes = len(routes) - 1
	worst.Tenant, worst.Isolated = soleSuspect(routes)
	return worst
}

func (r failingRoute) describe(now time.Time) cluster.FailingRequests {
	var sum counts
	sinceLast := Window
	for _, h := range r.affected {
		sum.add(h.counts)
		sinceLast = min(sinceLast, now.Sub(h.lastFailure))
	}
	return cluster.FailingRequests{
		Route: r.name, Failed: sum.failed(), Total: sum.failed() + sum.served, Codes: sum.codes(), SinceLast: sinceLast,
	}
}

// soleSuspect reports whether one client may have caused all failures. It returns the tenant, or 0 if it could be anybody.
// Unverified webhooks never count as a second tenant, because a stranger can address them to any tenant.
func soleSuspect(routes []failingRoute) (tenant fsm.TenantID, ok bool) {
	for _, r := range routes {
		for _, h := range r.affected {
			switch origin := h.origin(); {
			case origin == Cluster:
				return 0, false
			case origin == Anybody:
			case tenant != 0 && tenant != h.failedTenant:
				return 0, false
			default:
				tenant = h.failedTenant
			}
		}
	}
	return tenant, true
}
