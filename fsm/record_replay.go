package fsm

// Replay returns the result of a claim that changes nothing: the record is completed, or another owner holds a live
// lock. The result is what [Machine.Apply] would return for an entry with the timestamp nowMs.
//
// ok is false if only the log may decide: the claim would be granted, or the owner already holds the lock, or the
// result depends on the timestamp. No entry carries this timestamp, so a later leader may use a smaller one. Several
// calls may run at once.
func (m *Machine) Replay(c Claim, nowMs int64) (r Result, ok bool) {
	nowMs = max(nowMs, m.clockMs)
	key := m.hasher.Key(appendStoreKey(make([]byte, 0, 128), c.ID))
	if m.records.Peek(key, m.clockMs, &r.Record) {
		stays := r.Record.ExpiresAtMs > nowMs
		replayRecord(m, c.Fingerprint, &r)
		return r, stays
	}
	held, found := m.held(key)
	if !found || !held.Live(nowMs) {
		return Result{}, false
	}
	r.Fingerprint = string(held.Fingerprint)
	if mismatch(r.Fingerprint, c.Fingerprint) {
		r.Outcome, r.State = FingerprintMismatch, StateLocked
		return r, true
	}
	heldByAnother(&held, nowMs, &r)
	return r, string(held.Owner) != c.Owner
}

// ReplayResult is Replay for a PUT. A PUT changes nothing if the record is completed, if its token holds no lock, or if
// it has no lock and its tenant gets no new records.
func (m *Machine) ReplayResult(c Complete, nowMs int64) (r Result, ok bool) {
	key := m.hasher.Key(appendStoreKey(make([]byte, 0, 128), c.ID))
	if _, locked, changes := m.lockFor(key, &c, &r); !changes {
		return r, m.records.Has(key, nowMs) == m.records.Has(key, m.clockMs)
	} else if locked || c.IfState != nil {
		return Result{}, false
	}
	later := *m
	later.clockMs = max(m.clockMs, nowMs)
	r = later.refuseRecord(c.ID.Tenant)
	return r, r.Outcome != 0
}

// ReplayRelease is Replay for a release of a live lock that another token holds. Some libraries send one after each refused claim.
func (m *Machine) ReplayRelease(c Release, nowMs int64) (r Result, ok bool) {
	held, found := m.held(m.hasher.Key(appendStoreKey(make([]byte, 0, 128), c.ID)))
	return Result{Outcome: LockLost}, found && held.Token != c.Token && held.Live(max(nowMs, m.clockMs))
}

// MayGrant reports whether a claim would get a new lock in an entry with the timestamp nowMs. waits says that the
// caller waits for the lock; it may then get one that another owner holds now. Several calls may run at once.
func (m *Machine) MayGrant(c Claim, waits bool, nowMs int64) bool {
	nowMs = max(nowMs, m.clockMs)
	key := m.hasher.Key(appendStoreKey(make([]byte, 0, 128), c.ID))
	if m.records.Has(key, nowMs) {
		return false
	}
	held, found := m.locks.Get(key)
	if !found || held.Expired(nowMs) || !held.Live(nowMs) {
		return true
	}
	return waits && string(held.Owner) != c.Owner
}

// ReplayMeter returns the meter that counts a result which changed nothing; 0 for none.
func ReplayMeter(o Outcome) Meter {
	switch o {
	case Cached:
		return MeterReplays
	case InProgress, FingerprintMismatch:
		return MeterConflicts
	case TenantSuspended, UsageLimitExceeded, StoredBytesExceeded:
		return MeterRejected
	default:
		return 0
	}
}

// replayRecord completes the result of a claim for a completed record, which is in r.Record.
func replayRecord[T string | []byte](m *Machine, fingerprint T, r *Result) {
	r.Record.ExpiresAtMs = m.directory.WallMs(r.Record.ExpiresAtMs)
	r.Outcome = Cached
	if mismatch(r.Record.Fingerprint, fingerprint) {
		*r = Result{Outcome: FingerprintMismatch, State: StateCompleted, Fingerprint: r.Record.Fingerprint}
	}
}
