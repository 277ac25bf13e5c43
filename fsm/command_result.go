package fsm

// Outcome says what a command did. The digest hashes the values: add new ones at the end, never renumber.
type Outcome uint8

const (
	// OK: the command was applied. Commands about members and plans set Member or Plan. Existed tells whether it was there
	// before.
	OK Outcome = iota + 1
	// Granted: the caller holds the lock. Token, Fence, LeaseMs and Fingerprint are set. Reentered is true if it
	// already held it.
	Granted
	// InProgress: another caller holds the lock. RetryAfterMs, LeaseRemainingMs and Fingerprint are set.
	InProgress
	// Cached: the record is completed. Record is set, but a large content is omitted.
	Cached
	// Stored: the result is saved, or an equal one was saved before. ExpiresAtMs is set.
	Stored
	// Renewed: the lease now ends LeaseMs after the entry's timestamp.
	Renewed
	// Deleted: Existed tells whether there was a record or a lock. If a Deletion has begun, Count is its number.
	Deleted
	// LockLost: the token does not hold this lock. Nothing was changed.
	LockLost
	// AlreadyCompleted: the record has a different result. Nothing was changed.
	AlreadyCompleted
	// FingerprintMismatch: the key was used for a different request. Nothing was changed. State and Fingerprint are set.
	FingerprintMismatch
	// UsageLimitExceeded: the tenant has used up its month's claims or events. Limit and ResetAtMs are set.
	UsageLimitExceeded
	// TenantCreated and KeyCreated: Tenant or Key is set.
	TenantCreated
	KeyCreated
	// NotFound: the named tenant, key, plan, source or event does not exist.
	NotFound
	// Conflict: the slug or id is taken, or the plan is built in or in use. AddMember sets Member to the node that has
	// the id: it was removed, or uses another disk. For Delete, the record has another state.
	Conflict
	// LimitReached: a tenant has too many keys or sources, or the cluster too many tenants, plans or members. PutSource
	// also returns it, with Source set, while the source's previous signing secret is still valid.
	LimitReached
	// TenantSuspended: the tenant is suspended and gets no new locks or records.
	TenantSuspended
	// EventAccepted: the event is new. Event is set, with its status.
	EventAccepted
	// EventDuplicate: the event was accepted before. Event is set, unless it was removed since.
	EventDuplicate
	// StorageFull: the tenant has too many events that are not settled. Limit is set. If the event's source has used up
	// its share, Source is set, and Count is the number of its unsettled events.
	StorageFull
	// EventsChanged: Count is how many of the named events were changed. Source is set if its quota has stopped a ReplayTo.
	EventsChanged
	// AttemptNoted: the attempt is recorded. Event is the event after it.
	AttemptNoted
	// StoredBytesExceeded: the tenant stores as many bytes as its plan allows, so it gets no new locks, records or
	// events. Limit is set. If only the event's source has used up its share, Source and Count are set as for StorageFull.
	StoredBytesExceeded
	// AuditBytesExceeded: the tenant's own keys have filled its share of the audit log for this day. Limit and
	// ResetAtMs are set. Nothing was changed.
	AuditBytesExceeded
)

// RetryDelayMs is how long a caller should wait before it claims a held lock again.
const RetryDelayMs int64 = 1_500

// Result is what a command returns. Outcome decides which fields are set.
type Result struct {
	Outcome   Outcome
	Reentered bool
	Existed   bool
	// State is that of the record whose fingerprint is another. The digest does not hash it.
	State State
	// Attempt is 1 for the first lock of a record, and one more with each takeover. It is 0 for a re-entered lock that was
	// granted below Level5, which does not store it.
	Attempt uint16
	// EarlierAttemptMs is the date at which the attempt began that may have done the work. Only a lock that was taken over from
	// Level6 on has it, and it is 0 if unknown. The digest does not hash it.
	EarlierAttemptMs int64
	// SoleOwner says that all holders of a lock that was taken over had the claim's owner. It needs Level6, and the digest does not hash it.
	SoleOwner bool
	// EarlierDeclined says that the claim took over a lock that [Renew.Declined] had marked. The digest does not hash it.
	EarlierDeclined bool

	Token Token
	// Fence rises with every lock that the cluster grants. It stays below 2^53, so that JSON numbers hold it exactly.
	Fence uint64
	// LeaseMs is what is left of the lease at the entry's timestamp; NeverMs for a lock that never lapses.
	LeaseMs int64
	// LeaseEndMs is when the lock lapses, on the cluster clock; NeverMs if never.
	LeaseEndMs       int64
	LeaseRemainingMs int64
	RetryAfterMs     int64
	Fingerprint      string

	Record      Record
	ExpiresAtMs int64

	Limit     int64
	ResetAtMs int64

	Tenant *Tenant
	Key    *APIKey
	Member *Member
	Plan   *Plan
	Source *Source
	Event  *Event
	Count  int64
	// Gone is how many events of a ReplayTo have lost their payload, or were removed. The digest does not hash it.
	Gone int64
}

// Takeover reports whether a grant took over a lapsed lock. It returns nil if that is unknown.
func (r *Result) Takeover() *bool {
	if r.Attempt == 0 {
		return nil
	}
	return new(r.Attempt > 1)
}

// State is the state of a record at a time on the cluster clock.
type State uint8

const (
	StateAbsent State = iota
	StateLocked
	StateLapsed
	StateCompleted
)

func (s State) String() string {
	switch s {
	case StateLocked:
		return "locked"
	case StateLapsed:
		return "lapsed"
	case StateCompleted:
		return "completed"
	default:
		return "absent"
	}
}

// ParseState is the reverse of State.String. It returns StateAbsent and false for an unknown name.
func ParseState(name string) (State, bool) {
	for s := range StateCompleted + 1 {
		if s.String() == name {
			return s, true
		}
	}
	return StateAbsent, false
}

// View is what a read returns about a record.
type View struct {
	State            State
	Record           Record // completed
	Fingerprint      string // locked, lapsed, completed
	Owner            string // locked, lapsed
	Fence            uint64 // locked, lapsed
	Attempt          uint16 // locked, lapsed; see Result
	Earlier          Holder // locked, lapsed; from whom the lock was taken over last
	LeaseRemainingMs int64  // locked; NeverMs if it never lapses
	LeaseEndMs       int64  // locked, lapsed; NeverMs if it never lapses
	// ExpiresAtMs is the date at which the record, or the lapsed lock, is removed; NeverMs for a lock that
	// never lapses.
	ExpiresAtMs int64
	// ChangesAtMs is when the view next changes if no command does, on the cluster clock; NeverMs if never.
	ChangesAtMs int64
}
