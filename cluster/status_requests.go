package cluster

import (
	"time"

	"github.com/syllecta/syllecta/fsm"
)

// RequestFacts describe how a node's API has recently served its tenants. They are zero for releases before 0.11.0. The
// slices are read-only.
type RequestFacts struct {
	Failing FailingRequests
	// ServedTenants lists up to two tenants whose requests succeed. Two are enough to show that the node serves somebody
	// other than any given tenant.
	ServedTenants []fsm.TenantID
	ExpiredKeys   []ExpiredKeyUse
}

// FailingRequests describes the route on which most requests fail. It is zero unless a route exceeds the API's threshold.
type FailingRequests struct {
	Route string // such as "POST /v1/record"
	// Failed and Total count only the requests of the affected tenants.
	Failed, Total int64
	Codes         []string      // the error codes, the most frequent first
	SinceLast     time.Duration // the time since the latest failure
	OtherRoutes   int           // how many more routes exceed the threshold
	// Isolated says that a single client may have caused all failures. Tenant is that client, or 0 for unverified webhooks.
	Isolated bool
	Tenant   fsm.TenantID
	// Overloaded says that the failures are claims beyond the cluster's capacity, and that other claims are served.
	Overloaded bool
}

// ExpiredKeyUse says when a node last rejected a request because its API key had expired.
type ExpiredKeyUse struct {
	Tenant   fsm.TenantID
	Key      string // the key's PublicID
	LastAtMs int64  // by the cluster clock, converted to Unix milliseconds
}
