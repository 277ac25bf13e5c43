package propose

import (
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/fairshare"
)

// load is a number of calls and their bytes.
type load struct{ calls, bytes int }

func (l load) plus(other load) load { return load{l.calls + other.calls, l.bytes + other.bytes} }

func (l load) minus(other load) load { return load{l.calls - other.calls, l.bytes - other.bytes} }

// share is a tenant's part of a queue.
type share struct {
	load
	// turn is the virtual finish time of the tenant's last proposal. The queue serves tenants fairly by sorting their
	// proposals by such times. See proposalQueue.
	turn int64
}

// shares divides the capacity of a queue among tenants, both in calls and in bytes. It uses the rule of package fairshare: a
// tenant may hold at most the amount that remains free.
//
// Every claim passes through shares, so shares must be fast. It therefore keeps each tenant's calls, bytes and turn in a
// single map. If it used the type fairshare.Held instead, a claim would need three map lookups.
//
// Proposer.mu guards it. total is the sum of the loads in byTenant.
type shares struct {
	capacity load
	total    load
	byTenant map[fsm.TenantID]share // has no entry for a tenant whose load has dropped to zero
}

func newShares(capacity load) shares {
	return shares{capacity: capacity, byTenant: make(map[fsm.TenantID]share)}
}

// allows reports whether a tenant may add this load.
func (s *shares) allows(tenant fsm.TenantID, l load) bool {
	held := s.byTenant[tenant]
	free := s.capacity.minus(s.total)
	return fairshare.Allows(held.calls, l.calls, free.calls) && fairshare.Allows(held.bytes, l.bytes, free.bytes)
}

func (s *shares) add(tenant fsm.TenantID, l load, turn int64) {
	s.total = s.total.plus(l)
	s.byTenant[tenant] = share{s.byTenant[tenant].plus(l), turn}
}

func (s *shares) remove(tenant fsm.TenantID, l load) {
	s.total = s.total.minus(l)
	left := s.byTenant[tenant]
	left.load = left.minus(l)
	if left.load == (load{}) {
		delete(s.byTenant, tenant)
	} else {
		s.byTenant[tenant] = left
	}
}

func (s *shares) clear() {
	s.total = load{}
	clear(s.byTenant)
}
