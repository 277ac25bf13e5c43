package store

import (
	"bytes"
	"encoding/binary"
)

// NameWalk is a cursor over the keys of a tenant's records. It includes expired keys that have not been removed yet. A walk
// may begin in one view of the rows and continue in a later view.
//
// The range from the field `at` up to, but not including, the field `to` holds the key rows that remain to be visited. `at`
// is nil once the walk has ended.
type NameWalk struct{ at, to []byte }

// NewNameWalk begins a walk over the keys in the given scope that start with prefix. If scope is "", the walk covers all
// keys in all scopes of the tenant. The walk ends after the last key that exists now, so that new records cannot keep it
// running.
func NewNameWalk(rows Reader, tenant TenantID, scope, prefix string) (w NameWalk) {
	from := appendTenantRow(nil, tenant)
	if scope != "" {
		from = append(appendScopeRow(nil, tenant, scope), prefix...)
	}
	rows.Scan(from, PrefixEnd(from), true, func(row, _ []byte) bool {
		w = NameWalk{from, append(bytes.Clone(row), 0)}
		return false
	})
	return w
}

// Ended reports whether the walk has passed all keys.
func (w *NameWalk) Ended() bool { return w.at == nil }

// Next calls yield for the next keys. The parameter `most` limits how many rows Next visits on the disk; deleted rows count,
// too. If yield returns false, the next call yields that key again.
func (w *NameWalk) Next(rows Reader, most int, yield func(scope, key []byte, expiresAtMs int64) bool) {
	if w.Ended() {
		return
	}
	w.at = bytes.Clone(rows.Walk(w.at, w.to, most, func(row, value []byte) bool {
		_, scope, key := splitKeyRow(row)
		return yield(scope, key, decodeLocation(value).expiresAtMs)
	}))
}

// Purge deletes the rows of a key, even if its record has expired. It does not load the content of a large record.
func (s *Records) Purge(key Key) {
	row := keyRow(key.bytes)
	// Read the row directly, without first asking the in-memory filter that says which keys may exist. After a restart, that
	// filter lacks the expired keys.
	b, ok := s.rows.Get(row)
	if !ok {
		return
	}
	s.rows.Delete(row)
	if p := decodeLocation(b); p.bucketEndMs > s.droppedMs {
		size := binary.LittleEndian.Uint32(p.checked(s.rows.peek(p.recordRow(), recordHeaderBytes)))
		s.count(p.bucketEndMs, recordTotals{-1, -int(size)})
		s.rows.Delete(p.recordRow())
	}
}

// DropTenant removes the key rows of a tenant. All of the tenant's records must have expired, and the tenant must never get
// a new record.
func (s *Records) DropTenant(tenant TenantID) {
	from := appendTenantRow(nil, tenant)
	s.rows.Drop(from, PrefixEnd(from))
}
