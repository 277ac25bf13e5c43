package store

import "github.com/syllecta/syllecta/fsm/internal/tree"

// lockScopes counts the locks in each scope. With these counts, a listing of scopes and a search for one key do not have to
// read unrelated locks.
type lockScopes struct {
	byKeyStart map[string]*lockScope // by the common prefix of the scope's store keys
	ordered    tree.Handle[*lockScope]
}

type lockScope struct {
	tenant TenantID
	name   string
	locks  int
}

// maxKeptScopes decides what happens to a scope that loses its last lock: its entry is kept if there are at most this many
// scopes. Most scopes get another lock soon, and then need no new allocation.
const maxKeptScopes = 1_024

func newLockScopes() lockScopes {
	const degree = 32
	less := func(a, b *lockScope) bool {
		if a.tenant != b.tenant {
			return a.tenant < b.tenant
		}
		return a.name < b.name
	}
	return lockScopes{byKeyStart: make(map[string]*lockScope), ordered: tree.New(degree, less)}
}

// count adds the parameter `more`, which may be negative, to the number of locks in the scope that the store key belongs to.
func (x *lockScopes) count(key []byte, more int) {
	start := key[:storeKeyHeaderBytes+int(key[4])]
	s := x.byKeyStart[string(start)]
	if s == nil {
		kept := string(start)
		s = &lockScope{tenant: tenantOf(key), name: kept[storeKeyHeaderBytes:]}
		x.byKeyStart[kept] = s
		tree.Of(x.ordered).ReplaceOrInsert(s)
	}
	s.locks += more
	if s.locks == 0 && len(x.byKeyStart) > maxKeptScopes {
		delete(x.byKeyStart, string(start))
		tree.Of(x.ordered).Delete(s)
	}
}

// Scopes calls yield for each scope of a tenant that has locks, until yield returns false. It goes in byte order, and skips
// the scopes that sort before `from`. It may yield a scope whose locks have all expired, if Reap has not removed them yet.
func (t *Locks) Scopes(tenant TenantID, from string, yield func(scope string) bool) {
	tree.Of(t.scopes.ordered).AscendGreaterOrEqual(&lockScope{tenant: tenant, name: from}, func(s *lockScope) bool {
		return s.tenant == tenant && (s.locks == 0 || yield(s.name))
	})
}
