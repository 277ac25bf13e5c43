package warnings

import (
	"fmt"
	"slices"
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/words"
)

// recentMatch is for how long an event that a destination took shows that the source's patterns work.
const recentMatch = 24 * time.Hour

// sourceUnmatched finds the sources whose events reach no destination, and those whose kept events could be replayed by now. A source
// that takes some types and leaves others gets no warning.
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

// whyUnmatched returns "" if the source needs no warning.
func (v *tenantView) whyUnmatched(s *fsm.Source, a fsm.AwaitingEvents) (text, action string) {
	e, destinations := a.Newest, v.dir.Destinations(s)
	var changedAtMs int64
	for _, d := range destinations {
		changedAtMs = max(changedAtMs, d.UpdatedAtMs)
	}
	name, kept := s.Provider+"/"+s.Name, "keeps "+words.Count(a.Count, "event", "events")+" for a replay"
	replay := func(status string) string {
		return v.command(fmt.Sprintf("events replay --status %s --provider %s --source %s", status, s.Provider, s.Name))
	}
	changedSince := e != nil && changedAtMs >= e.ReceivedAtMs
	recentMs := max(changedAtMs, v.now.Add(-recentMatch).UnixMilli())
	switch {
	case a.LastDroppedAtMs > recentMs && a.LastTakenAtMs < recentMs:
		return "drops every recent payload under metadata_only: no destination takes the events; correct the event types or filters",
			v.command("events list --status unmatched") + "\n" + v.command("source destination list "+name)
	case e == nil:
		return "", ""
	case !slices.ContainsFunc(destinations, func(d *fsm.Source) bool { return d.CallbackURL != "" }):
		return "has no URL, and " + kept, v.command("source update "+name+" --callback-url URL") + "\n" + replay("unmatched")
	case !e.Unmatched():
		return kept + ": the tenant was suspended", replay("ignored")
	case changedSince && slices.ContainsFunc(v.dir.Takers(s, e.Kind(), nil), unfiltered):
		return fmt.Sprintf("%s: a destination takes %q by now", kept, e.Type), replay("unmatched")
	case v.now.Sub(time.UnixMilli(a.LastTakenAtMs)) > recentMatch || a.LastTakenAtMs < changedAtMs && !changedSince:
		return fmt.Sprintf("%s: no destination takes any recent event, such as %q; correct the event types or filters", kept, e.Type),
			v.command("source destination list "+name) + "\n" + v.command("source destination update "+name+" NAME --event-types PATTERN") +
				"\n" + replay("unmatched")
	default:
		return "", ""
	}
}

// unfiltered reports whether a destination takes every payload of its types. A check cannot open a payload to apply a filter.
func unfiltered(d *fsm.Source) bool { return d.Filter.ID == 0 }
