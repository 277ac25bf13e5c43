package cluster

import (
	"context"

	"github.com/syllecta/syllecta/fsm"
)

// ScanEvents calls visit for one page of a tenant's events with their payloads, newest first. The node continues to apply
// log entries during the scan. All other searches wait while visit runs, so visit must not block.
//
// ScanEvents returns a cursor, `next`. To get the following page, pass it as query.Before. After the last page, it is 0.
// ScanEvents returns the same errors as ListEvents. After an error, the caller must discard the events that it has seen.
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

// InSearchTurn runs the function `work`, and schedules it like one of the tenant's searches. Searches run one at a time in
// order to limit their CPU time. So InSearchTurn first waits for the tenant's turn, and `work` must not block. InSearchTurn
// returns ErrUnavailable if ctx ends during the wait.
func (q *requests) InSearchTurn(ctx context.Context, tenant fsm.TenantID, work func()) error {
	if !q.searches.take(ctx, tenant, work) {
		return ErrUnavailable
	}
	return nil
}
