package browser

import (
	"fmt"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
)

// addDestinations returns a source with room for one more destination. They have long values; one fails, one is off, and one
// event matches none.
func addDestinations(t *testing.T, d *dev, destination string) string {
	ctx, admin := t.Context(), d.admin.ForTenant("demo")
	source := assert.MustGet(admin.CreateSource(ctx, types.NewSource{
		Provider: "stripe", Name: "several", Secrets: []string{"whsec_0123456789abcdefghijklmn"},
		SourceSettings: types.SourceSettings{CallbackURL: &destination, EventTypes: []string{"chargeback.opened"}},
	}))
	long := strings.Repeat("warehouse", 4)
	for i := range 8 {
		to := types.DestinationSettings{
			CallbackURL: new(destination + "/" + long + long + long), EventTypes: []string{"*.opened", long + long + ".*"}, Enabled: new(i != 1),
		}
		if i == 0 {
			to.CallbackURL = new(destination + "/broken")
		}
		assert.MustGet(admin.CreateDestination(ctx, source.ID, types.NewDestination{Name: fmt.Sprint(long, i), DestinationSettings: to}))
	}
	assert.MustGet(admin.SimulateChargeback(ctx, types.Simulation{Provider: "stripe", Source: "several", Amount: 990, Currency: "eur"}))
	return source.ID
}
