package fsm

import "encoding/binary"

// Renew extends the lease of the lock that Token holds (POST /v1/record/renew).
type Renew struct {
	ID    RecordID
	Token Token
	// LeaseMs is the length of the new lease, counted from the renewal. If KeepLease is set, LeaseMs is ignored, and the new
	// lease is as long as the lock's last one.
	LeaseMs   int64
	KeepLease bool
	// NewAttempt says that the holder begins the work now. The next claim that takes the lock over gets the wall-clock time
	// of this renewal in Result.EarlierAttemptMs. NewAttempt needs Level6.
	NewAttempt bool
	// Declined says that the work has ended with an ordinary error, such as a declined card, rather than with an unknown
	// outcome. The next claim that takes the lock over learns that from Result.EarlierDeclined, unless the holder begins a
	// new attempt first. Declined needs Level7.
	Declined bool
}

// RequiredLevel is Level6 for a new attempt, and Level7 for a declined one.
func (c Renew) RequiredLevel() uint32 {
	if c.Declined {
		return Level7
	}
	if c.NewAttempt {
		return Level6
	}
	return 1
}

func (Renew) commandType() CommandType { return TypeRenew }

func (c Renew) appendPayload(b []byte) []byte {
	b = appendRecordID(b, c.ID)
	b = append(b, c.Token[:]...)
	b = binary.AppendVarint(b, c.LeaseMs)
	b = appendBool(b, c.KeepLease)
	if c.RequiredLevel() >= Level6 {
		b = appendBool(b, c.NewAttempt)
	}
	if c.RequiredLevel() >= Level7 {
		b = appendBool(b, c.Declined)
	}
	return b
}

// renew decodes a Renew. It returns the record's id separately, as a view that shares memory with the log entry.
func (d *decoder) renew() (idView, Renew) {
	id := d.recordID()
	c := Renew{Token: d.token(), LeaseMs: d.lease(), KeepLease: d.bool("keep lease")}
	if d.version >= Level6 {
		c.NewAttempt = d.bool("new attempt")
		c.Declined = d.version >= Level7 && d.bool("declined")
		if c.RequiredLevel() < uint32(d.version) {
			d.fail("version of a renewal")
		}
	}
	return id, c
}

func decodeRenew(d *decoder) Command {
	id, c := d.renew()
	c.ID = id.id()
	return c
}

func checkRenew(d decoder) error {
	d.renew()
	return d.finish()
}

func (m *Machine) renew(d decoder, r *Result) {
	id, c := d.renew()
	held, ok := m.held(m.storeKey(id))
	if !ok || held.Token != c.Token {
		r.Outcome = LockLost
		return
	}

	if c.NewAttempt && m.directory.HasLevel(Level6) {
		m.locks.SetBegun(&held, m.wallMs())
		m.locks.SetDeclined(&held, false, false)
	} else if c.Declined && m.directory.HasLevel(Level7) {
		m.locks.SetDeclined(&held, true, held.WasDeclined)
	}

	lease := held.LeaseMs
	if !c.KeepLease {
		lease = c.LeaseMs
	}
	r.Outcome = Renewed
	r.LeaseMs = lease
	r.LeaseEndMs = leaseEnd(m.clockMs, lease)

	change := m.locks.SetLease(&held, lease, r.LeaseEndMs, m.clockMs)
	m.recountLock(change)
}
