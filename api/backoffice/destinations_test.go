package backoffice

import (
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
)

// TestSourceIsAsBadAsItsWorstDestination: the list and the badge of the navigation show this state.
func TestSourceIsAsBadAsItsWorstDestination(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, time.November, 20, 12, 0, 0, 0, time.UTC)
	v := &visit{b: &Backoffice{cfg: Config{Now: func() time.Time { return now }}}, Tenant: &types.Tenant{}, Zone: time.UTC}
	down := types.SourceDelivery{Queued: 2, FailingSince: types.Time{Time: now.Add(-time.Hour)}, LastFailure: &types.Attempt{StatusCode: 503}}
	on := types.Destination{Name: "default", Enabled: true} // without a URL, which is no fault beside others
	failing := types.Destination{Name: "billing", CallbackURL: "https://b.example", Enabled: true, Delivery: down}
	off := types.Destination{Name: "crm", CallbackURL: "https://c.example", Delivery: down}
	for _, c := range []struct {
		destinations      []types.Destination
		class, says, note string
	}{
		{[]types.Destination{on, on}, "idle", "No events in the last 24 hours.", ""},
		{[]types.Destination{on, off, failing}, "bad", "Deliveries to billing are failing.", "billing: 503 for 1 h"},
		{[]types.Destination{off, failing, failing}, "bad", "Deliveries to 2 destinations are failing.", "billing: 503 for 1 h, and 1 more is failing"},
		{[]types.Destination{on, off}, "warn", "Events for crm are held.", "disabled: crm"},
		{[]types.Destination{off, on}, "warn", "Events for crm are held.", "disabled: crm"},
	} {
		s := c.destinations[0].AsSource()
		s.Destinations = c.destinations
		row := v.sourceRow(s, sparkHeight)
		assert.Equal(t, c.says+": class", row.State.Class, c.class)
		assert.Equal(t, c.says+": text", row.Says, c.says)
		assert.Equal(t, c.says+": note", row.Note, c.note)
	}
}
