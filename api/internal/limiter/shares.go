package limiter

import (
	"sync"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/fairshare"
)

// Shares divides a limited amount, such as slots or bytes, among tenants. It follows the rule of package fairshare: a tenant
// may take more only if it then holds no more than is still free. So one tenant gets at most half.
//
// It is safe for concurrent use. mu guards total and byTenant, and total is the sum of byTenant.
type Shares struct {
	Most int64

	mu       sync.Mutex
	total    int64
	byTenant fairshare.Held[fsm.TenantID]
}

// NewShares returns Shares whose limit for all tenants together is `most`.
func NewShares(most int64) *Shares { return &Shares{Most: most} }

// Add counts n for a tenant. If that would exceed the tenant's quota, it counts nothing and returns false.
func (s *Shares) Add(tenant fsm.TenantID, n int64) (ok bool) { return s.AddWithin(s.Most, tenant, n) }

// AddWithin is like Add, but uses the parameter `most` as the limit, instead of s.Most.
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
