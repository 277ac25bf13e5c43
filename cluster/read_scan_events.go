package cluster

import (
	"context"

	"github.com/syllecta/syllecta/fsm"
)

// ScanEvents calls visit for a bounded number of a tenant's events with their payloads, newest first, while entries are applied.
// visit runs in the turns of all searches, so it must not wait. next is the query's Before for the next page, or 0 at the end. After
// an error, which is one of ListEvents, the caller must discard what it has seen.
func (q *requests) ScanEvents(ctx context.Context, query fsm.EventQuery, visit fsm.EventVisitor) (next uint64, err error) {
	events, err := q.eventLog(ctx)
	if err != nil {
		return 0, err
	}
	defer events.Close()
	defer q.state.catch(&err)
	more := true
	err = q.searches.run(ctx, query.Tenant, func() bool {
		query.Before = events.Scan(query, func(e *fsm.Event) (decodedBytes int, _ bool) {
			decodedBytes, more = visit(e)
			return decodedBytes, more
		})
		return more && query.Before != 0
	})
	return query.Before, err
}

// InSearchTurn calls work in one of the tenant's search turns, so work must not wait. It returns ErrUnavailable if ctx ends before.
func (q *requests) InSearchTurn(ctx context.Context, tenant fsm.TenantID, work func()) error {
	if !q.searches.take(ctx, tenant, work) {
		return ErrUnavailable
	}
	return nil
}
