package fsm

import (
	"bytes"
	"encoding/binary"
	"strconv"

	"github.com/syllecta/syllecta/fsm/store"
)

// Complete saves a record's result (PUT /v1/record).
type Complete struct {
	ID RecordID
	// Token is the holder's. With the zero Token the result is saved even if another caller holds the lock, or nobody.
	Token   Token
	Status  uint16 // MinStatus…MaxStatus
	Headers []byte // JSON object, verbatim; at most MaxHeadersBytes
	Body    []byte // JSON value, verbatim; at most MaxBodyBytes
	// TTLMs is how long the record is kept from now on. With InheritTTL the lock's TTL is used instead, if there is a lock.
	TTLMs      int64
	InheritTTL bool
	// IfState, unless it is nil, is the state that the record must have: absent, locked or lapsed. Another of these gives Conflict.
	IfState *State
}

func (Complete) commandType() CommandType { return TypeComplete }

func (c Complete) appendPayload(b []byte) []byte {
	b = appendRecordID(b, c.ID)
	b = append(b, c.Token[:]...)
	b = binary.AppendUvarint(b, uint64(c.Status))
	b = appendString(b, c.Headers)
	b = appendString(b, c.Body)
	b = binary.AppendVarint(b, c.TTLMs)
	b = appendBool(b, c.InheritTTL)
	if c.IfState != nil { // it is rare, so it shares the byte of InheritTTL
		b[len(b)-1] |= byte(*c.IfState+1) << 1
	}
	return b
}

func (c Complete) record() RecordID { return c.ID }

func (c Complete) audit(_, after *Directory, _ *Result) subject {
	return subject{"record.complete", after.Tenant(c.ID.Tenant).PublicID, compare(nil, []field{
		{"scope", c.ID.Scope}, {"key", c.ID.Key}, {"status", strconv.FormatInt(int64(c.Status), 10)},
	})}
}

// complete reads the record's id, which aliases the log entry, and the other fields.
func (d *decoder) complete() (idView, Complete) {
	id, c := d.recordID(), Complete{
		Token:   d.token(),
		Status:  d.status(),
		Headers: d.bytes(2, MaxHeadersBytes, "headers"),
		Body:    d.bytes(1, MaxBodyBytes, "body"),
		TTLMs:   d.integer(1, MaxTTLMs, "ttl"),
	}
	flags := d.small(0, byte(StateCompleted+1)<<1, "flags")
	c.InheritTTL = flags&1 != 0
	if flags > 1 {
		c.IfState = new(State(flags>>1 - 1))
	}
	return id, c
}

func (d *decoder) status() uint16 {
	v := d.uvarint("status")
	if v < MinStatus || v > MaxStatus {
		d.fail("status")
	}
	return uint16(v)
}

func decodeComplete(d *decoder) Command {
	id, c := d.complete()
	c.ID = id.id()
	return c
}

func checkComplete(d decoder) error {
	d.complete()
	return d.finish()
}

// complete applies a PUT. A late result is better than a lost one, so a token is refused only after its lock is gone. A
// result without a lock creates a record, so it counts as a granted claim and meets the same limits.
func (m *Machine) complete(d decoder, r *Result) {
	id, c := d.complete()
	key := m.storeKey(id)
	held, locked, changes := m.lockFor(key, &c, r)
	if !changes {
		return
	}
	if c.IfState != nil && m.Peek(id.id(), 0).State != *c.IfState {
		r.Outcome = Conflict
		return
	}
	if !locked {
		if refused, ok := m.countGrant(id.tenant); !ok {
			*r = refused
			return
		}
	}
	rec := Record{
		Status:      c.Status,
		Headers:     c.Headers,
		Body:        c.Body,
		CreatedAtMs: m.wallMs(),
		ExpiresAtMs: m.clockMs + c.TTLMs,

		DuringDeletion: m.coveringDeletion(id),
	}
	if locked {
		rec.Fingerprint = string(held.Fingerprint)
		if m.directory.HasLevel(Level5) {
			rec.Fence, rec.Attempt, rec.Owner = held.Fence, held.Attempt, bytes.Clone(held.Owner)
			rec.Earlier = held.Earlier // which is "" below Level6
		}
		if c.InheritTTL && held.TTLMs != LeaseOnlyTTLMs {
			rec.ExpiresAtMs = m.clockMs + held.TTLMs
		}
		m.removeLock(&held)
	}
	m.records.Put(key, &rec, m.clockMs)
	m.countStored(id.tenant, &rec, len(id.scope)+len(id.key), 1)
	m.fitPlan(id.tenant)
	r.Outcome, r.ExpiresAtMs, r.Fingerprint = Stored, m.directory.WallMs(rec.ExpiresAtMs), rec.Fingerprint
}

// lockFor finds the lock that a result completes, if there is one. If the record is already completed, or the token
// holds no lock, then nothing changes and r is the response.
func (m *Machine) lockFor(key store.Key, c *Complete, r *Result) (held store.Lock, locked, changes bool) {
	var rec Record
	if m.records.Peek(key, m.clockMs, &rec) {
		r.Outcome, r.Fingerprint = AlreadyCompleted, rec.Fingerprint
		if m.sameValue(rec, c) {
			r.Outcome, r.ExpiresAtMs = Stored, m.directory.WallMs(rec.ExpiresAtMs)
		}
		return store.Lock{}, false, false
	}
	held, locked = m.held(key)
	if !c.Token.IsZero() && (!locked || held.Token != c.Token) {
		r.Outcome = LockLost
		return store.Lock{}, false, false
	}
	return held, locked, true
}

// sameValue reports whether the record already has c's result, which means that c is a retry. Values are compared as
// bytes. A large content is read only if c is as large, so a small command costs little.
func (m *Machine) sameValue(rec Record, c *Complete) bool {
	if headers, body := rec.Sizes(); rec.Status != c.Status || headers != len(c.Headers) || body != len(c.Body) {
		return false
	}
	rec = m.records.Whole(rec)
	return bytes.Equal(rec.Headers, c.Headers) && bytes.Equal(rec.Body, c.Body)
}
