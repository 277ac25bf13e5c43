package types

// AuditQuery selects a page of the audit log.
type AuditQuery struct {
	// After is the Seq of the entry before the page. The default is the first page.
	After int64 `json:"after,omitzero" maximum:"9007199254740991"`
	// Limit is the largest number of entries. The default is 100.
	Limit int64 `json:"limit,omitzero" minimum:"1" maximum:"1000"`
	// Order is asc for the oldest entries first, which is the default, or desc for the newest.
	Order string `json:"order,omitzero" enum:"asc,desc"`
	// Before is the Seq of the entry that follows those on the page. The default is the end of the log.
	Before int64 `json:"before,omitzero" minimum:"1" maximum:"9007199254740991"`
	// Tenant selects changes of this tenant, and of its keys, sources and events. It is a slug or an id.
	Tenant string `json:"tenant,omitzero" minBytes:"1" maxBytes:"64"`
	// Actor selects changes by this API key, by admin, or by cluster.
	Actor string `json:"actor,omitzero" minBytes:"1" maxBytes:"64"`
	// Key selects changes of the records with this key, in any scope, whether the entry holds the key or its keyed hash.
	Key string `json:"key,omitzero" minBytes:"1" maxBytes:"512"`
}

// AuditPage has entries of the audit log, in the order of the query.
type AuditPage struct {
	// Entries are the changes on this page.
	Entries []AuditEntry `json:"entries"`
	// Total is the number of entries in the whole log.
	Total uint64 `json:"total"`
	// VerifiedThrough is the last entry up to which the leader has found the hash chain intact. Anything below Total means damage.
	// Only the first page of GET /v1/admin/audit has it.
	VerifiedThrough *uint64 `json:"verifiedThrough,omitzero"`
	// Next is the After of the next page, or its Before if the newest entries come first. The last page has none.
	Next uint64 `json:"next,omitzero"`
}

// AuditEntry is a change of anything but records, or of a record by an admin or in the Backoffice: who made it, and what changed.
type AuditEntry struct {
	// Seq numbers the entries: 1, 2, 3…
	Seq uint64 `json:"seq"`
	// Index is the position of the change in the Raft log.
	Index uint64 `json:"index"`
	// At is when the change was made.
	At Time `json:"at"`
	// Actor is the id of the API key or sign-in link that made the change, or admin.
	Actor string `json:"actor"`
	// ActorName is the name of that key and the end of its secret, if it still exists, or who the link was for.
	ActorName string `json:"actorName,omitzero"`
	// Role is tenant, admin or cluster.
	Role string `json:"role"`
	// RequestID is the id of the request that made the change.
	RequestID string `json:"requestId"`
	// Address is the IP address from which the request came.
	Address string `json:"address"`
	// Tenant is the id of the tenant that the change is about, or empty.
	Tenant string `json:"tenant"`
	// Action is what was done, such as tenant.update.
	Action string `json:"action"`
	// Target is the id or the name of what was changed.
	Target string `json:"target"`
	// TargetName is the slug of that tenant, or the name of that key or source, if it still exists.
	TargetName string `json:"targetName,omitzero"`
	// Changes are the fields that changed. Secrets are left out.
	Changes []AuditChange `json:"changes"`
	// Hash is the SHA-256 of this entry and of the hash before it, in hexadecimal. Only admins get it.
	Hash string `json:"hash,omitzero"`
}

// AuditChange is a field that changed.
type AuditChange struct {
	// Member is the field's name.
	Member string `json:"member"`
	// Before is the old value. It is empty if there was none.
	Before string `json:"before"`
	// After is the new value. It is empty if there is none.
	After string `json:"after"`
}
