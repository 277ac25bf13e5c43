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

// release decodes the record id and the token of a Release. The id shares memory with the log entry.
func (d *decoder) release() (idView, Token) { return d.recordID(), d.token() }

func decodeRelease(d *decoder) Command {
	id, token := d.release()
	return Release{id.id(), token}
}

func checkRelease(d decoder) error {
	d.release()
	return d.finish()
}

// release applies a Release. It also succeeds if the lock is already gone. Completing a record ends its lock, and the holder
// may still send a release afterwards.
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
		r.Outcome = OK
		r.Existed = true
	}
}
