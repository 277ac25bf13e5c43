package types

// LapsedLocks names the lapsed locks to release.
type LapsedLocks struct {
	// Scope is the scope of the locks.
	Scope string `json:"scope" required:"true" minBytes:"1" maxBytes:"128"`
	// Locks are the locks, as `GET /v1/records` has listed them.
	Locks []ListedLock `json:"locks" required:"true" maxItems:"1000"`
}

// ListedLock identifies a lock by three fields from `GET /v1/records`.
type ListedLock struct {
	// Key is the record's key.
	Key string `json:"key" required:"true" minBytes:"1" maxBytes:"512"`
	// Fence is the lock's fencing token. It changes when the lock is taken over.
	Fence int64 `json:"fence" required:"true" minimum:"1" maximum:"9007199254740991"`
	// LeaseEndsAt is when the lease expired. It changes when the lock is renewed.
	LeaseEndsAt string `json:"leaseEndsAt" required:"true" format:"dateOrTime"`
}

// ReleasedLocks reports how many lapsed locks were released.
type ReleasedLocks struct {
	// OK is always true.
	OK bool `json:"ok"`
	// Released is the number of locks that this request released.
	Released int64 `json:"released"`
}
