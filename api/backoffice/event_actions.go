package backoffice

import (
	"cmp"
	"context"
	"strconv"
	"strings"

	"github.com/syllecta/syllecta/api/types"
)

// replayEvent delivers an event again. It redirects to the end of the event's timeline, which shows the outcome.
func replayEvent(ctx context.Context, v *visit) (page, error) {
	id := v.r.PathValue("event")
	if _, err := v.api.ReplayEvent(ctx, id); err != nil {
		return nil, err
	}
	next := cmp.Or(v.r.PostFormValue("next"), v.Path("events", id))
	return redirect(localPath(next) + "#outcome"), nil
}

// whyNotReplayed says why the visitor cannot replay an event, or bring its next attempt forward. It returns "" if they can.
func (v *visit) whyNotReplayed(e *types.Event) string {
	hasFullPayload := e.PayloadForm == "raw" || (e.Provider == ownProvider && e.Payload != nil)
	switch {
	case !v.allows("webhooks:write"):
		return "This requires the webhooks:write permission."
	case e.Status == "queued" && e.PausedBy == "" && !e.NextAttemptAt.After(v.b.cfg.Now()):
		return "The next attempt is due."
	case e.ReplayError != "" && hasFullPayload:
		return strings.ToUpper(e.ReplayError[:1]) + e.ReplayError[1:] + "."
	case e.Status == "held" && v.Suspended():
		return "Resume the tenant, and then replay the event."
	case e.Status == "queued" || hasFullPayload:
		return ""
	case e.Erased:
		return "The event was erased."
	case e.PayloadForm == "redacted":
		return "Only a masked copy of the payload is stored."
	default:
		return "The payload is no longer stored."
	}
}

// askToIgnore returns the page on which the visitor confirms that an event is to be ignored. The page says whether the event
// can be replayed afterwards.
func askToIgnore(ctx context.Context, v *visit) (page, error) {
	e, err := v.api.Event(ctx, v.r.PathValue("event"), types.PayloadQuery{})
	if err != nil {
		return nil, err
	}
	q := question{Title: "Ignore this event?", Verb: "Ignore event", Bad: true, Back: v.backTo(e.EventID)}
	q.Text = "It will not be delivered. You can replay it as long as its payload is stored."
	if e.PayloadForm != "raw" {
		q.Text = "It will not be delivered, and cannot be replayed later, because its payload is no longer stored."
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

// backTo returns the path of the page that the visitor was on before being asked to confirm an action on an event.
func (v *visit) backTo(event string) string {
	return localPath(cmp.Or(v.r.URL.Query().Get("next"), v.Path("events", event)))
}

// replayOf returns the request to replay a filter's events, as the page's query specifies.
func (v *visit) replayOf(filter types.EventFilter) types.EventReplay {
	query := v.r.URL.Query()
	return types.EventReplay{
		EventFilter:   filter,
		Status:        query.Get("status"),
		ToDestination: query.Get("toDestination"),
		MissingOnly:   query.Has("missing"),
		Cursor:        query.Get("rest"),
	}
}

// askToReplay returns the page on which the visitor confirms a replay. The page says how many events would be replayed.
func askToReplay(ctx context.Context, v *visit) (page, error) {
	l := eventList{query: v.r.URL.Query()}
	status := l.query.Get("status")
	if l.query.Get("toDestination") == "" {
		status = cmp.Or(status, "delivery_failed") // as in the API
	}
	survey, err := v.survey(ctx, status)
	if err != nil {
		return nil, err
	}
	replay := v.replayOf(survey.filter)
	replay.DryRun = true
	found, err := v.api.ReplayEvents(ctx, replay)
	if err != nil {
		return nil, err
	}

	sources, err := v.visibleSources(ctx)
	if err != nil {
		return nil, err
	}

	q := question{Back: v.Path("events") + l.with()}
	switch {
	case replay.ToDestination != "":
		q.Title, q.Text, q.Verb = v.askReplayTo(found, &replay)
	case status == "queued":
		q.Title, q.Text, q.Verb = askRetry(found, l.routeName())
	default:
		q.Title, q.Text, q.Verb = askReplay(found, strings.ToLower(eventStates[status].Word), l.routeName())
	}
	switch {
	case q.Verb == "":
	case v.Suspended():
		q.Text += " The events are held until the tenant is resumed."
	case replay.ToDestination == "" && l.holdsAll(v, sources):
		q.Text += " The events are held until deliveries resume."
	}
	if replay.ToDestination == "" && replay.Cursor != "" && q.Verb != "" {
		q.Title = "Replay the remaining events?"
		q.Verb = "Replay the remaining events"
	}
	return survey.complete(v, q), nil
}

// replayEvents replays all events that the query selects, and redirects to the list of events, which shows how many were
// replayed. If replayEvents runs out of time, it asks the visitor whether to replay the remaining events.
func replayEvents(ctx context.Context, v *visit) (page, error) {
	filter, err := v.confirmedFilter()
	if err != nil {
		return nil, err
	}
	done, err := v.replayPages(ctx, v.replayOf(filter))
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
	replayed := strconv.FormatInt(done.Replayed, 10)
	return redirect(v.Path("events") + l.with("replayed", replayed, "stopped", stopped)), nil
}
