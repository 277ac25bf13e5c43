package fsm

// Release gives back the lock that Token holds, without a result (POST /v1/record/release).
type Release struct {
	ID    RecordID
	Token Token
}

func (Release) commandType() CommandType { return TypeRelease }

func (c Release) appendPayload(b []byte) []byte {
	b = appendRecordID(b, c.ID)
	return append(b, c.Token[:]...)
}

// release reads the record's id, which aliases the log entry, and the token.
func (d *decoder) release() (idView, Token) { return d.recordID(), d.token() }

func decodeRelease(d *decoder) Command {
	id, token := d.release()
	return Release{id.id(), token}
}

func checkRelease(d decoder) error {
	d.release()
	return d.finish()
}

// release gives a lock back. It succeeds if there is no lock any more: a holder that completed the record may still
// release the lock on its way out.
func (m *Machine) release(d decoder, r *Result) {
	id, token := d.release()
	key := m.storeKey(id)
	held, ok := m.held(key)
	switch {
	case !ok:
		r.Outcome = OK
	case held.Token != token:
		r.Outcome = LockLost
	default:
		m.removeLock(&held)
		r.Outcome, r.Existed = OK, true
	}
}
