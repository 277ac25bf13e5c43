package fsm

// RecordFilter selects locks and completed records by their wall-clock time, by their HTTP status, and by whether a claim
// took over a lapsed lock. There is no index for these properties, so a listing has to examine every record that matches its
// KeyFilter. The zero value selects everything.
type RecordFilter struct {
	// SinceMs and UntilMs select records with SinceMs ≤ time < UntilMs, where time is the wall-clock time at which the
	// result was saved or the lock was granted. A bound of 0 does not apply.
	SinceMs, UntilMs int64
	// MinStatus and MaxStatus select records with MinStatus ≤ status ≤ MaxStatus. A bound of 0 does not apply. A lock has no
	// status.
	MinStatus, MaxStatus uint16
	// TakenOver selects only records whose lock is known to have been taken over.
	TakenOver bool
	// Compared, unless it is nil, counts the records that a listing has compared with the filter.
	Compared *int64
}

// selects compares a record with the filter. status is 0 for a lock.
func (f *RecordFilter) selects(dateMs int64, status, attempt uint16) bool {
	if f.Compared != nil {
		*f.Compared++
	}
	dateMatches := dateMs >= f.SinceMs && (f.UntilMs == 0 || dateMs < f.UntilMs)
	statusMatches := status >= f.MinStatus && (f.MaxStatus == 0 || status <= f.MaxStatus)
	takeoverMatches := !f.TakenOver || attempt > 1
	return dateMatches && statusMatches && takeoverMatches
}
