package limiter

import (
	"sync"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/fairshare"
)

// Shares divide something limited among tenants by the rule of fairshare. They are safe for concurrent use.
type Shares struct {
	Most int64

	mu       sync.Mutex
	total    int64
	byTenant fairshare.Held[fsm.TenantID]
}

// NewShares returns shares of most.
func NewShares(most int64) *Shares { return &Shares{Most: most} }

// Add counts n for a tenant. If ok is false, that would be too much, and it counts nothing.
func (s *Shares) Add(tenant fsm.TenantID, n int64) (ok bool) { return s.AddWithin(s.Most, tenant, n) }

// AddWithin is like Add, but the tenants share only most.
func (s *Shares) AddWithin(most int64, tenant fsm.TenantID, n int64) (ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.byTenant.Take(tenant, n, most-s.total) {
		return false
	}
	s.total += n
	return true
}

// Remove gives back what Add has counted.
func (s *Shares) Remove(tenant fsm.TenantID, n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.total -= n
	s.byTenant.Add(tenant, -n)
}

// Held returns how much all tenants hold, and how many of them hold something.
func (s *Shares) Held() (total int64, tenants int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.total, len(s.byTenant)
}
