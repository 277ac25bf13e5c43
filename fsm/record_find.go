package fsm

import (
	"strings"

	"github.com/syllecta/syllecta/fsm/store"
)

// maxSearchedScopes bounds the scopes in which one FindLocks looks.
const maxSearchedScopes = 1_024

// FindLocks lists the locks with q.Key by scope, from one on. It ignores q.After. Its time does not grow with the number of locks.
// next is the scope at which to go on, or "" at the end. Several calls may run at once.
func (m *Machine) FindLocks(q LockQuery, from string, nowMs int64) (found []HeldLock, next string) {
	nowMs = max(nowMs, m.clockMs)
	var key []byte
	searched := 0
	m.locks.Scopes(q.Tenant, max(from, q.Scope, afterInternalScopes), func(scope string) bool {
		if q.Scope != "" && scope != q.Scope {
			return false
		}
		if searched++; searched > maxSearchedScopes || len(found) == q.Limit {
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

// KeyFilter selects keys. A field that is "" matches all, and at most one is set.
type KeyFilter struct {
	Prefix string
	Key    string
	// IdempotencyKey selects the keys that the clients' middleware makes of it, for any principal.
	IdempotencyKey string
}

func (f *KeyFilter) matches(key string) bool {
	if f.IdempotencyKey != "" {
		principal := principalOf(key)
		return principal != "" && key[len(principal):] == f.IdempotencyKey
	}
	return strings.HasPrefix(key, f.Prefix) && (f.Key == "" || key == f.Key)
}

// principalOf returns what the middleware puts before an Idempotency-Key: 32 hex digits and a colon. It is "" for any other key.
func principalOf(key string) string {
	const digits = 32
	if len(key) <= digits || key[digits] != ':' || strings.Trim(key[:digits], "0123456789abcdef") != "" {
		return ""
	}
	return key[:digits+1]
}

// maxOtherKeys is after how many keys in a row that are not the middleware's a search of all scopes leaves a scope. Otherwise
// millions of UUIDs would stand before the scope that has the record.
const maxOtherKeys = 64

// findKey visits the record with a key in the current scope, if the listing has not passed it.
func (s *recordSearch) findKey(key string) {
	if key <= s.next.Key {
		return
	}
	if rec, ok := store.Lookup(s.rows, s.Tenant, s.next.Scope, key, s.nowMs); ok {
		s.visit(key, rec)
	}
}

// findIdempotencyKey visits the records that the middleware has saved for an Idempotency-Key in the current scope. It reads the keys
// of a principal until a seek is cheaper, so its time grows with the principals and not with their records.
func (s *recordSearch) findIdempotencyKey() {
	const hexDigitsFrom, hexDigitsTo = "0", "g"
	for seek := true; seek && !s.more; s.work += seekWork {
		seek = false
		last, run := "", 0
		store.KeyNames(s.rows, s.Tenant, s.next.Scope, max(s.next.Key, hexDigitsFrom), hexDigitsTo, func(key string) bool {
			principal := principalOf(key)
			if run++; principal != last {
				last, run = principal, 1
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
			if s.findKey(principal + s.IdempotencyKey); !s.more {
				s.next.Key, seek = string(store.PrefixEnd([]byte(principal))), true
			}
			return false
		})
	}
}
