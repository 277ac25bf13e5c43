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
	// Token is the holder's token. With the zero Token, the result is saved whether or not any caller holds the lock, unless
	// Owner or Fingerprint show that the lock is another caller's.
	Token   Token
	Status  uint16 // MinStatus…MaxStatus
	Headers []byte // JSON object, verbatim; at most MaxHeadersBytes
	Body    []byte // JSON value, verbatim; at most MaxBodyBytes
	// TTLMs is how long the record is kept from now on. With InheritTTL the lock's TTL is used instead, if there is a lock
	// whose claim had no LockOnlyTTL.
	TTLMs      int64
	InheritTTL bool
	// IfState, unless it is nil, is the state that the record must be in: absent, locked or lapsed (locked, but the lease
	// has expired). If the record is in another of these three states, the outcome is Conflict.
	IfState *State
	// Owner and Fingerprint are those of the caller's claim, or "". They count only without a Token, and need Level17.
	Owner, Fingerprint string
}

// RequiredLevel is Level17 for a command that names an owner or a fingerprint.
func (c Complete) RequiredLevel() uint32 {
	if c.Owner != "" || c.Fingerprint != "" {
		return Level17
	}
	return 1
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
	if c.IfState != nil { // IfState is rare, so it shares a byte with InheritTTL.
		b[len(b)-1] |= byte(*c.IfState+1) << 1
	}
	if c.RequiredLevel() >= Level17 {
		b = appendString(b, c.Owner)
		b = appendString(b, c.Fingerprint)
	}
	return b
}

func (c Complete) record() RecordID { return c.ID }

func (c Complete) audit(_, after *Directory, _ *Result) subject {
	return subject{"record.complete", after.Tenant(c.ID.Tenant).PublicID, compare(nil, []field{
		{"scope", c.ID.Scope}, {"key", c.ID.Key}, {"status", strconv.FormatInt(int64(c.Status), 10)},
	})}
}

// complete decodes a Complete. It returns the record's id separately, as a view that shares memory with the log entry.
func (d *decoder) complete() (idView, Complete) {
	id := d.recordID()
	c := Complete{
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
	if d.version >= Level17 {
		c.Owner = d.string(0, MaxOwnerBytes+OwnerPrefixBytes, "owner")
		c.Fingerprint = d.string(0, MaxFingerprintBytes, "fingerprint")
		if c.RequiredLevel() < Level17 {
			d.fail("version of a result")
		}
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

// complete applies a Complete. It accepts a token even after the lease has expired, as long as the token's lock still
// exists, because saving a result late is better than losing it.
//
// A Complete without a token may save a result for a key that has no lock. That creates a record, as a granted claim does.
// So such a command counts as a granted claim, and is subject to the same limits as a claim.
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
			rec.Fence = held.Fence
			rec.Attempt = held.Attempt
			rec.Owner = bytes.Clone(held.Owner)
			rec.Earlier = held.Earlier // "" below Level6
		}
		if c.InheritTTL && held.TTLMs != LeaseOnlyTTLMs && !held.LockOnlyTTL {
			rec.ExpiresAtMs = m.clockMs + held.TTLMs
		}
		m.removeLock(&held)
	}

	m.records.Put(key, &rec, m.clockMs)
	m.countStored(id.tenant, &rec, len(id.scope)+len(id.key), 1)
	m.fitPlan(id.tenant)

	r.Outcome = Stored
	r.ExpiresAtMs = m.directory.WallMs(rec.ExpiresAtMs)
	r.Fingerprint = rec.Fingerprint
}

// lockFor finds the lock that the command c ends. `locked` is false if the record has no lock. `changes` is false if the
// command must change nothing, because the record is already completed or because c's caller has lost the lock. In that case,
// lockFor has stored the command's outcome in r.
func (m *Machine) lockFor(key store.Key, c *Complete, r *Result) (held store.Lock, locked, changes bool) {
	var rec Record
	if m.records.Peek(key, m.clockMs, &rec) {
		r.Outcome = AlreadyCompleted
		r.Fingerprint = rec.Fingerprint
		if m.sameValue(rec, c) {
			r.Outcome = Stored
			r.ExpiresAtMs = m.directory.WallMs(rec.ExpiresAtMs)
		}
		return store.Lock{}, false, false
	}
	held, locked = m.held(key)
	lost := !locked || held.Token != c.Token
	if c.Token.IsZero() {
		lost = locked && c.contradicts(&held)
	}
	if lost {
		r.Outcome = LockLost
		return store.Lock{}, false, false
	}
	return held, locked, true
}

// contradicts reports whether the lock's claim has named another owner or fingerprint than c.
func (c *Complete) contradicts(held *store.Lock) bool {
	if mismatch(string(held.Fingerprint), c.Fingerprint, true) {
		return true
	}
	// An owner with another prefix was not named by a client, so it says nothing about who holds the lock.
	prefix := c.Owner[:min(len(c.Owner), OwnerPrefixBytes)]
	isNamed := c.Owner != "" && bytes.HasPrefix(held.Owner, []byte(prefix))
	return isNamed && string(held.Owner) != c.Owner
}

// sameValue reports whether the record already holds the status, headers and body that c wants to save, which means that c
// is a retry. Headers and bodies are compared as bytes. sameValue loads the content of a large record only if the sizes
// match, so a small command cannot cause a large read.
func (m *Machine) sameValue(rec Record, c *Complete) bool {
	if headers, body := rec.Sizes(); rec.Status != c.Status || headers != len(c.Headers) || body != len(c.Body) {
		return false
	}
	rec = m.records.Whole(rec)
	return bytes.Equal(rec.Headers, c.Headers) && bytes.Equal(rec.Body, c.Body)
}
