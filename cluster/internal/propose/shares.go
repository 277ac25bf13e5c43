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
	turn int64 // of its last proposal, see proposalQueue
}

// shares divide a queue among tenants by the rule of fairshare, both in calls and in bytes. Every claim passes here, so one map has
// both counts and the turn, where fairshare.Held would need three lookups.
type shares struct {
	most     load // what the queue holds
	total    load
	byTenant map[fsm.TenantID]share // of those that have something in it
}

func newShares(most load) shares { return shares{most: most, byTenant: make(map[fsm.TenantID]share)} }

// room reports whether a tenant may add this load.
func (s *shares) room(tenant fsm.TenantID, l load) bool {
	held, free := s.byTenant[tenant], s.most.minus(s.total)
	return fairshare.Allows(held.calls, l.calls, free.calls) && fairshare.Allows(held.bytes, l.bytes, free.bytes)
}

func (s *shares) add(tenant fsm.TenantID, l load, turn int64) {
	s.total = s.total.plus(l)
	s.byTenant[tenant] = share{s.byTenant[tenant].plus(l), turn}
}

func (s *shares) remove(tenant fsm.TenantID, l load) {
	s.total = s.total.minus(l)
	left := s.byTenant[tenant]
	if left.load = left.minus(l); left.load == (load{}) {
		delete(s.byTenant, tenant)
	} else {
		s.byTenant[tenant] = left
	}
}

func (s *shares) clear() {
	s.total = load{}
	clear(s.byTenant)
}
