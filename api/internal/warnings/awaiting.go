package warnings

import (
	"fmt"
	"slices"
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/words"
)

// recentMatch is how long an event that matched a destination counts as evidence that the source's event types and filters
// work.
const recentMatch = 24 * time.Hour

// sourceUnmatched warns of sources whose events reach no destination. A source may keep the events that it could not
// deliver, for a later replay. sourceUnmatched also warns of such a source as soon as those events can be replayed.
//
// A source gets no warning just because its destinations take some event types and skip others.
func (v *tenantView) sourceUnmatched() (found []types.Warning) {
	if v.tenant.Suspended {
		return nil
	}
	for _, s := range v.dir.Sources(v.tenant.ID) {
		if s.Parent != "" {
			continue
		}
		a := v.Node.AwaitingEvents(s.ID)
		if text, action := v.whyUnmatched(s, a); text != "" {
			w := v.ofSource(s, types.Time{}, a.Count, text)
			w.Action = action
			found = append(found, w)
		}
	}
	return found
}

// whyUnmatched returns the text and the action of a source's warning, or "" if the source needs none.
func (v *tenantView) whyUnmatched(s *fsm.Source, a fsm.AwaitingEvents) (text, action string) {
	name := s.Provider + "/" + s.Name
	destinations := v.dir.Destinations(s)
	var changedAtMs int64 // the last change of any destination
	for _, d := range destinations {
		changedAtMs = max(changedAtMs, d.UpdatedAtMs)
	}

	recentMs := max(changedAtMs, v.now.Add(-recentMatch).UnixMilli())
	if a.LastDroppedAtMs > recentMs && a.LastTakenAtMs < recentMs {
		return "has discarded all recent payloads under metadata_only, because no destination matches the events; " +
				"correct the event types or filters",
			v.command("events list --status unmatched") + "\n" + v.command("source destination list "+name)
	}

	newest := a.Newest
	if newest == nil {
		return "", ""
	}
	kept := "has " + words.Count(a.Count, "event", "events") + " awaiting replay"
	replay := func(status string) string {
		return v.command(fmt.Sprintf("events replay --status %s --provider %s --source %s", status, s.Provider, s.Name))
	}
	changedSinceNewest := changedAtMs >= newest.ReceivedAtMs
	noRecentMatch := v.now.Sub(time.UnixMilli(a.LastTakenAtMs)) > recentMatch
	onlyUnmatchedSinceChange := a.LastTakenAtMs < changedAtMs && !changedSinceNewest

	switch {
	case !slices.ContainsFunc(destinations, func(d *fsm.Source) bool { return d.CallbackURL != "" }):
		return "has no destination URL, and " + kept, v.command("source update "+name+" --callback-url URL") + "\n" + replay("unmatched")
	case !newest.Unmatched():
		return kept + ": the tenant was suspended", replay("ignored")
	case changedSinceNewest && slices.ContainsFunc(v.dir.Takers(s, newest.Kind(), nil), unfiltered):
		return fmt.Sprintf("%s: a destination now matches %q", kept, newest.Type), replay("unmatched")
	case noRecentMatch || onlyUnmatchedSinceChange:
		text = fmt.Sprintf("%s: no destination matches any recent event, such as %q; correct the event types or filters",
			kept, newest.Type)
		action = v.command("source destination list "+name) + "\n" +
			v.command("source destination update "+name+" NAME --event-types PATTERN") + "\n" +
			replay("unmatched")
		return text, action
	default:
		return "", ""
	}
}

// unfiltered reports whether a destination has no payload filter. Only for such a destination does an event's type show for
// certain that the destination takes the event. The checks for warnings cannot apply a filter, because they cannot decrypt
// the payload.
func unfiltered(d *fsm.Source) bool { return d.Filter.ID == 0 }
