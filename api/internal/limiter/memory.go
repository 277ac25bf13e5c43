package limiter

import (
	"context"
	"slices"
	"sync"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/fairshare"
)

// Memory divides a pool of memory, such as that for large responses, among tenants. A request waits until its bytes fit. The
// rule of package fairshare applies: a tenant may hold at most as much as remains free. There are two exceptions. A tenant
// that holds nothing may take all free memory, and an unused pool admits a request of any size.
//
// The requests of one tenant are served in order of arrival. Among tenants, the one that holds least goes first.
//
// mu guards all fields below it, and is held while the function `limit` is called. The field `total` is the sum of byTenant.
// A request stays in its queue until it is granted or gives up.
type Memory struct {
	limit func() int64

	mu       sync.Mutex
	total    int64
	byTenant fairshare.Held[fsm.TenantID]
	// queues holds the waiting requests of each tenant. The map contains no empty queue. The number of connections limits
	// the length of the queues.
	queues   map[fsm.TenantID][]*memoryWait
	arrivals uint64
}

type memoryWait struct {
	tenant  fsm.TenantID
	bytes   int64
	arrival uint64
	granted chan struct{}
}

// NewMemory returns a pool whose size can change: the function `limit` returns the current size.
func NewMemory(limit func() int64) *Memory {
	return &Memory{limit: limit, queues: make(map[fsm.TenantID][]*memoryWait)}
}

// Take waits until the given number of bytes fits for the tenant, and counts them as held. If ok is false, ctx has ended
// first, and nothing is counted.
func (m *Memory) Take(ctx context.Context, tenant fsm.TenantID, bytes int64) (ok bool) {
	m.mu.Lock()
	if len(m.queues) == 0 && m.fits(tenant, bytes, m.limit()) {
		m.count(tenant, bytes)
		m.mu.Unlock()
		return true
	}
	m.arrivals++
	w := &memoryWait{tenant, bytes, m.arrivals, make(chan struct{})}
	m.queues[tenant] = append(m.queues[tenant], w)
	m.grant()
	m.mu.Unlock()

	select {
	case <-w.granted:
		return true
	case <-ctx.Done():
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	at := slices.Index(m.queues[tenant], w)
	if at < 0 {
		return true // the request was granted while ctx ended
	}
	m.dequeue(tenant, at)
	m.grant()
	return false
}

// Add counts bytes that are in use already, without waiting. A negative number frees them.
func (m *Memory) Add(tenant fsm.TenantID, bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.count(tenant, bytes)
	m.grant()
}

// Wanted reports whether any request is waiting for memory.
func (m *Memory) Wanted() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.queues) > 0
}

func (m *Memory) fits(tenant fsm.TenantID, bytes, limit int64) bool {
	if m.total == 0 {
		return true
	}
	held := m.byTenant[tenant]
	free := limit - m.total
	if held == 0 && bytes <= free {
		return true
	}
	return fairshare.Allows(held, bytes, free)
}

func (m *Memory) count(tenant fsm.TenantID, bytes int64) {
	m.total += bytes
	m.byTenant.Add(tenant, bytes)
}

func (m *Memory) dequeue(tenant fsm.TenantID, at int) {
	m.queues[tenant] = slices.Delete(m.queues[tenant], at, at+1)
	if len(m.queues[tenant]) == 0 {
		delete(m.queues, tenant)
	}
}

// grant admits the waiting requests that fit. A tenant is starving if it holds nothing and its request does not fit. While
// one is starving, tenants that hold memory get no more. The caller holds mu.
func (m *Memory) grant() {
	for len(m.queues) > 0 {
		var next *memoryWait
		limit := m.limit()
		starving := false
		for tenant, queue := range m.queues {
			if w := queue[0]; !m.fits(tenant, w.bytes, limit) {
				starving = starving || m.byTenant[tenant] == 0
			} else if next == nil || m.before(w, next) {
				next = w
			}
		}
		if next == nil {
			return
		}
		if starving && m.byTenant[next.tenant] > 0 {
			return
		}
		m.dequeue(next.tenant, 0)
		m.count(next.tenant, next.bytes)
		close(next.granted)
	}
}

func (m *Memory) before(a, b *memoryWait) bool {
	heldA := m.byTenant[a.tenant]
	heldB := m.byTenant[b.tenant]
	if heldA != heldB {
		return heldA < heldB
	}
	return a.arrival < b.arrival
}

// Held returns how many bytes all tenants hold.
func (m *Memory) Held() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.total
}
