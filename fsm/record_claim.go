package fsm

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/syllecta/syllecta/fsm/store"
)

// Claim requests the lock of a record (POST /v1/record).
type Claim struct {
	ID RecordID
	// Owner names one attempt to claim. A client that lost the response repeats the claim with the same owner and gets
	// the same lock. If the client names none, the API uses the request's id, so it is never empty.
	Owner string
	// Token becomes the holder's token if this claim is granted.
	Token Token
	// LeaseMs is how long the lock protects its holder: MinLeaseMs…MaxLeaseMs, or 0 for a lock that never
	// lapses.
	LeaseMs int64
	// TTLMs is how long the lock is kept, and the record if Complete sets no TTL: 1000…MaxTTLMs, or LeaseOnlyTTLMs.
	TTLMs int64
	// Fingerprint identifies the client's request. A claim that reuses the key for another request is refused; "" checks nothing.
	Fingerprint string
}

func (Claim) commandType() CommandType { return TypeClaim }

func (c Claim) appendPayload(b []byte) []byte {
	b = appendRecordID(b, c.ID)
	b = appendString(b, c.Owner)
	b = append(b, c.Token[:]...)
	b = binary.AppendVarint(b, c.LeaseMs)
	b = binary.AppendVarint(b, c.TTLMs)
	return appendString(b, c.Fingerprint)
}

// claimView is a Claim whose byte slices alias the log entry.
type claimView struct {
	id             idView
	owner          []byte
	token          Token
	leaseMs, ttlMs int64
	fingerprint    []byte
}

func (d *decoder) claim() claimView {
	return claimView{
		id:          d.recordID(),
		owner:       d.bytes(1, MaxOwnerBytes+OwnerPrefixBytes, "owner"),
		token:       d.token(),
		leaseMs:     d.lease(),
		ttlMs:       d.integer(1, MaxTTLMs, "ttl"),
		fingerprint: d.bytes(0, MaxFingerprintBytes, "fingerprint"),
	}
}

func (v claimView) command() Claim {
	return Claim{
		ID: v.id.id(), Owner: string(v.owner), Token: v.token, LeaseMs: v.leaseMs, TTLMs: v.ttlMs,
		Fingerprint: string(v.fingerprint),
	}
}

func decodeClaim(d *decoder) Command { return d.claim().command() }

func checkClaim(d decoder) error {
	d.claim()
	return d.finish()
}

// claim applies a POST. It is the only way to get a lock.
func (m *Machine) claim(d decoder, r *Result) {
	c := d.claim()
	key := m.storeKey(c.id)
	if m.records.Peek(key, m.clockMs, &r.Record) {
		replayRecord(m, c.fingerprint, r)
		m.count(c.id.tenant, ReplayMeter(r.Outcome), 1)
		return
	}
	held, found := m.locks.Get(key)
	if !found || held.Expired(m.clockMs) {
		m.grant(&c, key, &held, r)
		return
	}
	r.Fingerprint = string(held.Fingerprint)
	switch {
	case mismatch(r.Fingerprint, c.fingerprint):
		r.Outcome, r.State = FingerprintMismatch, StateLapsed
		if held.Live(m.clockMs) {
			r.State = StateLocked
		}
		m.count(c.id.tenant, MeterConflicts, 1)
	case !held.Live(m.clockMs): // take over the lapsed lock
		if len(c.fingerprint) == 0 {
			c.fingerprint = []byte(r.Fingerprint)
		}
		m.grant(&c, key, &held, r)
	case bytes.Equal(held.Owner, c.owner):
		r.Reentered = true
		m.locks.SetDeclined(&held, false, held.WasDeclined) // its owner may now work again
		m.granted(&held, r)
	default:
		heldByAnother(&held, m.clockMs, r)
		m.count(c.id.tenant, MeterConflicts, 1)
	}
}

// mismatch reports whether a client's fingerprint contradicts the recorded one. Either may be absent.
func mismatch[T string | []byte](recorded string, given T) bool {
	return recorded != "" && len(given) != 0 && recorded != string(given)
}

// grant gives the lock to the claim's owner. It replaces old, the key's lapsed or expired lock; zero if there is none.
func (m *Machine) grant(c *claimView, key store.Key, old *store.Lock, r *Result) {
	if refused, ok := m.countGrant(c.id.tenant); !ok {
		*r = refused
		return
	}
	l := store.Lock{
		Token:       c.token,
		Fence:       m.nextFence(),
		Owner:       c.owner,
		Fingerprint: c.fingerprint,
		LeaseMs:     c.leaseMs,
		LeaseEndMs:  leaseEnd(m.clockMs, c.leaseMs),
		CreatedAtMs: m.clockMs,
		TTLMs:       c.ttlMs,
		DateMs:      m.wallMs(),
	}
	attempt := uint16(1)
	if old.Key != nil && !old.Expired(m.clockMs) {
		attempt = min(max(old.Attempt, 1), math.MaxUint16-1) + 1
		if m.directory.HasLevel(Level6) {
			l.BegunMs, l.Earlier = old.WorkBegunMs(), old.Holder()
			l.SoleOwner = (old.Attempt == 1 || old.SoleOwner) && bytes.Equal(old.Owner, c.owner)
		}
		l.WasDeclined = old.Declined
	}
	if m.directory.HasLevel(Level5) {
		l.Attempt = attempt
	}
	m.removeLock(old)
	m.putLock(key, &l)
	m.fitPlan(c.id.tenant)
	r.Fingerprint = string(l.Fingerprint)
	m.granted(&l, r)
	r.Attempt = attempt
}

func (m *Machine) granted(l *store.Lock, r *Result) {
	r.Outcome = Granted
	r.Token = l.Token
	r.Fence = l.Fence
	r.Attempt = l.Attempt
	if l.Attempt > 1 {
		r.EarlierAttemptMs, r.SoleOwner, r.EarlierDeclined = l.BegunMs, l.SoleOwner, l.WasDeclined
	}
	r.LeaseMs = l.RemainingMs(m.clockMs)
	r.LeaseEndMs = l.LeaseEndMs
}

func heldByAnother(l *store.Lock, nowMs int64, r *Result) {
	remaining := l.RemainingMs(nowMs)
	r.Outcome = InProgress
	r.RetryAfterMs = RetryDelayMs
	if remaining != NeverMs {
		r.RetryAfterMs = max(1, min(RetryDelayMs, remaining))
	}
	r.LeaseRemainingMs = remaining
	r.LeaseEndMs = l.LeaseEndMs
}
