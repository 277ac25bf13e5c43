package delivery

import (
	"sync"

	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/fairshare"
)

// Limits of the pool.
const (
	// ownSlots is how many destinations can have their own slot at once. maxInFlight slots are shared for all further attempts.
	ownSlots    = 2_048
	maxInFlight = 256
	// maxOpen limits the attempts that are in flight or not reported yet, apart from one for each destination.
	maxOpen = 4_096
	// maxPayloadBytes is the size of each of the two budgets for payloads, which the last one may exceed. An attempt holds a few
	// copies of its payload. A destination's own slot comes with ownBytes.
	maxPayloadBytes = 32 << 20
	ownBytes        = 16 << 10
)

// budget shares an amount by one rule. A destination gets more while it holds less than is free, and its tenant less than twice
// that. A failing destination gets nothing of the second half. So those that hang always leave something to the others.
type budget struct {
	size, free   int64
	destinations fairshare.Held[fsm.SourceID]
	tenants      fairshare.Held[fsm.TenantID]
}

func newBudget(size int64) budget { return budget{size: size, free: size} }

func (b *budget) allows(s *slot) bool {
	share := int64(2)
	if s.from == &s.pool.own { // the tenant's other destinations must not use up what this one needs for a single attempt
		share = 8
	}
	return fairshare.AllowsAny(b.destinations[s.source], b.free) && fairshare.AllowsAny(b.tenants[s.tenant], share*b.free) &&
		(!s.failing || b.free > b.size/2)
}

func (b *budget) add(s *slot, n int) {
	b.free -= int64(n)
	b.destinations.Add(s.source, int64(n))
	b.tenants.Add(s.tenant, int64(n))
}

// pool has the slots and the payload memory of all destinations.
type pool struct {
	mu                  sync.Mutex
	own, shared, memory budget
	largeMemory         budget
	open                int
	freed               chan struct{} // closed when memory is returned; nil while no attempt waits for that
}

func newPool() *pool {
	return &pool{
		own: newBudget(ownSlots), shared: newBudget(maxInFlight), memory: newBudget(maxPayloadBytes), largeMemory: newBudget(maxPayloadBytes),
	}
}

// memoryFor returns the budget for a payload of that size. Large payloads have their own, because two of them can use up a budget.
func (p *pool) memoryFor(bytes int) *budget {
	if bytes > webhook.MaxLargeBytes {
		return &p.largeMemory
	}
	return &p.memory
}

// slot is what one attempt holds of the pool.
type slot struct {
	pool    *pool
	source  fsm.SourceID
	tenant  fsm.TenantID
	failing bool
	from    *budget
	bytes   int
}

// take returns a slot, or nil if the destination may have none now. open counts its attempts that are not reported yet.
func (p *pool) take(source *fsm.Source, failing bool, open int) *slot {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := &slot{pool: p, source: source.ID, tenant: source.Tenant, failing: failing, from: &p.own}
	if p.own.destinations[s.source] > 0 {
		s.from = &p.shared
	}
	if !s.from.allows(s) || open > 0 && p.open >= maxOpen {
		return nil
	}
	s.from.add(s, 1)
	p.open++
	return s
}

// reserve lets the slot hold that much payload in all, and returns nil. If the slot may not, it holds none, so that attempts cannot
// block each other for ever, and the result is closed when asking again is worth it.
func (s *slot) reserve(bytes int) (wait <-chan struct{}) {
	p := s.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	s.hold(0)
	if s.from == &p.own && bytes <= ownBytes || p.memoryFor(bytes).allows(s) {
		s.hold(bytes)
		return nil
	}
	if p.freed == nil {
		p.freed = make(chan struct{})
	}
	return p.freed
}

// hold sets the slot's memory. The caller holds the pool's lock.
func (s *slot) hold(bytes int) {
	p := s.pool
	from, to := p.memoryFor(s.bytes), p.memoryFor(bytes)
	if s.bytes > 0 && (bytes < s.bytes || from != to) && p.freed != nil {
		close(p.freed)
		p.freed = nil
	}
	from.add(s, -s.bytes)
	to.add(s, bytes)
	s.bytes = bytes
}

// end frees the slot for the next attempt, and keeps only the memory of the report.
func (s *slot) end(reportBytes int) {
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	s.from.add(s, -1)
	s.hold(reportBytes)
}

// close returns the rest, when the report is committed or there is none.
func (s *slot) close() {
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	s.hold(0)
	s.pool.open--
}

func (p *pool) inFlight() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return int(ownSlots - p.own.free + maxInFlight - p.shared.free)
}
