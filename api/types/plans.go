package types

// Plan limits what its tenants may use. A limit of 0 means that the plan sets no limit. The node's settings then still limit
// the TTL and the body size.
type Plan struct {
	// Name identifies the plan in paths. A request may leave it out.
	Name string `json:"name,omitzero" format:"slug"`
	// MonthlyClaims is the number of locks granted per calendar month (UTC).
	MonthlyClaims int64 `json:"monthlyClaims" maximum:"9007199254740991"`
	// RequestsPerSecond is the number of claims that one API key may send per second.
	RequestsPerSecond int64 `json:"requestsPerSecond" maximum:"1000000"`
	// MaxTTLSeconds is the longest time for which a result is kept.
	MaxTTLSeconds int64 `json:"maxTtlSeconds" maximum:"316224000"`
	// MaxBodyBytes is the largest size that a result may have.
	MaxBodyBytes int64 `json:"maxBodyBytes" maximum:"1048576"`

	// MonthlyEvents is the number of events accepted per calendar month (UTC).
	MonthlyEvents int64 `json:"monthlyEvents" maximum:"9007199254740991"`
	// OnExceed says what happens to events beyond MonthlyEvents. With reject, the default, they are refused. With hold, they
	// are kept until they are replayed.
	OnExceed string `json:"onExceed,omitzero" enum:"reject,hold"`
	// EventRetentionDays is how long events are kept.
	EventRetentionDays int64 `json:"eventRetentionDays" maximum:"3660"`
	// PayloadRetentionDays is how long the payloads of events are kept.
	PayloadRetentionDays int64 `json:"payloadRetentionDays" maximum:"3660"`
	// MaxStoredBytes is how much one tenant may store in locks, saved results and events. At the limit, the tenant's
	// delivered and ignored events are evicted. When nothing is left to evict, the tenant gets no new locks or events, but
	// can still renew, release and complete its locks.
	MaxStoredBytes int64 `json:"maxStoredBytes" maximum:"9007199254740991"`
	// MaxEvents is how many events one tenant may store. 0 means the default of 5,000,000.
	MaxEvents int64 `json:"maxEvents,omitzero" maximum:"9007199254740991"`
	// MaxEventBytes is the total size of the events that one tenant may store. 0 means the default of 32 GiB. If this field
	// and MaxEvents are both 0, there is a further limit: delivered and ignored events may use only 256 MiB.
	MaxEventBytes int64 `json:"maxEventBytes,omitzero" maximum:"9007199254740991"`
}

// PlanList has the plans. The built-in plan named unlimited comes first, and the others follow in the order of their names.
type PlanList struct {
	// Plans are all plans. The built-in plan named unlimited comes first, and the others follow in the order of their names.
	Plans []Plan `json:"plans"`
}
