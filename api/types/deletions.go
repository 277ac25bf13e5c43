package types

// NewDeletion deletes the records of one scope whose keys begin with a prefix. It deletes saved results, and locks whose
// lease has expired. It keeps locks whose lease is still running, and everything that is saved after the request.
type NewDeletion struct {
	// Scope is the scope of the records.
	Scope string `json:"scope" required:"true" minBytes:"1" maxBytes:"128"`
	// Prefix selects the keys that begin with this text. It never appears in a log or a response.
	Prefix string `json:"prefix,omitzero" minBytes:"1" maxBytes:"512"`
	// All selects the whole scope, instead of a prefix.
	All bool `json:"all,omitzero"`
	// DryRun counts the records and shows examples, and deletes nothing.
	DryRun bool `json:"dryRun,omitzero"`
}

// Deletion is the progress of deleting a tenant or some of its records. For a dry run, it says what would be deleted.
type Deletion struct {
	// ID identifies the deletion. A dry run has none.
	ID string `json:"id,omitzero"`
	// Tenant is the id of the tenant.
	Tenant string `json:"tenant"`
	// Of says whether the deletion removes the whole tenant, or some of its records.
	Of string `json:"of" enum:"tenant,records"`
	// Status is the state of the deletion. It is `running` until everything is deleted, and then `done`. A dry run has the
	// status `planned`.
	Status string `json:"status" enum:"planned,running,done"`
	// Waiting says why a running deletion is paused, for example because a node has no free disk space. The deletion
	// continues by itself.
	Waiting string `json:"waiting,omitzero"`
	// Records counts the saved results that are deleted so far, or that a dry run would delete.
	Records int64 `json:"records"`
	// Locks counts the locks that are deleted so far, or that a dry run would delete.
	Locks int64 `json:"locks"`
	// Events counts the events that are deleted so far, if the deletion removes a tenant.
	Events int64 `json:"events"`
	// KeptLocks counts the locks that match the prefix, but are kept because their lease is still running. The number is
	// known once the deletion is done, and in a dry run.
	KeptLocks int64 `json:"keptLocks"`
	// Examples are up to ten keys that a dry run would delete.
	Examples []string `json:"examples,omitzero"`
	// More says that a dry run stopped counting early, after about a million records or a few seconds. A real deletion has
	// no such limit.
	More bool `json:"more,omitzero"`
	// StartedAt is when the deletion began.
	StartedAt Time `json:"startedAt,omitzero"`
	// EndedAt is when the deletion finished.
	EndedAt Time `json:"endedAt,omitzero"`
}
