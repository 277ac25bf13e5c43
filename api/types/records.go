package types

import "encoding/json"

// Claim asks for the lock of a record.
type Claim struct {
	// Scope groups keys, such as orders.
	Scope string `json:"scope" required:"true" minBytes:"1" maxBytes:"128"`
	// Key identifies the work within the scope, such as order-2001.
	Key string `json:"key,omitzero" minBytes:"1" maxBytes:"512"`
	// TTLSeconds is how long the result is kept, unless the request that saves it sets another TTL. The default is a day.
	TTLSeconds int64 `json:"ttlSeconds,omitzero" minimum:"1" maximum:"316224000"`
	// Owner names this attempt to claim. If the response is lost, repeat the claim with the same owner to get the same lock.
	Owner string `json:"owner,omitzero" minBytes:"1" maxBytes:"128"`
	// LockMs is the length of the lease, at least 1000. The default is 60000. With 0, the lease never expires.
	LockMs *int64 `json:"lockMs,omitzero" maximum:"86400000"`
	// WaitMs is how long the response may wait for a lock that another client holds.
	WaitMs int64 `json:"waitMs,omitzero" maximum:"30000"`
	// Fingerprint is a hash of your request. A claim of the same key with a different fingerprint is refused.
	Fingerprint string `json:"fingerprint,omitzero" minBytes:"1" maxBytes:"256"`
}

// ClaimResult is the response to a claim. The client holds the lock if Locked is true, and gets the saved result if Cached is
// true. Otherwise another client holds the lock.
type ClaimResult struct {
	// Cached says that the record is completed: do not do the work again.
	Cached bool `json:"cached"`
	// Record is the saved result, if Cached is true.
	Record *Record `json:"record,omitzero"`
	// Locked says that the client got the lock: do the work and save its result.
	Locked bool `json:"locked,omitzero"`

	// Token proves that the client holds the lock. Send it with the result.
	Token string `json:"token,omitzero"`
	// Fence is the fencing token, which rises with each lock. Pass it to the systems that you write to, and have them refuse
	// a write with a smaller fence than they have seen.
	Fence uint64 `json:"fence,omitzero"`
	// LeaseMs is how long the lock protects the client. 0 means that the lease never expires.
	LeaseMs int64 `json:"leaseMs,omitzero"`
	// Takeover says that the lease of an earlier holder expired before a result was saved, and this claim took over the
	// lock. So the work may be done already. It is absent if the cluster cannot tell.
	Takeover *bool `json:"takeover,omitzero"`
	// Takeovers is how often the granted lock has been taken over. It is present only in a takeover, from feature level 5
	// on.
	Takeovers *int64 `json:"takeovers,omitzero"`
	// EarlierAttemptAt is when an earlier holder began its attempt. That attempt may have done the work. Further takeovers
	// report the same time, until a holder renews the lock with newAttempt. The field is present only in a takeover, from
	// feature level 6 on, and only if the time is known.
	EarlierAttemptAt Time `json:"earlierAttemptAt,omitzero"`
	// SoleOwner says that all earlier holders of this lock sent the same owner as this claim. So the client has repeated its
	// own claim, and took the lock over only from itself. If the client never began the work, it may release the lock. It is
	// present only in a takeover, from feature level 6 on.
	SoleOwner bool `json:"soleOwner,omitzero"`
	// EarlierDeclined says that the claim took over a lock whose holder had reported an ordinary error, such as a declined
	// card, by renewing the lock with `declined: true`. From feature level 7 on, the field is present, as true or false,
	// whenever a lock with a fingerprint is granted.
	EarlierDeclined *bool `json:"earlierDeclined,omitzero"`

	// RetryAfterMs is how long to wait before the next claim, if another client holds the lock.
	RetryAfterMs int64 `json:"retryAfterMs,omitzero"`
	// LeaseRemainingMs is how long the other client's lease still lasts. It is absent if that lease never expires.
	LeaseRemainingMs int64 `json:"leaseRemainingMs,omitzero"`
	// Fingerprint is the fingerprint of the claim that got the lock.
	Fingerprint string `json:"fingerprint,omitzero"`
	// Ignored is present if the request had unknown fields or parameters.
	Ignored *IgnoredFields `json:"ignored,omitzero"`
}

// IgnoredFields names the parts of a request that had no effect, because the API does not know them.
type IgnoredFields struct {
	// Names are the unknown fields and parameters, spelled as in the header Syllecta-Ignored.
	Names []string `json:"names"`
	// Known are the names that the request may have.
	Known []string `json:"known"`
}

// Record is a saved result.
type Record struct {
	// Status is the HTTP status that was saved.
	Status int64 `json:"status"`
	// Headers are the headers, exactly as they were saved.
	Headers json.RawMessage `json:"headers" format:"headers"`
	// Body is the body, exactly as it was saved.
	Body json.RawMessage `json:"body"`
	// CreatedAt is when the result was saved.
	CreatedAt Time `json:"createdAt"`
	// ExpiresAt is when the result is deleted.
	ExpiresAt Time `json:"expiresAt"`
	// Fingerprint is the fingerprint of the claim that got the lock.
	Fingerprint string `json:"fingerprint,omitzero"`
}

// Completion saves the result of the work and ends the lock. Without Body, the result is null.
type Completion struct {
	// Scope is the scope of the claim.
	Scope string `json:"scope" required:"true" minBytes:"1" maxBytes:"128"`
	// Key is the key of the claim.
	Key string `json:"key,omitzero" minBytes:"1" maxBytes:"512"`
	// Token is the token of the lock. If you send it, the result is refused after another claim has taken over the lock.
	Token string `json:"token,omitzero" format:"token"`
	// Status is an HTTP status. The default is 200.
	Status int64 `json:"status,omitzero" minimum:"100" maximum:"599"`
	// Headers are an object of strings or lists of strings, with at most 64 fields and 8 KiB.
	Headers json.RawMessage `json:"headers,omitzero" format:"headers"`
	// Body is the result: any JSON value, which comes back byte for byte.
	Body json.RawMessage `json:"body,omitzero"`
	// TTLSeconds is how long the result is kept. The default is the claim's TTL.
	TTLSeconds int64 `json:"ttlSeconds,omitzero" minimum:"1" maximum:"316224000"`
	// IfState saves the result only if the record has this state; otherwise the response is 409. For example, send `lapsed`
	// when you complete a record whose lease has expired. Then you cannot end the lock of a client that has just taken it
	// over. If the same result is already saved, the request succeeds in spite of this field.
	IfState string `json:"ifState,omitzero" enum:"absent,locked,lapsed"`
}

// Result is the part of a Completion that the holder of a lock chooses.
type Result struct {
	// Status is an HTTP status. The default is 200.
	Status int64 `json:"status,omitzero"`
	// Headers are an object of strings or lists of strings.
	Headers json.RawMessage `json:"headers,omitzero"`
	// Body is any JSON value. The default is null.
	Body json.RawMessage `json:"body,omitzero"`
	// TTLSeconds is how long the result is kept. The default is the claim's TTL.
	TTLSeconds int64 `json:"ttlSeconds,omitzero"`
}

// Completed is the response to a request that has saved a result.
type Completed struct {
	// OK is always true.
	OK bool `json:"ok"`
	// ExpiresAt is when the result is deleted.
	ExpiresAt Time `json:"expiresAt"`
	// Ignored is present if the request had unknown fields or parameters.
	Ignored *IgnoredFields `json:"ignored,omitzero"`
}

// RecordQuery selects a record to read.
type RecordQuery struct {
	// Scope groups keys, such as orders.
	Scope string `json:"scope" required:"true" minBytes:"1" maxBytes:"128"`
	// Key identifies the work within the scope, such as order-2001.
	Key string `json:"key,omitzero" minBytes:"1" maxBytes:"512"`
	// Consistency can be set to `stale`, which lets any node respond from its own state. That state can be out of date.
	Consistency string `json:"consistency,omitzero" enum:"stale"`
}

// RecordState is the response to reading a record. A read changes nothing.
type RecordState struct {
	// Cached says that the record is completed.
	Cached bool `json:"cached"`
	// Record is the saved result, if Cached is true.
	Record *Record `json:"record,omitzero"`
	// State says whether the record is absent, is locked, has a lock whose lease has expired (lapsed), or is completed.
	State string `json:"state" enum:"absent,locked,lapsed,completed"`
	// Fingerprint is the fingerprint of the claim that got the lock.
	Fingerprint string `json:"fingerprint,omitzero"`
	// Owner is the owner that the claim named, if any.
	Owner string `json:"owner,omitzero"`
	// Fence is the fencing token of the lock. For a completed record, it is the fencing token of its last lock, if known.
	Fence uint64 `json:"fence,omitzero"`
	// Takeovers is how often the lock was taken over, if known. If it is above 0, the work may have run twice.
	Takeovers *int64 `json:"takeovers,omitzero"`
	// LeaseRemainingMs is how long the lease still lasts. It is absent if the lease never expires.
	LeaseRemainingMs int64 `json:"leaseRemainingMs,omitzero"`
	// ExpiresAt is when the record is deleted.
	ExpiresAt Time `json:"expiresAt,omitzero"`
	// EarlierHolder is the holder who lost the lock in the latest takeover. It is present only if that takeover happened at
	// feature level 6 or later.
	EarlierHolder *Holder `json:"earlierHolder,omitzero"`
	// Ignored is present if the request had unknown fields or parameters.
	Ignored *IgnoredFields `json:"ignored,omitzero"`
}

// Holder is a client that had a lock, and whose lease expired before it saved a result.
type Holder struct {
	// Owner is the owner that the holder's claim named, if any.
	Owner string `json:"owner,omitzero"`
	// Fence is the fencing token that the holder got with the lock.
	Fence uint64 `json:"fence"`
	// LockedAt is when the holder got the lock.
	LockedAt Time `json:"lockedAt"`
}

// RecordName selects a record to delete. The fields can be sent in the body, or as parameters of the URL.
type RecordName struct {
	_ struct{} `body:"optional"`

	// Scope groups keys, such as orders.
	Scope string `json:"scope,omitzero" minBytes:"1" maxBytes:"128"`
	// Key identifies the work within the scope, such as order-2001.
	Key string `json:"key,omitzero" minBytes:"1" maxBytes:"512"`
	// IfState deletes the record only if it has this state; otherwise the response is 409 conflict. For example, send
	// `lapsed` when you delete a lock whose lease has expired. Then you cannot delete the lock of a client that has just
	// taken it over.
	IfState string `json:"ifState,omitzero" enum:"locked,lapsed,completed"`
}

// Deleted confirms that the record does not exist any more.
type Deleted struct {
	// OK is always true.
	OK bool `json:"ok"`
	// Existed says whether there was a result or a lock.
	Existed bool `json:"existed"`
	// Ignored is present if the request had unknown fields or parameters.
	Ignored *IgnoredFields `json:"ignored,omitzero"`
}

// HeldLock is a lock that the client renews or releases.
type HeldLock struct {
	// Scope is the scope of the claim.
	Scope string `json:"scope" required:"true" minBytes:"1" maxBytes:"128"`
	// Key is the key of the claim.
	Key string `json:"key,omitzero" minBytes:"1" maxBytes:"512"`
	// Token is the token of the lock.
	Token string `json:"token" required:"true" format:"token"`
	// LockMs is the length of the new lease. The default is the length of the previous lease.
	LockMs *int64 `json:"lockMs,omitzero" maximum:"86400000"`
	// NewAttempt is for a renewal. It says that the holder begins the work now, after making sure that no earlier attempt
	// did it. The claim that next takes over the lock gets the time of this renewal as earlierAttemptAt. Older servers
	// refuse the field, so send it only if the response to the claim had earlierAttemptAt, which shows that the server
	// supports it.
	NewAttempt bool `json:"newAttempt,omitzero"`
	// Declined is for a renewal. It says that the work has ended with an ordinary error, such as a declined card, rather
	// than with an unknown outcome. The claim that next takes over the lock gets earlierDeclined, unless the holder first
	// claims again or sends newAttempt. Send it only if the response to the claim had earlierDeclined.
	Declined bool `json:"declined,omitzero"`
}

// RenewedLock is a lock whose lease begins anew.
type RenewedLock struct {
	// OK is always true.
	OK bool `json:"ok"`
	// LeaseMs is how long the lock protects the client. 0 means that the lease never expires.
	LeaseMs int64 `json:"leaseMs"`
	// Ignored is present if the request had unknown fields or parameters.
	Ignored *IgnoredFields `json:"ignored,omitzero"`
}

// LockQuery selects locks or completed records.
type LockQuery struct {
	// Scope selects the records of one scope.
	Scope string `json:"scope,omitzero" minBytes:"1" maxBytes:"128"`
	// State selects locks whose lease has expired (`lapsed`), locks whose lease still lasts (`locked`), or completed
	// records. The value `any` selects all of them, and a page then has up to Limit locks and as many completed records. The
	// default is `any` if the query has Since, Until, Status or TakenOver, and `lapsed` otherwise.
	State string `json:"state,omitzero" enum:"lapsed,locked,completed,any"`
	// Limit is the largest number of records on the page. The default is 100.
	Limit int64 `json:"limit,omitzero" minimum:"1" maximum:"1000"`
	// Cursor is the Cursor of the previous page. The default is the first page.
	Cursor string `json:"cursor,omitzero" minBytes:"1" maxBytes:"2048"`
	// Prefix selects the keys that begin with this text. Send at most one of Prefix, Key and IdempotencyKey.
	Prefix string `json:"prefix,omitzero" minBytes:"1" maxBytes:"512"`
	// Key selects the records with exactly this key, in any scope.
	Key string `json:"key,omitzero" minBytes:"1" maxBytes:"512"`
	// IdempotencyKey selects the records that the client libraries' HTTP middleware has stored for this value of the
	// Idempotency-Key header, whichever customer (principal) sent it. A search of all scopes may skip a scope that also has
	// keys from outside the middleware. To search such a scope, send Scope.
	IdempotencyKey string `json:"idempotencyKey,omitzero" minBytes:"1" maxBytes:"512"`
	// Since selects the results that were saved, and the locks that were granted, at or after this time. A date stands for
	// the start of that day.
	Since string `json:"since,omitzero" format:"dateOrTime"`
	// Until selects the results that were saved, and the locks that were granted, before this time. A date includes that
	// whole day.
	Until string `json:"until,omitzero" format:"dateOrTime"`
	// Status selects completed records by their saved status: 402, 4xx, 400-499, or 400+ for 400 and above.
	Status string `json:"status,omitzero" minBytes:"1" maxBytes:"16"`
	// TakenOver selects the records whose lock was taken over. For these records, the work may have run twice.
	TakenOver bool `json:"takenOver,omitzero"`
}

// Filtered reports whether the query has a filter for time, status or takeover, and so is a search.
func (q LockQuery) Filtered() bool {
	return q.Since != "" || q.Until != "" || q.Status != "" || q.TakenOver
}

// LockList is a page of locks or completed records.
type LockList struct {
	// Records are the selected locks.
	Records []Lock `json:"records"`
	// Completed are the selected completed records.
	Completed []CompletedRecord `json:"completed,omitzero"`
	// Cursor selects the next page, which may be empty. It is absent on the last page.
	Cursor string `json:"cursor,omitzero"`
	// Searched is how many records were compared with the filters Since, Until, Status and TakenOver for this page. It is
	// absent if the query has none of these filters, or if the server does not support them.
	Searched *int64 `json:"searched,omitzero"`
}

// Lock is a record without a result.
type Lock struct {
	// Scope is the record's scope.
	Scope string `json:"scope"`
	// Key is the record's key.
	Key string `json:"key"`
	// State says whether the lease still lasts (locked), or has expired (lapsed).
	State string `json:"state" enum:"lapsed,locked"`
	// Fence is the fencing token that the holder got with the lock.
	Fence uint64 `json:"fence"`
	// Owner is the owner that the claim named, if any.
	Owner string `json:"owner,omitzero"`
	// Fingerprint is the fingerprint of the claim, if it had one.
	Fingerprint string `json:"fingerprint,omitzero"`
	// LockedAt is when the lock was granted.
	LockedAt Time `json:"lockedAt"`
	// LeaseEndsAt is when the lease expires.
	LeaseEndsAt Time `json:"leaseEndsAt,omitzero"`
	// ExpiresAt is when the lock is deleted.
	ExpiresAt Time `json:"expiresAt,omitzero"`
	// Takeovers is how often the lock was taken over, if known. If it is above 0, the work may have run twice.
	Takeovers *int64 `json:"takeovers,omitzero"`
	// EarlierHolder is the holder who lost the lock in the latest takeover. It is present only if that takeover happened at
	// feature level 6 or later.
	EarlierHolder *Holder `json:"earlierHolder,omitzero"`
}

// CompletedRecord is a saved result without its headers and body.
type CompletedRecord struct {
	// Scope is the record's scope.
	Scope string `json:"scope"`
	// Key is the record's key.
	Key string `json:"key"`
	// Fence is the fencing token of the record's last lock, if known.
	Fence uint64 `json:"fence,omitzero"`
	// Owner is the owner that the claim named, if any.
	Owner string `json:"owner,omitzero"`
	// Fingerprint is the fingerprint of the claim, if it had one.
	Fingerprint string `json:"fingerprint,omitzero"`
	// ExpiresAt is when the record is deleted.
	ExpiresAt Time `json:"expiresAt"`
	// Status is the HTTP status that was saved.
	Status int64 `json:"status"`
	// CreatedAt is when the result was saved.
	CreatedAt Time `json:"createdAt"`
	// Takeovers is how often the lock was taken over, if known. If it is above 0, the work may have run twice.
	Takeovers *int64 `json:"takeovers,omitzero"`
	// EarlierHolder is the holder who lost the lock in the latest takeover. It is present only if that takeover happened at
	// feature level 6 or later.
	EarlierHolder *Holder `json:"earlierHolder,omitzero"`
}

// ScopeQuery selects a page of scopes.
type ScopeQuery struct {
	// Limit is the largest number of scopes on the page. The default is 100.
	Limit int64 `json:"limit,omitzero" minimum:"1" maximum:"1000"`
	// Cursor is the Cursor of the previous page. The default is the first page.
	Cursor string `json:"cursor,omitzero" minBytes:"1" maxBytes:"1024"`
}

// ScopeList is a page of scopes.
type ScopeList struct {
	// Scopes are in the order of their names.
	Scopes []Scope `json:"scopes"`
	// Cursor selects the next page, which may be empty. It is absent on the last page.
	Cursor string `json:"cursor,omitzero"`
}

// Scope groups the keys of records.
type Scope struct {
	// Name is the scope of the records.
	Name string `json:"name"`
}

// ClaimBatch has claims that are committed together.
type ClaimBatch struct {
	// Records are 1 to 256 claims.
	Records []Claim `json:"records" required:"true" maxItems:"256"`
}

// ClaimBatchResult is the response to a batch of claims.
type ClaimBatchResult struct {
	// Results are in the order of the claims.
	Results []BatchResult `json:"results"`
	// Ignored is present if the request had unknown fields or parameters.
	Ignored *IgnoredFields `json:"ignored,omitzero"`
}

// BatchResult is the response to one claim of a batch. It is the response that the claim would get as a request of its own.
type BatchResult struct {
	_ struct{} `oneOf:"fields"`

	ClaimResult
	// Problem says why the claim was refused. It is nil if there is a ClaimResult.
	Problem *Problem
}

// UnmarshalJSON reads a Problem if the object has a code, and otherwise a ClaimResult.
func (r *BatchResult) UnmarshalJSON(b []byte) error {
	*r = BatchResult{}
	var p Problem
	if err := json.Unmarshal(b, &p); err != nil {
		return err
	}
	if p.Code != "" {
		r.Problem = &p
		return nil
	}
	return json.Unmarshal(b, &r.ClaimResult)
}
