package types

// AuditQuery selects a page of the audit log.
type AuditQuery struct {
	// After selects the entries whose Seq is greater than this number. The default is the start of the log.
	After int64 `json:"after,omitzero" maximum:"9007199254740991"`
	// Limit is the largest number of entries on the page. The default is 100.
	Limit int64 `json:"limit,omitzero" minimum:"1" maximum:"1000"`
	// Order is the order of the entries: asc, the default, for the oldest first, or desc for the newest first.
	Order string `json:"order,omitzero" enum:"asc,desc"`
	// Before selects the entries whose Seq is less than this number. The default is the end of the log.
	Before int64 `json:"before,omitzero" minimum:"1" maximum:"9007199254740991"`
	// Tenant selects changes of this tenant, and of its keys, sources and events. It is a slug or an id.
	Tenant string `json:"tenant,omitzero" minBytes:"1" maxBytes:"64"`
	// Actor selects the changes that one actor made. It is the id of an API key, the id of a sign-in link, or one of the
	// words admin and cluster.
	Actor string `json:"actor,omitzero" minBytes:"1" maxBytes:"64"`
	// Key selects changes of the records with this key, in any scope. It also finds entries that hold a keyed hash (HMAC) of
	// the key instead of the key itself.
	Key string `json:"key,omitzero" minBytes:"1" maxBytes:"512"`
}

// AuditPage has entries of the audit log, in the order of the query.
type AuditPage struct {
	// Entries are the changes on this page.
	Entries []AuditEntry `json:"entries"`
	// Total is the number of entries in the whole log.
	Total uint64 `json:"total"`
	// VerifiedThrough is the Seq of the last entry up to which the leader has verified the hash chain. A number below Total
	// means that the log is damaged. Only the first page of GET /v1/admin/audit has this field.
	VerifiedThrough *uint64 `json:"verifiedThrough,omitzero"`
	// Next selects the next page. Send it as After if the order is asc, or as Before if the order is desc. It is absent on
	// the last page.
	Next uint64 `json:"next,omitzero"`
}

// AuditEntry says who made a change, and what changed. Changes of records are logged only if an admin made them, or if they
// were made in the Backoffice.
type AuditEntry struct {
	// Seq numbers the entries: 1, 2, 3…
	Seq uint64 `json:"seq"`
	// Index is the position of the change in the Raft log.
	Index uint64 `json:"index"`
	// At is when the change was made.
	At Time `json:"at"`
	// Actor is the id of the API key or sign-in link that made the change. For a change by the admin, it is the word admin.
	Actor string `json:"actor"`
	// ActorName is the name of the actor's API key, together with the last characters of its secret, if the key still
	// exists. For a sign-in link, it is the name of the person for whom the link was made.
	ActorName string `json:"actorName,omitzero"`
	// Role is the actor's role: tenant, admin or cluster.
	Role string `json:"role"`
	// RequestID is the id of the request that made the change.
	RequestID string `json:"requestId"`
	// Address is the IP address from which the request came.
	Address string `json:"address"`
	// Tenant is the id of the tenant that the change is about, or empty.
	Tenant string `json:"tenant"`
	// Action names the kind of change, such as tenant.update.
	Action string `json:"action"`
	// Target is the id or the name of the changed object.
	Target string `json:"target"`
	// TargetName is the target's slug if it is a tenant, or its name if it is an API key or a source. It is absent if the
	// target does not exist any more.
	TargetName string `json:"targetName,omitzero"`
	// Changes are the fields that changed. Secrets are left out.
	Changes []AuditChange `json:"changes"`
	// Hash is the SHA-256 over this entry together with the previous entry's hash, in hexadecimal. Only admins get it.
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
