package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

const (
	// Searches may run without a rest for searchBurst. Then they rest as long as they run, and so take half a processor at most.
	searchBurst = time.Second
	// searchPatience is after how long a search ends its page instead of waiting for another turn.
	searchPatience = 2 * time.Second
)

// searchTurns limits the processor time of listings of locks and records. A search waits instead of being refused, because programs
// that page through a listing expect no 429. Tenants take turns, and so do the searches of one tenant. The zero value is ready.
type searchTurns struct {
	mu       sync.Mutex
	running  chan struct{}                  // has a value during a turn
	byTenant map[fsm.TenantID]chan struct{} // has a value while a search of the tenant is next, or runs
	paidAt   time.Time                      // when the rests for all past turns end; only the running search uses it
}

// run calls part, each time in a turn, until part returns false or the page has taken long enough. It returns ErrUnavailable if ctx ends
// before the first call.
func (t *searchTurns) run(ctx context.Context, tenant fsm.TenantID, part func() (more bool)) error {
	patience := searchPatience
	if deadline, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(deadline)/2)
	}
	patient, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	more := true
	turn := func() { more = part() }
	if !t.take(ctx, tenant, turn) {
		return ErrUnavailable
	}
	for parts := 1; more && parts < maxListedParts && t.take(patient, tenant, turn); {
		parts++
	}
	return nil
}

// take calls turn when it is the tenant's, and reports whether that was before ctx ended.
func (t *searchTurns) take(ctx context.Context, tenant fsm.TenantID, turn func()) bool {
	for _, slot := range t.slots(tenant) {
		select {
		case slot <- struct{}{}:
			defer func() { <-slot }()
		case <-ctx.Done():
			return false
		}
	}
	if rest := time.Until(t.paidAt.Add(-searchBurst)); rest > 0 {
		ctxtime.Sleep(ctx, rest)
	}
	if ctx.Err() != nil {
		return false
	}
	start := time.Now()
	turn()
	if t.paidAt.Before(start) {
		t.paidAt = start
	}
	t.paidAt = t.paidAt.Add(2 * time.Since(start))
	return true
}

// slots returns the two slots that a turn needs, in order. The number of tenants is limited, including deleted ones.
func (t *searchTurns) slots(tenant fsm.TenantID) [2]chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.running == nil {
		t.running, t.byTenant = make(chan struct{}, 1), make(map[fsm.TenantID]chan struct{})
	}
	if t.byTenant[tenant] == nil {
		t.byTenant[tenant] = make(chan struct{}, 1)
	}
	return [2]chan struct{}{t.byTenant[tenant], t.running}
}
