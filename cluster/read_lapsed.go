package cluster

import (
	"sync"
	"time"

	"github.com/syllecta/syllecta/fsm"
)

// lapsedFresh is how long the count of lapsed locks is cached if the lock table is large. A lock is lapsed if its lease
// expired before a result was saved.
const lapsedFresh = 10 * time.Second

// lapsedCount caches the latest count of lapsed locks. mu guards the fields. It is held while the locks are being counted,
// and is taken before State.mu. Each count creates a new map, so a map that a caller has received never changes.
type lapsedCount struct {
	mu       sync.Mutex
	byTenant map[fsm.TenantID]fsm.LapsedLocks
	until    time.Time
}

// LapsedLocks counts all lapsed locks in this node's state, by tenant. It reads the lock table in small parts, and entries are
// applied between them. If the table has more than one part, the count is cached for lapsedFresh, so that many callers cost
// no more than one. The caller must not change the map.
func (s *State) LapsedLocks() map[fsm.TenantID]fsm.LapsedLocks {
	c := &s.lapsed
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Now().Before(c.until) {
		return c.byTenant
	}

	c.byTenant = make(map[fsm.TenantID]fsm.LapsedLocks)
	asOfMs := s.currentAsOfMs()
	at := fsm.LockCursor(0)
	parts := 0
	for more := true; more; parts++ {
		s.read(func(m *fsm.Machine) { at, more = m.CountLapsed(c.byTenant, at, asOfMs) })
	}
	if parts > 1 {
		c.until = time.Now().Add(lapsedFresh)
	}
	return c.byTenant
}

// currentAsOfMs returns the latest time on the cluster clock at which this node's state is known to have been up to date, or 0.
// A follower that is cut off or behind has missed renewals and results, so it must not judge leases by the present time.
func (s *State) currentAsOfMs() int64 {
	nowMs := s.clock.nowMs()
	if s.clusterView.IsLeader() {
		return nowMs
	}
	age := s.staleness.bound(s.applied.get())
	if !age.Known {
		return 0
	}
	return nowMs - age.Max.Milliseconds()
}
