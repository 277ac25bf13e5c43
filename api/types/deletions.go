package types

// NewDeletion deletes the saved results and lapsed locks that a scope has now, if their keys have a prefix. Live locks stay, and so does
// all that is saved later.
type NewDeletion struct {
	// Scope is the scope of the records.
	Scope string `json:"scope" required:"true" minBytes:"1" maxBytes:"128"`
	// Prefix is what the keys begin with. No log and no response repeats it.
	Prefix string `json:"prefix,omitzero" minBytes:"1" maxBytes:"512"`
	// All selects the whole scope, instead of a prefix.
	All bool `json:"all,omitzero"`
	// DryRun counts the records and shows examples, and deletes nothing.
	DryRun bool `json:"dryRun,omitzero"`
}

// Deletion is the progress of deleting a tenant or records, or the result of a dry run.
type Deletion struct {
	// ID identifies the deletion. A dry run has none.
	ID string `json:"id,omitzero"`
	// Tenant is the id of the tenant.
	Tenant string `json:"tenant"`
	// Of is what the deletion removes: the whole tenant, or some of its records.
	Of string `json:"of" enum:"tenant,records"`
	// Status is running until all is deleted, and then done. A dry run is planned.
	Status string `json:"status" enum:"planned,running,done"`
	// Waiting says why a running deletion pauses, such as for a node without free disk space. The deletion goes on by itself.
	Waiting string `json:"waiting,omitzero"`
	// Records counts the saved results that are deleted so far, or that a dry run would delete.
	Records int64 `json:"records"`
	// Locks counts the locks in the same way.
	Locks int64 `json:"locks"`
	// Events counts the events of a tenant in the same way.
	Events int64 `json:"events"`
	// KeptLocks counts the live locks with the prefix, which stay. It is known once the deletion is done, and in a dry run.
	KeptLocks int64 `json:"keptLocks"`
	// Examples are up to ten keys that a dry run would delete.
	Examples []string `json:"examples,omitzero"`
	// More says that a dry run has stopped counting, after about a million records or some seconds. The deletion has no such limit.
	More bool `json:"more,omitzero"`
	// StartedAt is when the deletion began.
	StartedAt Time `json:"startedAt,omitzero"`
	// EndedAt is when the deletion was done.
	EndedAt Time `json:"endedAt,omitzero"`
}
