package fsm

import (
	"slices"

	"github.com/syllecta/syllecta/fsm/store"
)

// LockQuery selects locks.
type LockQuery struct {
	Tenant TenantID
	Scope  string // "" is all scopes
	KeyFilter
	RecordFilter
	// State is StateLocked or StateLapsed; 0 is both.
	State State
	// After continues a listing; 0 starts one. It is valid for this machine only, not after a restart or restore.
	After LockCursor
	Limit int
}

// HeldLock is a listed lock. Its times are dates.
type HeldLock struct {
	Scope, Key  string
	Owner       string // with its prefix, see OwnerPrefixBytes
	Fingerprint string
	Fence       uint64
	Attempt     uint16 // see Result
	Earlier     Holder
	State       State
	CreatedAtMs int64
	LeaseEndMs  int64 // NeverMs for a lock that never lapses
	ExpiresAtMs int64 // NeverMs if never
}

// ListLocks lists locks as they are at nowMs, or at the cluster clock if that is ahead. The order means nothing. Each
// call reads a bounded part of memory, so it may find none although more is true; next continues the listing. A lock
// that exists from the first call to the last is listed once. Several calls may run at once.
func (m *Machine) ListLocks(q LockQuery, nowMs int64) (found []HeldLock, next LockCursor, more bool) {
	nowMs = max(nowMs, m.clockMs)
	next, more = m.locks.Scan(q.Tenant, q.After, func(l *store.Lock) bool {
		held, ok := m.listed(l, q, nowMs)
		if ok && len(found) == q.Limit {
			return false
		}
		if ok && q.selects(l.DateMs, 0, l.Attempt) {
			found = append(found, held)
		}
		return true
	})
	return found, next, more
}

// listed describes a lock, if the query selects its state, scope and key.
func (m *Machine) listed(l *store.Lock, q LockQuery, nowMs int64) (h HeldLock, ok bool) {
	state := StateLapsed
	if l.Live(nowMs) {
		state = StateLocked
	}
	if q.State != 0 && state != q.State || l.Expired(nowMs) {
		return h, false
	}
	id, ok := l.ID()
	if !ok || q.Scope != "" && id.Scope != q.Scope || !q.matches(id.Key) {
		return h, false
	}
	d := m.directory
	return HeldLock{
		Scope: id.Scope, Key: id.Key, Owner: string(l.Owner), Fingerprint: string(l.Fingerprint), Fence: l.Fence, State: state,
		Earlier: l.Earlier,
		Attempt: l.Attempt, CreatedAtMs: l.DateMs, LeaseEndMs: d.DateMs(l.LeaseEndMs), ExpiresAtMs: d.WallMs(l.ExpiresAtMs()),
	}, true
}

// LapsedLocks counts a tenant's lapsed locks. SinceMs is the date at which the first of their leases expired.
type LapsedLocks struct{ Count, SinceMs int64 }

// CountLapsed adds the lapsed locks of all tenants to counts. It reads as much, and continues in the same way, as ListLocks.
func (m *Machine) CountLapsed(counts map[TenantID]LapsedLocks, after LockCursor, nowMs int64) (next LockCursor, more bool) {
	nowMs = max(nowMs, m.clockMs)
	return m.locks.Scan(store.AllTenants, after, func(l *store.Lock) bool {
		if l.Live(nowMs) || l.Expired(nowMs) {
			return true
		}
		if id, ok := l.ID(); ok {
			c := counts[id.Tenant]
			if endMs := m.directory.DateMs(l.LeaseEndMs); c.Count == 0 || endMs < c.SinceMs {
				c.SinceMs = endMs
			}
			c.Count++
			counts[id.Tenant] = c
		}
		return true
	})
}

// afterInternalScopes sorts behind the scopes in which the machine keeps its own records, such as dedupeScope, and before those
// of clients, which have no control characters.
const afterInternalScopes = "\x02"

// LockScopes returns the first q.Limit scopes in which a tenant has locks, from q.After.Scope on. A scope counts until its expired
// locks are reaped. Several calls may run at once.
func (m *Machine) LockScopes(q RecordQuery) (scopes []string) {
	m.locks.Scopes(q.Tenant, max(q.After.Scope, afterInternalScopes), func(scope string) bool {
		scopes = append(scopes, scope)
		return len(scopes) < q.Limit
	})
	return scopes
}

// RecordPosition is where a listing goes on: in Scope, behind Key. The zero value is the beginning. It is valid for every machine.
type RecordPosition struct{ Scope, Key string }

// RecordQuery selects completed records.
type RecordQuery struct {
	Tenant TenantID
	Scope  string // "" is all scopes
	KeyFilter
	RecordFilter
	// OnePerScope selects only the first record of each scope.
	OnePerScope bool
	After       RecordPosition
	Limit       int
}

// ListedRecord is a completed record without its headers and body. Its times are dates.
type ListedRecord struct {
	Scope, Key string
	Record
}

// RecordLog holds the completed records as of one log index. It may be read while Apply runs, which a listing must not hold up:
// a disk may have to pass millions of deleted rows to find the next key.
type RecordLog struct {
	rows      *store.View
	directory *Directory
	clockMs   int64
}

// RecordLog captures the completed records. Like Snapshot, it must not run beside anything else, and the caller must close it.
func (m *Machine) RecordLog() RecordLog { return RecordLog{m.rows.Freeze(), m.directory, m.clockMs} }

// Close lets the disk forget what only the log needs. The zero RecordLog may be closed, too.
func (l RecordLog) Close() { l.rows.Close() }

// One List does at most maxListWork. The key of an expired record counts 1, and what may need the disk counts seekWork.
const maxListWork, seekWork = 512, 16

// A record that a RecordFilter leaves out counts passWork, and 1 more for each passedBytes of its result.
const passWork, passedBytes = 4, 1 << 10

// List lists the records that are completed at nowMs, or at the cluster clock if that is ahead, in the order of the bytes of
// scope and key. Each call reads a bounded number of rows, so it may find none although more is true; next continues the listing.
// A disk that fails panics with a store.Failure.
func (l RecordLog) List(q RecordQuery, nowMs int64) (found []ListedRecord, next RecordPosition, more bool) {
	s := recordSearch{RecordLog: l, RecordQuery: q, nowMs: max(nowMs, l.clockMs), next: q.After}
	if q.Scope != "" {
		s.next.Scope = q.Scope
	}
	for ; s.work < maxListWork; s.work += seekWork {
		switch {
		case s.next.Scope <= afterInternalScopes:
		case q.Key != "":
			s.findKey(q.Key)
		case q.IdempotencyKey != "":
			s.findIdempotencyKey()
		default:
			store.Keys(l.rows, q.Tenant, s.next.Scope, q.Prefix, s.next.Key, s.nowMs, s.visit)
		}
		if s.more {
			break
		}
		if q.Scope != "" {
			return s.found, RecordPosition{}, false
		}
		if s.next = (RecordPosition{Scope: l.scopeAfter(q.Tenant, s.next.Scope)}); s.next.Scope == "" {
			return s.found, s.next, false
		}
	}
	return s.found, s.next, true
}

// recordSearch is one run of a query.
type recordSearch struct {
	RecordLog
	RecordQuery
	nowMs int64
	work  int
	found []ListedRecord
	next  RecordPosition
	more  bool // the run has stopped at next
}

// visit lists a record of the current scope, or passes its key if rec is nil. It returns false if the scope needs no further visit.
func (s *recordSearch) visit(key string, rec *Record) bool {
	if s.more = s.work >= maxListWork || rec != nil && len(s.found) == s.Limit; s.more {
		return false
	}
	if s.next.Key = key; rec == nil {
		s.work++
		return true
	}
	if !s.selects(rec.CreatedAtMs, rec.Status, rec.Attempt) {
		s.work += passWork + (len(rec.Headers)+len(rec.Body))/passedBytes
		return true
	}
	s.work += seekWork
	listed := ListedRecord{s.next.Scope, key, *rec}
	listed.Headers, listed.Body, listed.Owner = nil, nil, slices.Clone(rec.Owner) // which would keep the whole row in memory
	listed.ExpiresAtMs = s.directory.WallMs(rec.ExpiresAtMs)
	s.found = append(s.found, listed)
	return !s.OnePerScope
}

// scopeAfter returns a client's next scope with records, which may have expired. It is "" at the end.
func (l RecordLog) scopeAfter(tenant TenantID, scope string) (next string) {
	store.Scopes(l.rows, tenant, max(scope, afterInternalScopes), func(s string) bool {
		next = s
		return false
	})
	return next
}
