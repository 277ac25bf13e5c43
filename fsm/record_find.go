package fsm

import (
	"strings"

	"github.com/syllecta/syllecta/fsm/store"
)

// maxSearchedScopes limits how many scopes one call of FindLocks searches.
const maxSearchedScopes = 1_024

// FindLocks lists the locks with the key q.Key, in the order of their scopes. It begins at the scope in the parameter
// `from`, and ignores q.After. The result `next` is the scope at which to continue, or "" at the end. The running time does
// not grow with the number of locks. Several calls may run at once.
func (m *Machine) FindLocks(q LockQuery, from string, nowMs int64) (found []HeldLock, next string) {
	nowMs = max(nowMs, m.clockMs)
	var key []byte
	searched := 0
	m.locks.Scopes(q.Tenant, max(from, q.Scope, afterInternalScopes), func(scope string) bool {
		if q.Scope != "" && scope != q.Scope {
			return false
		}
		searched++
		if searched > maxSearchedScopes || len(found) == q.Limit {
			next = scope
			return false
		}
		key = store.AppendKey(key[:0], q.Tenant, scope, q.Key)
		if l, ok := m.locks.Get(m.hasher.Key(key)); ok {
			if held, ok := m.listed(&l, q, nowMs); ok && q.selects(l.DateMs, 0, l.Attempt) {
				found = append(found, held)
			}
		}
		return true
	})
	return found, next
}

// KeyFilter selects keys. At most one of its fields is set. If all are "", it matches every key.
type KeyFilter struct {
	Prefix string
	Key    string
	// IdempotencyKey selects the keys that the clients' middleware derives from this Idempotency-Key header. Such a key
	// begins with a principal, which is a prefix that identifies the caller (see principalOf). The filter matches any
	// principal.
	IdempotencyKey string
}

func (f *KeyFilter) matches(key string) bool {
	if f.IdempotencyKey != "" {
		principal := principalOf(key)
		return principal != "" && key[len(principal):] == f.IdempotencyKey
	}
	return strings.HasPrefix(key, f.Prefix) && (f.Key == "" || key == f.Key)
}

// principalOf returns the prefix that the middleware puts before an Idempotency-Key to identify the caller: 32 hex digits
// and a colon. It returns "" for a key without such a prefix.
func principalOf(key string) string {
	const digits = 32
	if len(key) <= digits || key[digits] != ':' || strings.Trim(key[:digits], "0123456789abcdef") != "" {
		return ""
	}
	return key[:digits+1]
}

// maxOtherKeys limits a search for an Idempotency-Key across all scopes. A scope that the middleware does not use may hold
// millions of keys without a principal, such as UUIDs. So after that many consecutive keys without a principal, the search
// moves on to the next scope. Otherwise it might read all those keys before it reaches the scope with the record.
const maxOtherKeys = 64

// findKey visits the record with that key in the current scope, unless the listing's cursor is already past it.
func (s *recordSearch) findKey(key string) {
	if key <= s.next.Key {
		return
	}
	if rec, ok := store.Lookup(s.rows, s.Tenant, s.next.Scope, key, s.nowMs); ok {
		s.visit(key, rec)
	}
}

// findIdempotencyKey visits the records that the middleware has saved for an Idempotency-Key in the current scope. Keys are
// sorted, so the keys of each principal are adjacent. The search reads a principal's keys one by one, but at most seekWork
// of them, which costs as much as one seek. If it reaches that number, it looks up the principal's wanted key directly, and
// seeks to the next principal. So the running time grows with the number of principals, and not with the number of their
// records.
func (s *recordSearch) findIdempotencyKey() {
	const hexDigitsFrom, hexDigitsTo = "0", "g"
	for seek := true; seek && !s.more; s.work += seekWork {
		seek = false
		last := ""
		run := 0 // the number of consecutive keys whose principal equals `last`
		from := max(s.next.Key, hexDigitsFrom)
		store.KeyNames(s.rows, s.Tenant, s.next.Scope, from, hexDigitsTo, func(key string) bool {
			principal := principalOf(key)
			run++
			if principal != last {
				last = principal
				run = 1
			}
			switch {
			case s.matches(key):
				s.findKey(key)
				return !s.more
			case principal == "" && run > maxOtherKeys && s.Scope == "":
				return false
			case principal == "" || run < seekWork:
				return s.visit(key, nil)
			}

			// This principal has many keys, so skip the rest of them.
			s.findKey(principal + s.IdempotencyKey)
			if !s.more {
				s.next.Key = string(store.PrefixEnd([]byte(principal)))
				seek = true
			}
			return false
		})
	}
}
