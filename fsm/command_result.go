package fsm

// Outcome says what a command did. The numeric values go into the digest, the hash with which nodes compare their states. So
// add new values at the end, and never renumber. The comment on each value names the fields of [Result] that are set.
type Outcome uint8

// NotProposed is the outcome of a call that the leader left out of its batch, because of overload or for lack of space. The
// call never reached the log. It is the zero value, so a Result has this outcome until it is filled in. Within
// this package, the checks that return an Outcome use the same value to say that they reject nothing.
const NotProposed Outcome = 0

const (
	// OK: the command was applied. Commands about members and plans set Member or Plan. Existed tells whether the command's
	// target existed before.
	OK Outcome = iota + 1
	// Granted: the caller holds the lock. Token, Fence, LeaseMs and Fingerprint are set. Reentered is true if the caller
	// already held the lock before this claim.
	Granted
	// InProgress: another caller holds the lock. RetryAfterMs, LeaseRemainingMs and Fingerprint are set.
	InProgress
	// Cached: the record is completed. Record is set, but its content is omitted if it is large.
	Cached
	// Stored: the response is saved in the record, or an equal response was saved before. ExpiresAtMs is set.
	Stored
	// Renewed: the lease now ends LeaseMs after the entry's timestamp.
	Renewed
	// Deleted: Existed tells whether there was a record or a lock. If the command has begun a [Deletion], Count is
	// Deletion.Number.
	Deleted
	// LockLost: the token does not hold this lock. Nothing was changed.
	LockLost
	// AlreadyCompleted: the record was already completed with a different response. Nothing was changed.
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
	// Conflict: the slug or id is taken, or the plan is built in or in use. For AddMember, the id belongs to a member that
	// was removed or that uses another disk, and Member is set to that member. For Delete, the record is not in the state
	// that the command expects.
	Conflict
	// LimitReached: a tenant has too many keys or sources, or the cluster has too many tenants, plans or members. PutSource
	// also returns it, with Source set, if it cannot replace the signing secret because the source's previous signing secret
	// is still valid.
	LimitReached
	// TenantSuspended: the tenant is suspended and gets no new locks or records.
	TenantSuspended
	// EventAccepted: the event is new. Event is set, with its status.
	EventAccepted
	// EventDuplicate: the event was accepted before. Event is set, unless it was removed since.
	EventDuplicate
	// StorageFull: the tenant has too many unsettled events, which are events that are neither delivered nor ignored. Limit
	// is set. If the event's source has used up its quota, Source is set, and Count is the number of that source's unsettled
	// events.
	StorageFull
	// EventsChanged: Count is how many of the named events were changed. If a ReplayTo command stopped because a source's
	// quota was used up, Source is that source.
	EventsChanged
	// AttemptNoted: the delivery attempt is recorded. Event is the updated event.
	AttemptNoted
	// StoredBytesExceeded: the tenant stores as many bytes as its plan allows, so it gets no new locks, records or events.
	// Limit is set. If only the event's source has used up its quota, Source and Count are set as for StorageFull.
	StoredBytesExceeded
	// AuditBytesExceeded: requests with the tenant's own API keys have reached the daily limit on the bytes that they may
	// add to the audit log. Limit and ResetAtMs are set. Nothing was changed.
	AuditBytesExceeded
)

// RetryDelayMs is how long a caller should wait before it claims a held lock again.
const RetryDelayMs int64 = 1_500

// Result is what a command returns. Outcome decides which fields are set.
type Result struct {
	Outcome   Outcome
	Reentered bool
	Existed   bool
	// State is the record's state after a FingerprintMismatch. The digest does not hash it.
	State State
	// Attempt is 1 for the first lock of a record. It rises by one with each takeover, which is a claim that gets the lock
	// after the previous holder's lease has expired. Attempt is 0 if Reentered is true and the lock was granted below
	// Level5, because such a lock does not store the number.
	Attempt uint16
	// EarlierAttemptMs is the wall-clock time at which an earlier holder began the attempt that may have done the work. It
	// is set only if the lock was taken over at Level6 or above, and is 0 if the time is unknown. The digest does not hash
	// it.
	EarlierAttemptMs int64
	// SoleOwner says that the lock was taken over, and that all earlier holders had the same owner as this claim. It needs
	// Level6, and the digest does not hash it.
	SoleOwner bool
	// EarlierDeclined says that the claim took over a lock whose holder had reported that its work failed with a plain
	// error, such as a declined card (see [Renew.Declined]). The digest does not hash it.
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
	// Gone is how many of the events that a ReplayTo command names have lost their payload, or were removed. The digest does
	// not hash it.
	Gone int64
}

// Takeover reports whether a granted claim took over a lapsed lock, which is a lock whose lease had expired. It returns nil
// if that is unknown.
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

// View describes a record at one time. A field's comment names the states in which the field is set.
type View struct {
	State            State
	Record           Record // completed
	Fingerprint      string // locked, lapsed, completed
	Owner            string // locked, lapsed
	Fence            uint64 // locked, lapsed
	Attempt          uint16 // locked, lapsed; see Result
	Earlier          Holder // locked, lapsed; the holder before the last takeover
	LeaseRemainingMs int64  // locked; NeverMs if it never lapses
	LeaseEndMs       int64  // locked, lapsed; NeverMs if it never lapses
	// ExpiresAtMs is the wall-clock time at which the record, or the lapsed lock, is removed. It is NeverMs for a lock that
	// never lapses.
	ExpiresAtMs int64
	// ChangesAtMs is the time on the cluster clock at which the view next changes by itself, because a lease or TTL ends. It
	// is NeverMs if that never happens.
	ChangesAtMs int64
}
