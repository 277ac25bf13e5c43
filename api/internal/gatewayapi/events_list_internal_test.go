package gatewayapi

import (
	"testing"

	"github.com/syllecta/syllecta/api/internal/codec/codectest"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

// checkEventQuery checks a query that was accepted.
func checkEventQuery(t *testing.T, f types.EventFilter, status string, limit, maxLimit int64) {
	t.Helper()
	q, err := eventQueryFrom(&f, status)
	if err == nil && (limit < 0 || limit > maxLimit || q.FromMs < 0 || q.ToMs != 0 && q.ToMs <= q.FromMs ||
		(status != "") != (q.HasDuplicates || q.Status != 0) || q.HasDuplicates && q.Status != 0 ||
		len(q.Provider) > fsm.MaxSlugBytes || len(q.Type) > fsm.MaxEventTypeBytes) {
		t.Errorf("%+v, %s, %d: %+v", f, status, limit, q)
	}
}

// FuzzEventQuery: parameters are refused, or are a query for events.
func FuzzEventQuery(f *testing.F) {
	for _, seed := range []string{"", "status=cached&counts=false", "provider=stripe&source=default&type=payment.%2A&limit=500",
		"from=2026-11-20&to=2026-11-20T12:00:00Z&cursor=" + fsm.EventID{Seq: 7}.String(), "limit=0", "%zz"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, raw string) {
		if in, p := codectest.BindQueryAs[types.EventQuery](raw); p == nil {
			checkEventQuery(t, in.EventFilter, in.Status, in.Limit, maxListedEvents)
		}
	})
}
