package backoffice

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/ctxtime"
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
func askReplayTo(found *types.ReplayedEvents, replay *types.EventReplay) (title, text, verb string) {
	switch {
	case replay.Cursor != "":
		verb = "Replay the remaining events"
	case found.More:
		verb = "Replay all these events"
	case found.Matched > 0:
		verb = "Replay " + count(found.Matched, "event", "events")
	}
	title, text = verb+" to "+replay.ToDestination+"?", "The destination gets each webhook once, oldest first."
	if verb == "" {
		title, text = "Nothing to replay to "+replay.ToDestination, "No such event can go there."
	} else if !replay.MissingOnly {
		text += " If it had one before, that keeps its webhook-id."
	}
	if found.More {
		return title, text + " There are too many to count here; syllecta events replay --dry-run counts all.", verb
	}
	if found.WithoutPayload > 0 && !replay.MissingOnly { // that number includes the webhooks that the destination has
		text += " Left out because the payload is not stored any more: " + words.Number(found.WithoutPayload) + "."
	}
	if found.Filtered > 0 {
		text += " Left out by the destination's filters: " + words.Number(found.Filtered) + "."
	}
	return title, text, verb
}

// replayPatience is how long one click goes on with a replay. The visitor is then asked about the rest.
const replayPatience = 20 * time.Second

// replayPages replays page by page, oldest first. It returns the last page, with the sum of Replayed.
func (v *visit) replayPages(ctx context.Context, replay types.EventReplay) (last *types.ReplayedEvents, err error) {
	replay.OldestFirst = true
	for began, replayed := time.Now(), int64(0); last == nil || last.More && time.Since(began) < replayPatience; {
		page, err := v.api.ReplayEvents(ctx, replay)
		switch code := client.CodeOf(err); {
		case code == "upgrade_pending" && replay.OldestFirst:
			replay.OldestFirst = false
		case code == "rate_limited" && last != nil && ctxtime.Sleep(ctx, time.Second):
		case err != nil:
			return nil, err
		default:
			stuck := page.QuotaFull && (page.Replayed == 0 || !ctxtime.Sleep(ctx, time.Second))
			replayed += page.Replayed
			if last, page.Replayed, replay.Cursor = page, replayed, page.NextCursor; stuck {
				return last, nil
			}
		}
	}
	if last.More {
		ctxtime.Sleep(ctx, time.Second) // the question about the rest needs a turn of the tenant's rate of replays, too
	}
	return last, nil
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
