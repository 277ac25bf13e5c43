package warnings

import (
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/stucktext"
)

// eventsStuck warns of events that have failed at least three times, unless sourceFailing reports their destination.
func (v *tenantView) eventsStuck() (found []types.Warning) {
	for _, s := range v.destinations() {
		if v.NewestStuckMs(s) == 0 {
			continue
		}
		d := v.Delivery(s)
		stuck := d.Stuck
		if _, fails := v.failureIn(s, &d); fails || stuck == nil {
			continue
		}
		last := stuck.LastFailure
		text := stucktext.Describe(stuck.Count, stuck.Type, stuck.OtherTypes, last.Error, last.StatusCode)
		w := v.ofDestination(s, stuck.Since, stuck.Count, "has "+text+"; "+v.sayNextAttempt(s, &d))
		w.Stuck = stuck
		w.Action = v.command("events show "+stuck.EventID) + "\n" +
			v.command("events list "+stucktext.Filter(s.Provider, s.Name, w.Destination, stuck.Type, stuck.OtherTypes))
		found = append(found, w)
	}
	return found
}

// sayNextAttempt says when the first of a destination's stuck events is attempted again. The destination's own next attempt
// may be for another event, so it is only a lower bound, which accounts for a pause.
func (v *tenantView) sayNextAttempt(s *fsm.Source, d *types.SourceDelivery) string {
	due := time.UnixMilli(v.dir.WallMs(v.StuckDueMs(s)))
	wait := max(due.Sub(v.now), d.NextAttemptAt.Sub(v.now))
	if wait < time.Second {
		return "the next attempt is due"
	}
	if wait > time.Hour {
		wait = wait.Round(time.Hour) // Roughly would make 1 h of 119 minutes
	}
	return "the next attempt is in about " + types.Roughly(wait)
}

// failsOnlyStuckEvents reports whether a destination has accepted newer events than all that still wait. Its last attempts may
// have failed for hours, but only because nothing else has arrived. A failure to connect since the newest event is never the
// fault of an event, so the destination then fails as a whole.
func (v *tenantView) failsOnlyStuckEvents(s *fsm.Source, d *types.SourceDelivery) bool {
	allWaitingAreStuck := d.Stuck != nil && d.Stuck.Count == d.Queued+d.Failed
	if !allWaitingAreStuck {
		return false
	}
	newestEventMs := v.Node.Arrivals(s.ID).LastTakenAtMs
	acceptedNewer := newestEventMs > v.NewestStuckMs(s)
	wentDown := v.ConnectFailedAtMs(s) >= newestEventMs
	return acceptedNewer && !wentDown
}
