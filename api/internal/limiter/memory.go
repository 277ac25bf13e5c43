package limiter

import (
	"context"
	"slices"
	"sync"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/fairshare"
)

// Memory divides the memory for large responses among tenants. A request waits until its bytes fit. The rule of fairshare
// holds, but a tenant's first request may take whatever is free.
//
// The requests of one tenant go in order of arrival, and the tenant that holds least goes first.
type Memory struct {
	limit func() int64

	mu       sync.Mutex
	total    int64
	byTenant fairshare.Held[fsm.TenantID]
	queues   map[fsm.TenantID][]*memoryWait // without empty ones; the number of connections bounds them
	arrivals uint64
}

type memoryWait struct {
	tenant  fsm.TenantID
	bytes   int64
	arrival uint64
	granted chan struct{}
}

// NewMemory returns a pool whose size is whatever limit returns at the moment.
func NewMemory(limit func() int64) *Memory {
	return &Memory{limit: limit, queues: make(map[fsm.TenantID][]*memoryWait)}
}

// Take waits until a tenant may have that many more bytes. If ok is false, ctx has ended first, and nothing is counted.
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
	if at >= 0 {
		m.dequeue(tenant, at)
		m.grant()
	}
	return at < 0
}

// Add counts bytes that are in use already, without waiting. A negative number frees them.
func (m *Memory) Add(tenant fsm.TenantID, bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.count(tenant, bytes)
	m.grant()
}

// Wanted reports whether a request waits.
func (m *Memory) Wanted() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.queues) > 0
}

func (m *Memory) fits(tenant fsm.TenantID, bytes, limit int64) bool {
	held, free := m.byTenant[tenant], limit-m.total
	return fairshare.Allows(held, bytes, free) || held == 0 && bytes <= free || m.total == 0
}

func (m *Memory) count(tenant fsm.TenantID, bytes int64) {
	m.total += bytes
	m.byTenant.Add(tenant, bytes)
}

func (m *Memory) dequeue(tenant fsm.TenantID, at int) {
	if m.queues[tenant] = slices.Delete(m.queues[tenant], at, at+1); len(m.queues[tenant]) == 0 {
		delete(m.queues, tenant)
	}
}

// grant admits the waiting requests that fit. While a tenant that holds nothing waits, the tenants that hold something get no more.
func (m *Memory) grant() {
	for len(m.queues) > 0 {
		var next *memoryWait
		limit, starving := m.limit(), false
		for tenant, queue := range m.queues {
			if w := queue[0]; !m.fits(tenant, w.bytes, limit) {
				starving = starving || m.byTenant[tenant] == 0
			} else if next == nil || m.before(w, next) {
				next = w
			}
		}
		if next == nil || starving && m.byTenant[next.tenant] > 0 {
			return
		}
		m.dequeue(next.tenant, 0)
		m.count(next.tenant, next.bytes)
		close(next.granted)
	}
}

func (m *Memory) before(a, b *memoryWait) bool {
	heldA, heldB := m.byTenant[a.tenant], m.byTenant[b.tenant]
	return heldA < heldB || heldA == heldB && a.arrival < b.arrival
}

// Held returns how many bytes all tenants hold.
func (m *Memory) Held() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.total
}
