package propose

import (
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/fairshare"
)

// load is a number of calls and their bytes.
type load struct{ calls, bytes int }

func (l load) plus(other load) load { return load{l.calls + other.calls, l.bytes + other.bytes} }

func (l load) minus(other load) load { return load{l.calls - other.calls, l.bytes - other.bytes} }

// lane is the part of a tenant's calls that keeps its order in the queue. Each lane is served like a tenant of its own. So a
// flood of webhooks cannot keep results from being saved, and a request that only renews leases overtakes a backlog of saves.
type lane struct {
	tenant  fsm.TenantID
	traffic traffic
}

type traffic uint32

const (
	general traffic = iota
	renewals
	events
)

// laneOf returns the lane for the calls of one proposal. The cluster itself and its operators count as the tenant 0.
func laneOf(calls []*pendingCall) lane {
	if len(calls) == 0 {
		return lane{}
	}
	tenant := calls[0].id.Tenant
	for _, c := range calls {
		switch c.command.(type) {
		case fsm.Renew:
		case fsm.AcceptEvent:
			return lane{tenant, events}
		default:
			return lane{tenant, general}
		}
	}
	return lane{tenant, renewals}
}

// share is a lane's part of a queue.
type share struct {
	load
	// turn is the virtual finish time of the lane's last proposal. The queue serves tenants fairly by sorting their
	// proposals by such times. See proposalQueue.
	turn int64
}

// shares divides the capacity of a queue among tenants, both in calls and in bytes. It uses the rule of package fairshare: a
// tenant may hold at most the amount that remains free.
//
// Every claim passes through shares, so shares must be fast. It therefore keeps each tenant's calls, bytes and turn in a
// single map. If it used the type fairshare.Held instead, a claim would need three map lookups.
//
// Proposer.mu guards it. total is the sum of the loads in byLane.
type shares struct {
	capacity load
	total    load
	byLane   map[lane]share // has no entry for a lane whose load has dropped to zero
}

func newShares(capacity load) shares {
	return shares{capacity: capacity, byLane: make(map[lane]share)}
}

// allows reports whether a lane may add this load.
func (s *shares) allows(of lane, l load) bool {
	held := s.byLane[of]
	free := s.capacity.minus(s.total)
	return fairshare.Allows(held.calls, l.calls, free.calls) && fairshare.Allows(held.bytes, l.bytes, free.bytes)
}

// fill returns which part of its share a lane holds. From 1 on, the lane may add nothing.
func (s *shares) fill(of lane) float64 {
	held := s.byLane[of]
	available := s.capacity.minus(s.total).plus(held.load) // the lane may have half of this
	ofCalls := float64(held.calls) / float64(max(1, available.calls/2))
	ofBytes := float64(held.bytes) / float64(max(1, available.bytes/2))
	return max(ofCalls, ofBytes)
}

func (s *shares) add(of lane, l load, turn int64) {
	s.total = s.total.plus(l)
	s.byLane[of] = share{s.byLane[of].plus(l), turn}
}

func (s *shares) remove(of lane, l load) {
	s.total = s.total.minus(l)
	left := s.byLane[of]
	left.load = left.minus(l)
	if left.load == (load{}) {
		delete(s.byLane, of)
	} else {
		s.byLane[of] = left
	}
}

func (s *shares) clear() {
	s.total = load{}
	clear(s.byLane)
}
