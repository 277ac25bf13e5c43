package api

import (
	"sync"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/fairshare"
)

// shares divide something limited among tenants by the rule of fairshare. They are safe for concurrent use.
type shares struct {
	most int64

	mu       sync.Mutex
	total    int64
	byTenant fairshare.Held[fsm.TenantID]
}

func newShares(most int64) *shares { return &shares{most: most} }

// add counts n for a tenant. If ok is false, that would be too much, and it counts nothing.
func (s *shares) add(tenant fsm.TenantID, n int64) (ok bool) { return s.addWithin(s.most, tenant, n) }

// addWithin is like add, but the tenants share only most.
func (s *shares) addWithin(most int64, tenant fsm.TenantID, n int64) (ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.byTenant.Take(tenant, n, most-s.total) {
		return false
	}
	s.total += n
	return true
}

func (s *shares) remove(tenant fsm.TenantID, n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.total -= n
	s.byTenant.Add(tenant, -n)
}
