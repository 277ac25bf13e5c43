package gatewayapi

import (
	"testing"

	"github.com/syllecta/syllecta/api/internal/codec/codectest"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// checkEventQuery checks a query that was accepted.
func checkEventQuery(t *testing.T, f types.EventFilter, status string, limit, maxLimit int64) {
	t.Helper()
	q, err := eventQueryFrom(&f, status)
	if err != nil {
		return
	}
	failedBefore := t.Failed()
	assert.AtLeast(t, "limit", limit, 0)
	assert.AtMost(t, "limit", limit, maxLimit)
	assert.AtLeast(t, "FromMs", q.FromMs, 0)
	if q.ToMs != 0 {
		assert.Greater(t, "ToMs", q.ToMs, q.FromMs)
	}
	assert.Equal(t, "selects by status", q.HasDuplicates || q.Status != 0, status != "")
	if q.HasDuplicates {
		assert.Equal(t, "Status beside HasDuplicates", q.Status, 0)
	}
	assert.AtMost(t, "length of Provider", len(q.Provider), fsm.MaxSlugBytes)
	assert.AtMost(t, "length of Type", len(q.Type), fsm.MaxEventTypeBytes)
	if t.Failed() && !failedBefore {
		t.Logf("the filter %+v with the status %q gave the query %+v", f, status, q)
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
