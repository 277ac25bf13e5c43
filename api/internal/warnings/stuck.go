package warnings

import (
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/stucktext"
)

// eventsStuck warns of events that keep failing, unless sourceFailing reports their destination.
func (v *tenantView) eventsStuck() (found []types.Warning) {
	for _, s := range v.destinations() {
		if !v.HasStuck(s) {
			continue
		}
		stuck := v.Delivery(s).Stuck
		if _, fails := v.failureOf(s); fails || stuck == nil {
			continue
		}
		w := v.ofDestination(s, stuck.Since, stuck.Count, "has "+stucktext.Describe(stuck))
		w.Stuck = stuck
		w.Action = v.command("events show "+stuck.EventID) + "\n" +
			v.command("events list "+stucktext.Filter(s.Provider, s.Name, w.Destination, stuck))
		found = append(found, w)
	}
	return found
}
