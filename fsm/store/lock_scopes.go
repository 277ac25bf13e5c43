package store

import "github.com/syllecta/syllecta/fsm/internal/tree"

// lockScopes counts the locks of each scope, so that a listing of scopes and a search for one key read no other locks.
type lockScopes struct {
	byKeyStart map[string]*lockScope // by what the keys of the scope's locks begin with
	ordered    tree.Handle[*lockScope]
}

type lockScope struct {
	tenant TenantID
	name   string
	locks  int
}

// maxKeptScopes is up to how many scopes stay without a lock. Most have the next one in a moment, and then allocate nothing.
const maxKeptScopes = 1_024

func newLockScopes() lockScopes {
	const degree = 32
	return lockScopes{make(map[string]*lockScope), tree.New(degree, func(a, b *lockScope) bool {
		return a.tenant < b.tenant || a.tenant == b.tenant && a.name < b.name
	})}
}

// count adds to the locks in the scope of a store key.
func (x *lockScopes) count(key []byte, more int) {
	start := key[:storeKeyHeaderBytes+int(key[4])]
	s := x.byKeyStart[string(start)]
	if s == nil {
		kept := string(start)
		s = &lockScope{tenant: tenantOf(key), name: kept[storeKeyHeaderBytes:]}
		x.byKeyStart[kept] = s
		tree.Of(x.ordered).ReplaceOrInsert(s)
	}
	if s.locks += more; s.locks == 0 && len(x.byKeyStart) > maxKeptScopes {
		delete(x.byKeyStart, string(start))
		tree.Of(x.ordered).Delete(s)
	}
}

// Scopes calls yield for a tenant's scopes with locks, from one on and in the order of their bytes, until yield returns false.
// The locks of a scope may all have expired, and not be reaped yet.
func (t *Locks) Scopes(tenant TenantID, from string, yield func(scope string) bool) {
	tree.Of(t.scopes.ordered).AscendGreaterOrEqual(&lockScope{tenant: tenant, name: from}, func(s *lockScope) bool {
		return s.tenant == tenant && (s.locks == 0 || yield(s.name))
	})
}
