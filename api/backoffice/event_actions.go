package backoffice

import (
	"cmp"
	"context"
	"strconv"
	"strings"

	"github.com/syllecta/syllecta/api/types"
)

// replayEvent delivers an event again, and leads to the end of its story.
func replayEvent(ctx context.Context, v *visit) (page, error) {
	id := v.r.PathValue("event")
	if _, err := v.api.ReplayEvent(ctx, id); err != nil {
		return nil, err
	}
	return redirect(localPath(cmp.Or(v.r.PostFormValue("next"), v.Path("events", id))) + "#outcome"), nil
}

// whyNotReplayed returns "" if an event can be delivered again, or earlier.
func (v *visit) whyNotReplayed(e *types.Event) string {
	switch {
	case !v.allows("webhooks:write"):
		return "This needs a key with the scope webhooks:write."
	case e.Status == "queued" && e.PausedBy == "" && !e.NextAttemptAt.After(v.b.cfg.Now()):
		return "The next attempt is due."
	case e.Status == "queued" || e.PayloadForm == "raw" || e.Provider == "syllecta" && e.Payload != nil:
		return ""
	case e.Erased:
		return "The event was erased."
	case e.PayloadForm == "redacted":
		return "Only a masked copy of the payload is stored."
	default:
		return "The payload is not stored any more."
	}
}

// askToIgnore says what is lost with an ignored event.
func askToIgnore(ctx context.Context, v *visit) (page, error) {
	e, err := v.api.Event(ctx, v.r.PathValue("event"), types.PayloadQuery{})
	if err != nil {
		return nil, err
	}
	q := question{Title: "Ignore this event?", Verb: "Ignore event", Bad: true, Back: v.backTo(e.EventID)}
	q.Text = "It will not be delivered. You can replay it for as long as its payload is kept."
	if e.PayloadForm != "raw" {
		q.Text = "It will not be delivered, and cannot be replayed later: its payload is not stored any more."
	}
	return q, nil
}

// ignoreEvent ends the delivery of an event.
func ignoreEvent(ctx context.Context, v *visit) (page, error) {
	id := v.r.PathValue("event")
	if _, err := v.api.IgnoreEvent(ctx, id); err != nil {
		return nil, err
	}
	return redirect(v.backTo(id)), nil
}

// backTo returns the page from which the visitor came to a question about an event.
func (v *visit) backTo(event string) string {
	return localPath(cmp.Or(v.r.URL.Query().Get("next"), v.Path("events", event)))
}

// replayOf returns the replay of all events that the query selects.
func (v *visit) replayOf() types.EventReplay {
	query := v.r.URL.Query()
	filter, _ := v.eventFilter(query)
	if query.Has("older") { // a dead letter can be older than the longest time range
		filter.From = ""
	}
	return types.EventReplay{EventFilter: filter, Status: query.Get("status"), ToDestination: query.Get("toDestination"),
		MissingOnly: query.Has("missing"), Cursor: query.Get("rest")}
}

// askToReplay says how many events would be replayed.
func askToReplay(ctx context.Context, v *visit) (page, error) {
	replay := v.replayOf()
	replay.DryRun = true
	found, err := v.api.ReplayEvents(ctx, replay)
	if err != nil {
		return nil, err
	}
	l := eventList{query: v.r.URL.Query()}
	q := question{Back: v.Path("events") + l.with()}
	if replay.ToDestination != "" {
		q.Title, q.Text, q.Verb = askReplayTo(found, &replay)
		return q, nil
	}
	kind := strings.ToLower(cmp.Or(eventStates[replay.Status].Word, "failed"))
	if replay.Status == statusUnmatched {
		kind = statusUnmatched
	}
	q.Title, q.Text, q.Verb = askReplay(found, kind, l.way())
	if replay.Cursor != "" && q.Verb != "" {
		q.Title, q.Verb = "Replay the remaining events?", "Replay the remaining events"
	}
	return q, nil
}

// replayEvents delivers all events again that the query selects. The list then says how many.
func replayEvents(ctx context.Context, v *visit) (page, error) {
	done, err := v.replayPages(ctx, v.replayOf())
	if err != nil {
		return nil, err
	}
	l := eventList{query: v.r.URL.Query()}
	if done.More && !done.QuotaFull {
		l.query.Set("rest", done.NextCursor)
		return redirect(v.Path("replays") + "?" + l.query.Encode()), nil
	}
	stopped := ""
	if done.QuotaFull {
		stopped = "quota"
	}
	return redirect(v.Path("events") + l.with("replayed", strconv.FormatInt(done.Replayed, 10), "stopped", stopped)), nil
}
