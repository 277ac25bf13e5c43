// Package failures decides whether too many of a node's requests fail. Requests add to atomic counters, and a sampler applies
// the threshold to the last few minutes.
//
// The counters in /metrics cannot serve this purpose, because they do not say who sent a request. A flood of rejected
// requests would dilute the share of failures, and a client that runs into its own limits would inflate it. So this package
// judges each tenant's requests separately, and records who may have caused a failure.
package failures

import (
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/fsm"
)

// codes are the error codes with which the cluster fails a request. All others reject a request for a reason of its own,
// such as its signature or the tenant's plan.
var codes = [...]string{
	problem.NoLeader.Code, problem.Busy.Code, problem.Internal.Code,
	problem.OutcomeUnknown.Code, problem.StorageFull.Code, problem.NoKEK.Code,
}

// IsFailure reports whether a request with that outcome counts as failed.
func IsFailure(outcome string) bool { return slices.Contains(codes[:], outcome) }

// Origin says who may have caused a failure.
type Origin int

const (
	// Cluster means that no client can provoke the failure.
	Cluster Origin = iota
	// Tenant means that the tenant may have provoked it, for example by filling its share of a queue.
	Tenant
	// Anybody means that the sender may have provoked it, and has not proved who it is.
	Anybody
	// Overload means that the leader has rejected a new claim in order to finish started work.
	Overload
	// Overdue means that the caller has given up on a slow commit. As with Tenant, the tenant's own load may be the cause.
	Overdue

	origins = iota
)

// groups is how many sets of counters a route has. A fixed number spares requests a lock and an allocation. Tenant ids are
// consecutive, so tenants share a set only if there are more of them than this.
const groups = 64

// Route counts the requests of one route. It is safe for concurrent use.
type Route struct {
	name string
	// counters is nil until the first request, because most routes are rarely used.
	counters atomic.Pointer[[groups]counters]
}

// counters holds what one group of tenants has added since the last sample.
type counters struct {
	// servedTenant and failedTenant are the tenants of the latest such requests.
	servedTenant, failedTenant atomic.Uint32

	served   atomic.Uint32
	byCode   [len(codes)]atomic.Uint32
	byOrigin [origins]atomic.Uint32
}

// Served counts a request that has not failed.
func (r *Route) Served(tenant fsm.TenantID) {
	c := r.countersOf(tenant)
	if c.servedTenant.Load() != uint32(tenant) { // a load is cheaper than a store
		c.servedTenant.Store(uint32(tenant))
	}
	c.served.Add(1)
}

// Failed counts a request that has failed. IsFailure must be true for the code.
func (r *Route) Failed(tenant fsm.TenantID, code string, origin Origin) {
	c := r.countersOf(tenant)
	c.failedTenant.Store(uint32(tenant))
	c.byOrigin[origin].Add(1)
	c.byCode[slices.Index(codes[:], code)].Add(1)
}

func (r *Route) countersOf(tenant fsm.TenantID) *counters {
	if r.counters.Load() == nil {
		r.counters.CompareAndSwap(nil, new([groups]counters))
	}
	return &r.counters.Load()[tenant%groups]
}

// take returns the counts, and resets them.
func (c *counters) take() (n counts) {
	n.served = int64(c.served.Swap(0))
	for i := range c.byCode {
		n.byCode[i] = int64(c.byCode[i].Swap(0))
	}
	for i := range c.byOrigin {
		n.byOrigin[i] = int64(c.byOrigin[i].Swap(0))
	}
	return n
}

// counts are the values of counters.
type counts struct {
	served   int64
	byCode   [len(codes)]int64
	byOrigin [origins]int64
}

func (n *counts) add(other counts) {
	n.served += other.served
	for i := range n.byCode {
		n.byCode[i] += other.byCode[i]
	}
	for i := range n.byOrigin {
		n.byOrigin[i] += other.byOrigin[i]
	}
}

func (n *counts) failed() (sum int64) {
	for _, count := range n.byCode {
		sum += count
	}
	return sum
}

func (n *counts) mostFailed() bool { return n.failed() > n.served }

// faults returns the failures that overload does not explain.
func (n *counts) faults() int64 { return n.failed() - n.byOrigin[Overload] }

// origin returns the most frequent origin of the failures.
func (n *counts) origin() Origin {
	return Origin(slices.Index(n.byOrigin[:], slices.Max(n.byOrigin[:])))
}

// codes returns the codes that have occurred, the most frequent first.
func (n *counts) codes() []string {
	countOf := func(code string) int64 { return n.byCode[slices.Index(codes[:], code)] }
	found := slices.DeleteFunc(slices.Clone(codes[:]), func(code string) bool { return countOf(code) == 0 })
	slices.SortStableFunc(found, func(a, b string) int { return cmp.Compare(countOf(b), countOf(a)) })
	return found
}
