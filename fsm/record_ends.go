package fsm

// EndsAt reports whether the lease or the TTL of a record ends at exactly ms. It also finds a record that has expired and
// is not removed yet. Several calls may run at once.
func (m *Machine) EndsAt(id RecordID, ms int64) bool {
	key := m.hasher.Key(appendStoreKey(make([]byte, 0, 128), id))
	if m.records.Has(key, ms-1) && !m.records.Has(key, ms) {
		return true
	}
	held, found := m.locks.Get(key)
	return found && (held.LeaseEndMs == ms || held.ExpiresAtMs() == ms)
}
