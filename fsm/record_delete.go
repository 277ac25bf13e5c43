package fsm

import "bytes"

// LockScopePrefix and a number name a scope of the lock listener.
const LockScopePrefix = "redis-"

func isLockScope(scope []byte) bool {
	number, ok := bytes.CutPrefix(scope, []byte(LockScopePrefix))
	return ok && len(number) > 0 && len(bytes.TrimLeft(number, "0123456789")) == 0
}

// Delete removes a record, or a lock of any holder (DELETE /v1/record).
type Delete struct {
	ID RecordID
	// IfState, unless it is StateAbsent, is the state that the record must have. Any other gives Conflict.
	IfState State
}

func (Delete) commandType() CommandType { return TypeDelete }

func (c Delete) appendPayload(b []byte) []byte {
	return append(appendRecordID(b, c.ID), byte(c.IfState))
}

func (c Delete) record() RecordID { return c.ID }

func (c Delete) audit(_, after *Directory, _ *Result) subject {
	return subject{"record.delete", after.Tenant(c.ID.Tenant).PublicID, compare([]field{{"scope", c.ID.Scope}, {"key", c.ID.Key}}, nil)}
}

// delete reads the record's id, which aliases the log entry, and the state.
func (d *decoder) delete() (idView, State) {
	return d.recordID(), State(d.small(0, byte(StateCompleted)+1, "state"))
}

func decodeDelete(d *decoder) Command {
	id, state := d.delete()
	return Delete{id.id(), state}
}

func checkDelete(d decoder) error {
	d.delete()
	return d.finish()
}

func (m *Machine) delete(d decoder, r *Result) {
	id, state := d.delete()
	if !isLockScope(id.scope) { // there a deletion is the usual end of a lock, and no request to erase
		m.erased = m.index
	}
	if state != StateAbsent && m.Peek(id.id(), 0).State != state {
		r.Outcome = Conflict
		return
	}
	key := m.storeKey(id)
	r.Outcome = Deleted
	var rec Record
	if m.records.Get(key, m.clockMs, &rec) {
		m.countStored(id.tenant, &rec, len(id.scope)+len(id.key), -1)
		m.records.Remove(key)
		m.erased = m.index // a saved result counts in every scope
		r.Existed = true
	} else if held, ok := m.held(key); ok {
		m.removeLock(&held)
		r.Existed = true
	}
}
