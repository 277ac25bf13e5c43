package pipeline

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

const (
	// maxExpiredKeys limits how many expired API keys a node reports, because it sends the report several times a second.
	maxExpiredKeys = 64
	// maxExpiredKeysOfTenant keeps one tenant from pushing the keys of all others out of that report.
	maxExpiredKeysOfTenant = 8
)

// expiredKeys remembers which expired API keys are still being used. Only a client that has such a key can add an entry, so
// the cluster's keys bound the map. Requests with a valid key never take the lock. mu guards byID.
type expiredKeys struct {
	mu   sync.Mutex
	byID map[string]cluster.ExpiredKeyUse
}

// admitClient is admit for an API key that a client has sent, and notes the use of an expired one. A session of the
// Backoffice that outlives its key is no such use.
func (c *Caller) admitClient(dir *fsm.Directory, key *fsm.APIKey) *problem.Problem {
	p := c.admit(dir, key)
	if p != nil && key.RevokedAtMs == 0 && !key.Good(c.ClusterMs()) {
		c.s.expiredKeys.note(key, c.ClusterMs())
	}
	return p
}

func (e *expiredKeys) note(key *fsm.APIKey, nowMs int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.byID == nil {
		e.byID = make(map[string]cluster.ExpiredKeyUse)
	}
	e.byID[key.PublicID] = cluster.ExpiredKeyUse{Tenant: key.Tenant, Key: key.PublicID, LastAtMs: nowMs}
}

// pruneAndReport forgets the keys that were not used within cluster.FactsWindow, and returns the others, the latest first.
func (e *expiredKeys) pruneAndReport(nowMs int64) (report []cluster.ExpiredKeyUse) {
	e.mu.Lock()
	maps.DeleteFunc(e.byID, func(_ string, use cluster.ExpiredKeyUse) bool {
		return nowMs-use.LastAtMs > cluster.FactsWindow.Milliseconds()
	})
	all := slices.Collect(maps.Values(e.byID))
	e.mu.Unlock()

	slices.SortFunc(all, func(a, b cluster.ExpiredKeyUse) int { return cmp.Compare(b.LastAtMs, a.LastAtMs) })
	ofTenant := make(map[fsm.TenantID]int)
	for _, use := range all {
		ofTenant[use.Tenant]++
		if ofTenant[use.Tenant] <= maxExpiredKeysOfTenant && len(report) < maxExpiredKeys {
			report = append(report, use)
		}
	}
	return report
}
