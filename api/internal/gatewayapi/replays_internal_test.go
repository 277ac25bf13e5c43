package gatewayapi

import (
	"testing"

	"github.com/syllecta/syllecta/api/internal/codec/codectest"
	"github.com/syllecta/syllecta/api/types"
)

// FuzzEventReplay: a body is refused, or is a query for events that can be replayed.
func FuzzEventReplay(f *testing.F) {
	for _, seed := range []string{`{}`, `{"status":"held","from":"2026-11-20","to":"2026-11-21T00:00:00Z","limit":5,"dryRun":true}`,
		`{"provider":"stripe","source":"default","type":"payment.*"}`, `{"x":1}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		if in, p := codectest.BindAs[types.EventReplay](body); p == nil {
			checkEventQuery(t, in.EventFilter, in.Status, in.Limit, maxSelected)
			if in.Status == statusCached {
				t.Errorf("%s is accepted", body)
			}
		}
	})
}
