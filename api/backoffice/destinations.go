package backoffice

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	parse "github.com/syllecta/syllecta/internal/input"
	"github.com/syllecta/syllecta/internal/words"
)

const (
	// firstDestination is the name of the destination that stays with its source.
	firstDestination = "default"
	// ownProvider is that of the cluster's own events. Its one destination gets them all.
	ownProvider = "syllecta"
)

// openDestination returns a destination as a source of its own, so that it has the states, forms and actions of one.
func (v *visit) openDestination(of *openSource, d *types.Destination) *openSource {
	o := v.openSource(d.AsSource(), of.providers)
	o.Destination, o.Title = d.Name, destinationName(of.Title, d.Name)
	o.Path, o.Home, o.HomeTitle = of.Path+destinationPath(d.Name), of.Path, of.Title
	o.linkEvents(v, url.Values{"provider": {of.Provider}, "source": {of.Name}, "destination": {d.Name}})
	return o
}

// linkEvents adds the links to the events that a filter selects, if the visitor may read them.
func (s *openSource) linkEvents(v *visit, filter url.Values) {
	if s.filter = filter; v.allows("events:read") {
		query := "?" + filter.Encode()
		s.Events, s.Ignore = v.Path("events")+query, v.Path("ignores")+query+"&last=month&older"
		s.Replay = v.Path("replays") + query + "&status=delivery_failed&last=month&older"
	}
}

// offerLastWeek offers a destination the webhooks that it lacks. The dry run reads a week of events, and counts against the tenant's
// rate of replays. So the page's polls carry the result along, and the question counts again.
func (s *openSource) offerLastWeek(ctx context.Context, v *visit) {
	query := url.Values{"provider": s.filter["provider"], "source": s.filter["source"], "toDestination": {s.Destination}, "last": {"week"}}
	live := v.r.URL.Query()
	limited := false
	if !v.poll() || !live.Has("lacks") {
		filter, _ := v.eventFilter(query)
		dryRun := types.EventReplay{EventFilter: filter, ToDestination: s.Destination, MissingOnly: true, DryRun: true}
		found, err := v.api.ReplayEvents(ctx, dryRun)
		live.Del("all")
		if client.CodeOf(err) == "upgrade_pending" { // below feature level 7
			dryRun.MissingOnly = false
			live.Set("all", "")
			found, err = v.api.ReplayEvents(ctx, dryRun)
		}
		limited = client.CodeOf(err) == "rate_limited"
		live.Set("lacks", sayMatched(found, err))
	}
	if s.ReplaysAll = live.Has("all"); !s.ReplaysAll {
		query.Set("missing", "")
	}
	if !limited {
		s.Lacks = live.Get("lacks")
		v.LiveURL = s.Path + "?" + live.Encode()
	}
	if limited || s.Lacks != "" {
		s.ReplayTo = v.Path("replays") + "?" + query.Encode()
	}
}

// sayMatched says how many events a dry run has found. It returns "" for none, and after an error: a destination without a URL takes no
// replay, and still has a page.
func sayMatched(found *types.ReplayedEvents, err error) string {
	switch {
	case err != nil || (found.Matched == 0 && !found.More):
		return ""
	case found.Matched == 0:
		return "any older events"
	case found.More:
		return "at least " + count(found.Matched, "event", "events")
	default:
		return count(found.Matched, "event", "events")
	}
}

// otherDestinations returns the events that other destinations have of the same webhook. An error leaves them out, because the page
// is of use without them.
func (v *visit) otherDestinations(ctx context.Context, e *types.Event) (rows []eventRow) {
	filter := types.EventFilter{Provider: e.Provider, Source: e.Source}
	found, err := v.api.Events(ctx, types.EventQuery{EventFilter: filter, ID: e.ID, Counts: new(false)})
	if err != nil {
		return nil
	}
	for _, other := range slices.Backward(found.Events) {
		row := v.eventRow(&other)
		row.Destination, row.Path = cmp.Or(row.Destination, firstDestination), v.Path("events", row.ID)
		// A provider may use an id again. A replay keeps the time of arrival, and a resend keeps the provider's time.
		same := other.ID == e.ID && (other.ReceivedAt.Equal(e.ReceivedAt.Time) || !e.OccurredAt.IsZero() && other.OccurredAt.Equal(e.OccurredAt.Time))
		if same && !other.Unmatched && (e.Unmatched || row.Destination != cmp.Or(e.Destination, firstDestination)) {
			rows = append(rows, row)
		}
	}
	return rows
}

// destinationName names a destination with its source.
func destinationName(source, destination string) string { return source + " → " + destination }

// destinationPath leads from the page of a source to that of a destination. It is "" without a name.
func destinationPath(name string) string {
	if name == "" {
		return ""
	}
	return "/destinations/" + name
}

// Removable reports whether it is a further destination.
func (s *openSource) Removable() bool {
	return s.Destination != "" && s.Destination != firstDestination
}

// Patterns returns the event types as people type them.
func (s *openSource) Patterns() string { return strings.Join(s.EventTypes, ", ") }

// failingDestinations returns those of a source's several destinations whose last attempt has failed.
func failingDestinations(s *types.Source) []types.Destination {
	return slices.DeleteFunc(slices.Clone(s.Destinations), func(d types.Destination) bool { return !d.Enabled || d.Delivery.LastFailure == nil })
}

// nameSome names one destination, and counts several.
func nameSome(first string, n int) string {
	if n == 1 {
		return first
	}
	return words.Number(int64(n)) + " destinations"
}

// typedPatterns reads a list of event types. An empty one takes all.
func (v *visit) typedPatterns() []string {
	patterns := []string{}
	for pattern := range strings.SplitSeq(v.typed("eventTypes"), ",") {
		if pattern = parse.Value(pattern); pattern != "" {
			patterns = append(patterns, pattern)
		}
	}
	return patterns
}

// addDestination shows the new destination's signing secret. A form that is sent again adds nothing, because its name is taken.
func addDestination(v *visit, s *openSource) *sourceAction {
	if s.IngressPath == "" { // a destination, or the source of ownProvider
		return nil
	}
	blank := &openSource{sourceRow: sourceRow{Source: new(types.Source)}}
	return &sourceAction{question{
		Title: "Add a destination to " + s.Title, Verb: "Add destination",
		Text:   "It gets the events that arrive from now on, and has its own retries and signing secret.",
		Inputs: append([]input{{Name: "name", Label: "Name", Hint: "such as billing", Required: true}}, blank.destinationInputs()...),
	}, func(ctx context.Context) (page, error) {
		settings, err := v.typedDestination()
		if err != nil {
			return nil, err
		}
		made, err := v.api.CreateDestination(ctx, s.ID, types.NewDestination{Name: v.typed("name"), DestinationSettings: settings.OfDestination()})
		if err != nil {
			return nil, err
		}
		return v.showSigningSecret(v.openDestination(s, made))
	}}
}

// showSigningSecret responds to a question with the page that has a new signing secret.
func (v *visit) showSigningSecret(s *openSource) (page, error) {
	v.send(http.StatusOK, "sources.html", sourcesPage{Source: s})
	return sent{}, nil
}

// roll makes a new signing secret for the source or destination in the path, and returns that with the secret.
func (v *visit) roll(ctx context.Context, how types.SigningSecretRoll) (*types.Source, error) {
	source, name := v.r.PathValue("source"), v.r.PathValue("destination")
	if name == "" {
		return v.api.RollSigningSecret(ctx, source, how)
	}
	d, err := v.api.RollDestinationSecret(ctx, source, name, how)
	if err != nil {
		return nil, err
	}
	return d.AsSource(), nil
}

// ownSettings keeps those fields of the form for settings that belong to s: with several destinations, each has its own attempts,
// and the source has the rest.
func (s *openSource) ownSettings(inputs []input) []input {
	return slices.DeleteFunc(inputs, func(in input) bool {
		if in.Name == "dedupe" || in.Name == "dedupeWindow" || in.Name == "format" || in.Name == "options" || in.Name == "orderBy" {
			return s.Destination != ""
		}
		return s.Several != nil
	})
}

// addDestinationFilter adds the menu of destinations, if the selected sources have several or some events may match none.
func (l *eventList) addDestinationFilter(sources []types.Source) {
	chosen, unmatched := l.query.Get("destination"), l.query.Get("status") == statusUnmatched
	l.destinations = l.destinationsOf(sources)
	needed := chosen != "" || unmatched
	for i := range sources {
		if s := &sources[i]; l.sourceName() == "" || l.sourceName() == sourceName(s.Provider, s.Name) {
			needed = needed || len(s.Destinations) > 0 || len(s.EventTypes) > 0 || len(s.Filter) > 0
		}
	}
	if !needed {
		return
	}
	status := l.query.Get("status")
	l.Destination = pick{Name: "Destination", Chosen: chosen}
	if unmatched {
		status, l.Destination.Chosen = "", "matched nothing"
	}
	add := func(name, path string, current bool) {
		l.Destination.Choices = append(l.Destination.Choices, choice{Name: name, Path: path, Current: current})
	}
	add("any", l.with("destination", "", "status", status), l.Destination.Chosen == "")
	for _, name := range l.destinations {
		add(name, l.with("destination", name, "status", status), name == chosen)
	}
	add("matched nothing", l.with("destination", "", "status", statusUnmatched), unmatched)
}
