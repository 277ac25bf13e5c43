package backoffice

import (
	"slices"
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/stucktext"
)

// outageAfter is how long a destination with stuck events must deliver nothing before it counts as failing. The warning
// source_failing waits equally long.
const outageAfter = time.Minute

// stuckEvents counts a source's stuck events. At a destination that reports none, the queued events count if
// they all wait for a later attempt.
func (v *visit) stuckEvents(s *types.Source) (events int64) {
	deliveries := []types.SourceDelivery{s.Delivery}
	if len(s.Destinations) > 0 {
		deliveries = nil
	}
	for _, d := range s.Destinations {
		if d.Enabled {
			deliveries = append(deliveries, d.Delivery)
		}
	}
	for _, d := range deliveries {
		switch {
		case d.Stuck != nil:
			events += d.Stuck.Count
		case d.NextAttemptAt.Sub(v.b.cfg.Now()) > time.Second: // the clocks of two nodes differ a little
			events += d.Queued
		}
	}
	return events
}

// isFailing reports whether a destination fails as a whole. A stuck event often makes the last attempt a failure, and the
// state must not change with each of those.
func (v *visit) isFailing(d *types.SourceDelivery) bool {
	if d.LastFailure == nil {
		return false
	}
	if d.Stuck == nil {
		return true
	}
	looksDown := d.Breaker != "closed" || v.b.cfg.Now().Sub(d.FailingSince.Time) >= outageAfter
	return looksDown && !v.warnsOfStuck(d.Stuck)
}

// warnsOfStuck reports whether the warning events_stuck is about these events, which means that their destination works. Only
// the warnings can tell an outage from a quiet destination that has nothing else to deliver.
func (v *visit) warnsOfStuck(stuck *types.StuckEvents) bool {
	return slices.ContainsFunc(v.Warnings(), func(w warningRow) bool { return w.Stuck != nil && w.Stuck.EventID == stuck.EventID })
}

// stuckLinks returns links to the stuck events of the destination that a filter selects, if the visitor may read events. The
// links show no number, because the list also has the queued events that have failed fewer than three times.
func (v *visit) stuckLinks(of types.EventFilter, stuck *types.StuckEvents) []choice {
	if stuck == nil || !v.allows("events:read") {
		return nil
	}
	name := "View queued events"
	if !stuck.OtherTypes && stuck.Type != "" {
		of.Type = stuck.Type
		name += " of this type"
	}
	list := queryOf("status", "queued", "provider", of.Provider, "source", of.Source, "destination", of.Destination, "type", of.Type)
	return []choice{
		{Name: name, Path: v.Path("events") + list},
		{Name: "View the latest failure", Path: v.Path("events", stuck.EventID)},
	}
}

// StuckText describes the destination's stuck events, or returns "".
func (s *openSource) StuckText() string {
	stuck := s.Delivery.Stuck
	if stuck == nil {
		return ""
	}
	last := stuck.LastFailure
	return stucktext.Describe(stuck.Count, stuck.Type, stuck.OtherTypes, last.Error, last.StatusCode)
}
