package fsm

import (
	"slices"
	"strings"

	"github.com/syllecta/syllecta/fsm/store"
)

// LapsedLocks counts a tenant's lapsed locks, which are locks whose lease expired before a result was saved.
type LapsedLocks struct {
	// Count leaves out the locks in Blocked. SinceMs is the wall-clock time at which the first of the counted leases expired.
	Count, SinceMs int64
	Blocked        BlockedKeys
}

// BlockedKeys counts the lapsed locks that wait for a person.
type BlockedKeys struct {
	Count int64
	// SinceMs, ExpiresAtMs and Scope describe the lock that lapsed first. The times are wall-clock times.
	SinceMs, ExpiresAtMs int64
	Scope                string
	// ByScope has the counts of the first MaxCountedScopes scopes in alphabetical order. So all nodes choose the same scopes,
	// although they find the locks in different orders.
	ByScope []ScopeCount
}

// ScopeCount is the number of blocked keys in one scope.
type ScopeCount struct {
	Scope string
	Count int64
}

// MaxCountedScopes bounds BlockedKeys.ByScope.
const MaxCountedScopes = 20

// CountLapsed adds the lapsed locks of all tenants to the map `counts`. As with ListLocks, each call reads a bounded part of
// memory. To continue counting, pass `next` as the parameter `after`.
func (m *Machine) CountLapsed(counts map[TenantID]LapsedLocks, after LockCursor, nowMs int64) (next LockCursor, more bool) {
	nowMs = max(nowMs, m.clockMs)
	filter := store.LeaseFilter{SkipLive: true, NowMs: nowMs}
	return m.locks.ScanFiltered(store.AllTenants, filter, after, func(l *store.Lock) bool {
		if l.Expired(nowMs) {
			return true
		}
		c := counts[l.Tenant()]
		if l.NeedsPerson {
			c.Blocked.add(l, m.directory)
		} else {
			c.add(l, m.directory)
		}
		counts[l.Tenant()] = c
		return true
	})
}

func (c *LapsedLocks) add(l *store.Lock, d *Directory) {
	if lapsedAtMs := d.DateMs(l.LeaseEndMs); c.Count == 0 || lapsedAtMs < c.SinceMs {
		c.SinceMs = lapsedAtMs
	}
	c.Count++
}

func (b *BlockedKeys) add(l *store.Lock, d *Directory) {
	id, _ := l.ID() // the key was checked when the lock was stored
	if lapsedAtMs := d.DateMs(l.LeaseEndMs); b.Count == 0 || lapsedAtMs < b.SinceMs {
		b.SinceMs = lapsedAtMs
		b.ExpiresAtMs = d.WallMs(l.ExpiresAtMs())
		b.Scope = id.Scope
	}
	b.Count++

	at, found := slices.BinarySearchFunc(b.ByScope, id.Scope, func(c ScopeCount, scope string) int {
		return strings.Compare(c.Scope, scope)
	})
	if found {
		b.ByScope[at].Count++
		return
	}
	// A scope that is dropped here never returns, because all the scopes that remain sort before it.
	b.ByScope = slices.Insert(b.ByScope, at, ScopeCount{id.Scope, 1})
	b.ByScope = b.ByScope[:min(len(b.ByScope), MaxCountedScopes)]
}
