package types

// UsageQuery selects the days for which usage is reported.
type UsageQuery struct {
	// From is the first day (UTC). The default is the first day of the month that contains To.
	From string `json:"from,omitzero" format:"date"`
	// To is the last day, inclusive. The default is today. A request can cover at most 400 days.
	To string `json:"to,omitzero" format:"date"`
	// Hours includes hourly usage for the last 24 hours, when you retrieve the usage of one tenant.
	Hours bool `json:"hours,omitzero"`
}

// Usage is a tenant's usage.
type Usage struct {
	// Month is the usage that counts against the limits of the current month.
	Month MonthUsage `json:"month"`
	// Days are the daily counts for the requested period. Days without usage are omitted.
	Days []DayUsage `json:"days"`
	// Hours are the hourly counts for the last 24 hours, including hours without usage. They are included only with `hours=true`.
	Hours []HourUsage `json:"hours,omitzero"`
	// Total is the total for the requested period.
	Total UsageCounts `json:"total"`
}

// UsageList contains the usage of all tenants, oldest tenant first.
type UsageList struct {
	// Tenants are the tenants, oldest first, including those without usage.
	Tenants []TenantUsage `json:"tenants"`
}

// TenantUsage is the usage of one tenant.
type TenantUsage struct {
	// ID is the tenant's id.
	ID string `json:"id"`
	// Slug is the tenant's slug.
	Slug string `json:"slug"`
	// Total is the total for the requested period.
	Total UsageCounts `json:"total"`
	// StoredBytes is the current size of the tenant's locks, results and events, regardless of the requested period.
	StoredBytes *int64 `json:"storedBytes,omitzero"`
}

// DayUsage is the usage on one day (UTC).
type DayUsage struct {
	// Day is the day, such as `2026-11-29`.
	Day string `json:"day"`
	UsageCounts
}

// HourUsage is the usage in one hour.
type HourUsage struct {
	// At is the start of the hour.
	At Time `json:"at"`
	UsageCounts
}

// UsageCounts are the usage counters that are recorded per day and per hour.
type UsageCounts struct {
	// Claims is the number of granted locks, plus the number of results that were saved without a lock.
	Claims int64 `json:"claims"`
	// Replays is the number of claims that returned a saved result.
	Replays int64 `json:"replays"`
	// Conflicts is the number of claims that found the record locked by another client, or found that the key was used for a
	// different request.
	Conflicts int64 `json:"conflicts"`
	// Rejected is the number of claims and events that were rejected because they exceeded a limit, or because the tenant was
	// suspended. It includes claims rejected by the plan's rate limit.
	Rejected int64 `json:"rejected"`
	// Events is the number of events that were accepted.
	Events int64 `json:"events"`
	// Duplicates is the number of duplicate events that providers sent.
	Duplicates int64 `json:"duplicates"`
	// Deliveries is the number of events that were delivered.
	Deliveries int64 `json:"deliveries"`
	// DeliveryFailures is the number of delivery attempts that failed.
	DeliveryFailures int64 `json:"delivery_failures"`
}

// MonthUsage is a tenant's usage and limits for a calendar month (UTC). A limit of 0 means unlimited.
type MonthUsage struct {
	// Month is the month, such as `2026-11`.
	Month string `json:"month"`
	// Claims is the number of granted locks, plus the number of results that were saved without a lock.
	Claims int64 `json:"claims"`
	// Limit is the monthly limit for Claims.
	Limit int64 `json:"limit"`
	// ResetsAt is when the next month begins.
	ResetsAt Time `json:"resetsAt,omitzero"`
	// Events is the number of events that were accepted.
	Events int64 `json:"events"`
	// EventLimit is the monthly limit for Events.
	EventLimit int64 `json:"eventLimit"`
	// StoredBytes is the combined size of all locks, results and events. A lock counts as 128 bytes plus its scope, key, owner and
	// fingerprint. An expired record still counts for up to an hour.
	StoredBytes int64 `json:"storedBytes"`
	// ReclaimableBytes is the part of StoredBytes that is used by delivered and ignored events. When the tenant reaches its
	// storage limit, these events are evicted, oldest first.
	ReclaimableBytes int64 `json:"reclaimableBytes,omitzero"`
	// StoredBytesLimit is the limit for StoredBytes.
	StoredBytesLimit int64 `json:"storedBytesLimit"`
}
