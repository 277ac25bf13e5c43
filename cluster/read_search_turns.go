package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

const (
	// Searches may run without a pause for searchBurst. After that, they pause for as long as they have run, and so use at
	// most half a CPU.
	searchBurst = time.Second
	// searchPatience limits the time spent on one page of a listing. After that time, a search returns what it has found so
	// far, instead of waiting for another turn (see searchTurns).
	searchPatience = 2 * time.Second
)

// searchTurns limits the CPU time of searches, which are listings of locks and records. A search runs in short steps, called
// turns, and only one turn runs at a time. Tenants take turns, and so do the searches of one tenant. A search waits for its
// turn instead of being refused, because programs that page through a listing do not expect status 429. The zero value is
// ready for use.
//
// A search first takes its tenant's semaphore, and then the semaphore `running`. So each tenant has at most one search that
// waits for `running`. mu guards the map, and the creation of `running`.
type searchTurns struct {
	mu       sync.Mutex
	running  chan struct{}                  // a semaphore with one slot, which is held during a turn
	byTenant map[fsm.TenantID]chan struct{} // one such semaphore per tenant, held by the search that is next or has its turn
	// Each turn must be made up for by a pause of the same length. paidAt is the time at which that will be true of all past
	// turns. Only the holder of `running` may use this field.
	paidAt time.Time
}

// run produces one page of a listing. It calls the function `part` repeatedly, once per turn. It stops when `part` returns
// false, when the time for the page has passed (searchPatience), or after maxListedParts calls. It returns ErrUnavailable if
// ctx ends before the first call.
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

// take waits for the tenant's turn, and then calls the function `turn`. If ctx ends first, it returns false without calling
// that function.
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

// slots returns the two semaphores that a turn needs, in the order in which to take them. The map needs no cleanup, because
// the number of tenants, including deleted ones, is limited.
func (t *searchTurns) slots(tenant fsm.TenantID) [2]chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.running == nil {
		t.running = make(chan struct{}, 1)
		t.byTenant = make(map[fsm.TenantID]chan struct{})
	}
	if t.byTenant[tenant] == nil {
		t.byTenant[tenant] = make(chan struct{}, 1)
	}
	return [2]chan struct{}{t.byTenant[tenant], t.running}
}
