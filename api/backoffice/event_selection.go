package backoffice

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/words"
)

// addChanges offers to ignore the events of the tab that is open, and to replay them to one destination. It says what was ignored
// before. It needs the rows and the menus.
func (l *eventList) addChanges(v *visit) {
	if n, err := strconv.ParseInt(l.query.Get("ignored"), 10, 64); err == nil {
		l.Ignored = "Ignored " + count(n, "event", "events") + "."
	}
	status := l.query.Get("status")
	if l.ID != "" || l.Rows == nil || !v.allows("webhooks:write") || status == "cached" || status == statusMismatch {
		return
	}
	if status == "delivery_failed" || status == "queued" || status == "held" {
		l.Ignore = v.Path("ignores") + l.with()
	}
	for _, name := range l.destinations {
		l.ReplayTo = append(l.ReplayTo, choice{Name: name, Path: v.Path("replays") + l.with("toDestination", name)})
	}
}

// destinationsOf returns the names of the destinations that the selected sources have beside others.
func (l *eventList) destinationsOf(sources []types.Source) (names []string) {
	for i := range sources {
		if s := &sources[i]; l.sourceName() == "" || l.sourceName() == sourceName(s.Provider, s.Name) {
			for j := range s.Destinations {
				names = append(names, s.Destinations[j].Name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// askReplayTo asks whether to replay the webhooks that a dry run has found to a destination.
func askReplayTo(found *types.ReplayedEvents, destination string) (title, text, verb string) {
	title, text = "Nothing to replay to "+destination, "No such event can go there."
	if found.Matched > 0 {
		verb = "Replay " + count(found.Matched, "event", "events")
		title = verb + " to " + destination + "?"
		text = "The destination gets the webhooks that it lacks, each once, oldest first."
	}
	if found.More {
		text += " There are more: these are the newest. The command syllecta events replay --to-destination takes all."
	}
	if found.WithoutPayload > 0 {
		text += " Left out because the payload is not stored any more: " + words.Number(found.WithoutPayload) + "."
	}
	if found.Filtered > 0 {
		text += " Left out by the destination's filters: " + words.Number(found.Filtered) + "."
	}
	return title, text, verb
}

// ignoreOf returns the request to ignore all events that the query selects. The page's own time range is no filter that the visitor
// has chosen, so alone it selects nothing.
func (v *visit) ignoreOf() types.EventIgnore {
	r := v.replayOf()
	if r.Status == "" && r.EventFilter == (types.EventFilter{From: r.From}) {
		return types.EventIgnore{}
	}
	return types.EventIgnore{EventFilter: r.EventFilter, Status: r.Status}
}

// askToIgnoreAll says how many events would be ignored.
func askToIgnoreAll(ctx context.Context, v *visit) (page, error) {
	ignore := v.ignoreOf()
	ignore.DryRun = true
	found, err := v.api.IgnoreEvents(ctx, ignore)
	if err != nil {
		return nil, err
	}
	l := eventList{query: v.r.URL.Query()}
	kind := strings.ToLower(cmp.Or(eventStates[ignore.Status].Word, "undelivered"))
	q := question{Title: "Nothing to ignore", Text: "There is no such " + kind + " event.", Back: v.Path("events") + l.with(), Bad: true}
	if found.Matched > 0 {
		q.Title = "Ignore " + count(found.Matched, kind+" event", kind+" events") + "?"
		q.Verb = "Ignore " + count(found.Matched, "event", "events")
		q.Text = "Events of " + cmp.Or(l.way(), "all sources") + " will not be delivered. You can replay them for as long as their payloads are kept."
	}
	if found.More {
		q.Text += " There are more: these are the newest. The command syllecta events ignore takes all."
	}
	return q, nil
}

// ignoreEvents ends the delivery of all events that the query selects. The list then says how many.
func ignoreEvents(ctx context.Context, v *visit) (page, error) {
	done, err := v.api.IgnoreEvents(ctx, v.ignoreOf())
	if err != nil {
		return nil, err
	}
	l := eventList{query: v.r.URL.Query()}
	return redirect(v.Path("events") + l.with("ignored", strconv.FormatInt(done.Ignored, 10))), nil
}
