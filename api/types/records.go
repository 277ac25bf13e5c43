package types

import "encoding/json"

// Claim asks for the lock of a record.
type Claim struct {
	// Scope groups keys, such as orders.
	Scope string `json:"scope" required:"true" minBytes:"1" maxBytes:"128"`
	// Key identifies the work within the scope, such as order-2001.
	Key string `json:"key,omitzero" minBytes:"1" maxBytes:"512"`
	// TTLSeconds is how long the result is kept, unless the PUT says it. The default is a day.
	TTLSeconds int64 `json:"ttlSeconds,omitzero" minimum:"1" maximum:"316224000"`
	// Owner names this attempt. If a response got lost, the same owner gets the same lock again.
	Owner string `json:"owner,omitzero" minBytes:"1" maxBytes:"128"`
	// LockMs is the length of the lease, 1000 or more. The default is 60000; 0 is for ever.
	LockMs *int64 `json:"lockMs,omitzero" maximum:"86400000"`
	// WaitMs is how long the response may wait for a lock that another client holds.
	WaitMs int64 `json:"waitMs,omitzero" maximum:"30000"`
	// Fingerprint is a hash of your request. A claim with another one is refused.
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
	// Fence is the fencing token, which rises with each lock. Let the systems to which you write refuse smaller ones.
	Fence uint64 `json:"fence,omitzero"`
	// LeaseMs is how long the lock protects the client. 0 is for ever.
	LeaseMs int64 `json:"leaseMs,omitzero"`
	// Takeover says that an earlier holder let the lock lapse, so the work may be done already. It is absent if the cluster cannot tell.
	Takeover *bool `json:"takeover,omitzero"`
	// Takeovers is how often the granted lock was taken over. Only a takeover has it, from feature level 5 on.
	Takeovers *int64 `json:"takeovers,omitzero"`
	// EarlierAttemptAt is when the attempt began that may have done the work. Only a takeover has it, from feature level 6 on, and only
	// if the time is known. A takeover keeps the time of the lapsed lock, until a holder renews with newAttempt.
	EarlierAttemptAt Time `json:"earlierAttemptAt,omitzero"`
	// SoleOwner says that all holders of this lock had the claim's owner, so the claim took over only from its own repetitions. If that
	// owner never began the work, it may release the lock. Only a takeover has it, from feature level 6 on.
	SoleOwner bool `json:"soleOwner,omitzero"`
	// EarlierDeclined says that the claim took over a lock whose holder had renewed with declined. Each grant of a lock with a
	// fingerprint has it, from feature level 7 on.
	EarlierDeclined *bool `json:"earlierDeclined,omitzero"`

	// RetryAfterMs is how long to wait before the next claim, if another client holds the lock.
	RetryAfterMs int64 `json:"retryAfterMs,omitzero"`
	// LeaseRemainingMs is how long the lock still protects the other client, unless that is for ever.
	LeaseRemainingMs int64 `json:"leaseRemainingMs,omitzero"`
	// Fingerprint is that of the claim that got the lock.
	Fingerprint string `json:"fingerprint,omitzero"`
}

// Record is a saved result.
type Record struct {
	// Status is the HTTP status that was saved.
	Status int64 `json:"status"`
	// Headers are exactly as they were saved.
	Headers json.RawMessage `json:"headers" format:"headers"`
	// Body is exactly as it was saved.
	Body json.RawMessage `json:"body"`
	// CreatedAt is when the result was saved.
	CreatedAt Time `json:"createdAt"`
	// ExpiresAt is when the result is deleted.
	ExpiresAt Time `json:"expiresAt"`
	// Fingerprint is that of the claim that got the lock.
	Fingerprint string `json:"fingerprint,omitzero"`
}

// Completion saves the result of the work and ends the lock. Without Body, the result is null.
type Completion struct {
	// Scope is that of the claim.
	Scope string `json:"scope" required:"true" minBytes:"1" maxBytes:"128"`
	// Key is that of the claim.
	Key string `json:"key,omitzero" minBytes:"1" maxBytes:"512"`
	// Token is that of the lock. With it, a result is refused if the lock was taken over.
	Token string `json:"token,omitzero" format:"token"`
	// Status is an HTTP status. The default is 200.
	Status int64 `json:"status,omitzero" minimum:"100" maximum:"599"`
	// Headers are an object of strings or lists of strings, with at most 64 fields and 8 KiB.
	Headers json.RawMessage `json:"headers,omitzero" format:"headers"`
	// Body is the result: any JSON value, which comes back byte for byte.
	Body json.RawMessage `json:"body,omitzero"`
	// TTLSeconds is how long the result is kept. The default is that of the claim.
	TTLSeconds int64 `json:"ttlSeconds,omitzero" minimum:"1" maximum:"316224000"`
	// IfState saves the result only if the record has this state; otherwise the response is 409. With lapsed, a client that has just
	// taken over keeps its lock. Saving the same result again still succeeds.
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
	// TTLSeconds is how long the result is kept. The default is that of the claim.
	TTLSeconds int64 `json:"ttlSeconds,omitzero"`
}

// Completed is the response to a result that is saved.
type Completed struct {
	// OK is always true.
	OK bool `json:"ok"`
	// ExpiresAt is when the result is deleted.
	ExpiresAt Time `json:"expiresAt"`
}

// RecordQuery selects a record to read.
type RecordQuery struct {
	// Scope groups keys, such as orders.
	Scope string `json:"scope" required:"true" minBytes:"1" maxBytes:"128"`
	// Key identifies the work within the scope, such as order-2001.
	Key string `json:"key,omitzero" minBytes:"1" maxBytes:"512"`
	// Consistency lets any node respond with its own state, which can be old.
	Consistency string `json:"consistency,omitzero" enum:"stale"`
}

// RecordState is what a read finds. It changes nothing.
type RecordState struct {
	// Cached says that the record is completed.
	Cached bool `json:"cached"`
	// Record is the saved result, if Cached is true.
	Record *Record `json:"record,omitzero"`
	// State says whether the record is completed, or has a lock that protects its holder.
	State string `json:"state" enum:"absent,locked,lapsed,completed"`
	// Fingerprint is that of the claim that got the lock.
	Fingerprint string `json:"fingerprint,omitzero"`
	// Owner is that of the claim, if it had one.
	Owner string `json:"owner,omitzero"`
	// Fence is that of the lock, or of the one that a completed record had, if known.
	Fence uint64 `json:"fence,omitzero"`
	// Takeovers is how often the lock was taken over, if known. Above 0, the work may have run twice.
	Takeovers *int64 `json:"takeovers,omitzero"`
	// LeaseRemainingMs is how long the lock still protects its holder, unless that is for ever.
	LeaseRemainingMs int64 `json:"leaseRemainingMs,omitzero"`
	// ExpiresAt is when the record is deleted.
	ExpiresAt Time `json:"expiresAt,omitzero"`
	// EarlierHolder is from whom the lock was taken over last, if that happened at feature level 6 or later.
	EarlierHolder *Holder `json:"earlierHolder,omitzero"`
}

// Holder is a client that had a lock, and let it lapse.
type Holder struct {
	// Owner is that of its claim, if it had one.
	Owner string `json:"owner,omitzero"`
	// Fence is the fencing token that the holder got with the lock.
	Fence uint64 `json:"fence"`
	// LockedAt is when it got the lock.
	LockedAt Time `json:"lockedAt"`
}

// RecordName selects a record to delete, by the body or the parameters of the URL.
type RecordName struct {
	_ struct{} `body:"optional"`

	// Scope groups keys, such as orders.
	Scope string `json:"scope,omitzero" minBytes:"1" maxBytes:"128"`
	// Key identifies the work within the scope, such as order-2001.
	Key string `json:"key,omitzero" minBytes:"1" maxBytes:"512"`
	// IfState deletes the record only in this state; otherwise the response is 409 conflict. With lapsed, a client that has just
	// taken over keeps its lock.
	IfState string `json:"ifState,omitzero" enum:"locked,lapsed,completed"`
}

// Deleted says that there is no record any more.
type Deleted struct {
	// OK is always true.
	OK bool `json:"ok"`
	// Existed says whether there was a result or a lock.
	Existed bool `json:"existed"`
}

// HeldLock is a lock that the client renews or releases.
type HeldLock struct {
	// Scope is that of the claim.
	Scope string `json:"scope" required:"true" minBytes:"1" maxBytes:"128"`
	// Key is that of the claim.
	Key string `json:"key,omitzero" minBytes:"1" maxBytes:"512"`
	// Token is that of the lock.
	Token string `json:"token" required:"true" format:"token"`
	// LockMs is the length of the new lease. The default is that of the old one.
	LockMs *int64 `json:"lockMs,omitzero" maximum:"86400000"`
	// NewAttempt says in a renewal that the holder has found no earlier work, and begins now. The next takeover gets this time as
	// earlierAttemptAt. Send it only if the grant had earlierAttemptAt, because older servers refuse the field.
	NewAttempt bool `json:"newAttempt,omitzero"`
	// Declined is for a renewal. It says that the work has ended with a plain error, such as a declined card. The next takeover gets
	// earlierDeclined, unless the holder claims again or sends newAttempt. Send it only if the grant had that field.
	Declined bool `json:"declined,omitzero"`
}

// RenewedLock is a lock whose lease begins anew.
type RenewedLock struct {
	// OK is always true.
	OK bool `json:"ok"`
	// LeaseMs is how long the lock protects the client. 0 is for ever.
	LeaseMs int64 `json:"leaseMs"`
}

// LockQuery selects locks or completed records.
type LockQuery struct {
	// Scope selects the records of one scope.
	Scope string `json:"scope,omitzero" minBytes:"1" maxBytes:"128"`
	// State selects lapsed locks, the default, those that protect their holders, or completed records. With any, a page has up to
	// limit locks and as many completed records. With since, until, status or takenOver, the default is any.
	State string `json:"state,omitzero" enum:"lapsed,locked,completed,any"`
	// Limit is the largest number of records. The default is 100.
	Limit int64 `json:"limit,omitzero" minimum:"1" maximum:"1000"`
	// Cursor is that of the page before. The default is the first page.
	Cursor string `json:"cursor,omitzero" minBytes:"1" maxBytes:"2048"`
	// Prefix selects the keys that begin with it.
	Prefix string `json:"prefix,omitzero" minBytes:"1" maxBytes:"512"`
	// Key selects one key instead, in any scope.
	Key string `json:"key,omitzero" minBytes:"1" maxBytes:"512"`
	// IdempotencyKey selects instead what the middleware has stored for this header, for any principal. Name the scope if it also
	// has other keys.
	IdempotencyKey string `json:"idempotencyKey,omitzero" minBytes:"1" maxBytes:"512"`
	// Since is the time, or the first day, from which on the results were saved or the locks were granted.
	Since string `json:"since,omitzero" format:"dateOrTime"`
	// Until is the time before which that happened, or the last day.
	Until string `json:"until,omitzero" format:"dateOrTime"`
	// Status selects completed records by their saved status: 402, 4xx, 400-499, or 400+ for 400 and above.
	Status string `json:"status,omitzero" minBytes:"1" maxBytes:"16"`
	// TakenOver selects the records whose lock was taken over, so that the work may have run twice.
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
	// Cursor selects the next page, which may be empty. The last page has none.
	Cursor string `json:"cursor,omitzero"`
	// Searched is how many records this page has compared with since, until, status and takenOver. It is absent without these
	// filters, and if the server does not know them.
	Searched *int64 `json:"searched,omitzero"`
}

// Lock is a record without a result.
type Lock struct {
	// Scope is that of the record.
	Scope string `json:"scope"`
	// Key is that of the record.
	Key string `json:"key"`
	// State says whether the lock protects its holder.
	State string `json:"state" enum:"lapsed,locked"`
	// Fence is the fencing token that the holder got with the lock.
	Fence uint64 `json:"fence"`
	// Owner is that of the claim, if it had one.
	Owner string `json:"owner,omitzero"`
	// Fingerprint is that of the claim, if it had one.
	Fingerprint string `json:"fingerprint,omitzero"`
	// LockedAt is when the lock was granted.
	LockedAt Time `json:"lockedAt"`
	// LeaseEndsAt is when the lease expires.
	LeaseEndsAt Time `json:"leaseEndsAt,omitzero"`
	// ExpiresAt is when the lock is deleted.
	ExpiresAt Time `json:"expiresAt,omitzero"`
	// Takeovers is how often the lock was taken over, if known. Above 0, the work may have run twice.
	Takeovers *int64 `json:"takeovers,omitzero"`
	// EarlierHolder is from whom the lock was taken over last, if that happened at feature level 6 or later.
	EarlierHolder *Holder `json:"earlierHolder,omitzero"`
}

// CompletedRecord is a saved result without its headers and body.
type CompletedRecord struct {
	// Scope is that of the record.
	Scope string `json:"scope"`
	// Key is that of the record.
	Key string `json:"key"`
	// Fence is that of the lock that a completed record had, if known.
	Fence uint64 `json:"fence,omitzero"`
	// Owner is that of the claim, if it had one.
	Owner string `json:"owner,omitzero"`
	// Fingerprint is that of the claim, if it had one.
	Fingerprint string `json:"fingerprint,omitzero"`
	// ExpiresAt is when the record is deleted.
	ExpiresAt Time `json:"expiresAt"`
	// Status is the HTTP status that was saved.
	Status int64 `json:"status"`
	// CreatedAt is when the result was saved.
	CreatedAt Time `json:"createdAt"`
	// Takeovers is how often the lock was taken over, if known. Above 0, the work may have run twice.
	Takeovers *int64 `json:"takeovers,omitzero"`
	// EarlierHolder is from whom the lock was taken over last, if that happened at feature level 6 or later.
	EarlierHolder *Holder `json:"earlierHolder,omitzero"`
}

// ScopeQuery selects a page of scopes.
type ScopeQuery struct {
	// Limit is the largest number of scopes. The default is 100.
	Limit int64 `json:"limit,omitzero" minimum:"1" maximum:"1000"`
	// Cursor is that of the page before. The default is the first page.
	Cursor string `json:"cursor,omitzero" minBytes:"1" maxBytes:"1024"`
}

// ScopeList is a page of scopes.
type ScopeList struct {
	// Scopes are in the order of their names.
	Scopes []Scope `json:"scopes"`
	// Cursor selects the next page, which may be empty. The last page has none.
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
}

// BatchResult is the response to one claim of a batch: the one that the claim would get by itself.
type BatchResult struct {
	_ struct{} `oneOf:"fields"`

	ClaimResult
	// Problem says why the claim was refused. It is nil if there is a ClaimResult.
	Problem *Problem
}

// UnmarshalJSON reads either object. Only a problem has a code.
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
