package backoffice

import (
	"context"
	"strings"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/words"
)

// deleteSource deletes a source, or removes a destination other than the first.
func deleteSource(v *visit, s *openSource) *sourceAction {
	if s.Removable() {
		return removeDestination(v, s)
	}
	if s.Destination != "" {
		return nil
	}

	q := question{
		Title: "Delete " + s.Title + "?", Verb: "Delete source", Bad: true, Inputs: []input{s.confirmation()},
		Text: "New webhooks for this source will be rejected. " +
			"Its events stay in the list, but can no longer be replayed, and their payloads are lost.",
	}
	q.Shown = s.destinationsDigest()
	return &sourceAction{q, func(ctx context.Context) (page, error) {
		if err := s.confirmed(v); err != nil {
			return nil, err
		}
		_, err := v.api.DeleteSource(ctx, s.ID)
		return redirect(v.Path("sources")), err
	}}
}

func removeDestination(v *visit, s *openSource) *sourceAction {
	q := question{
		Title: "Remove " + s.Title + "?", Verb: "Remove destination", Bad: true, Inputs: []input{s.confirmation()},
		Text: "The destination stops receiving events, and its undelivered events are ignored. " +
			"Its events stay in the list, but can no longer be replayed.",
	}
	return &sourceAction{q, func(ctx context.Context) (page, error) {
		if err := s.confirmed(v); err != nil {
			return nil, err
		}
		_, err := v.api.ForceDeleteDestination(ctx, v.r.PathValue("source"), s.Destination)
		return redirect(s.Home), err
	}}
}

// undeliveredEvents counts the events that keep the API from deleting a source.
type undeliveredEvents struct {
	queued, held, failed int64
	// more is set if more events are held than were counted.
	more bool
}

func (n undeliveredEvents) total() int64 { return n.queued + n.held + n.failed }

// sentence returns a text such as "3 events are not delivered yet: 1 queued, 2 failed."
func (n undeliveredEvents) sentence() string {
	var parts []string
	add := func(events int64, status string) {
		if events > 0 {
			parts = append(parts, words.Number(events)+" "+status)
		}
	}
	add(n.queued, "queued")
	add(n.held, "held")
	add(n.failed, "failed")
	return n.atLeast() + count(n.total(), "event is", "events are") + " not delivered yet: " + strings.Join(parts, ", ") + "."
}

func (n undeliveredEvents) atLeast() string {
	if n.more {
		return "At least "
	}
	return ""
}

// ownEvents selects the events of a destination, or of all destinations of a source.
func (s *openSource) ownEvents() types.EventFilter {
	filter := s.eventFilter()
	filter.Destination = s.Destination
	return filter
}

// countUndelivered counts the undelivered events among ownEvents. It needs a request of its own, because a source's counts
// leave out the events that the plan's monthly limit holds.
func (s *openSource) countUndelivered(ctx context.Context, v *visit) (undeliveredEvents, error) {
	if v.allows("events:read") {
		found, err := v.api.Events(ctx, types.EventQuery{EventFilter: s.ownEvents(), Limit: 1})
		if err != nil {
			return undeliveredEvents{}, err
		}
		sum := sumOfProviders(found)
		return undeliveredEvents{queued: sum.Queued, held: sum.Held, failed: sum.DeliveryFailed}, nil
	}

	// A dry run needs only webhooks:write. It is the second choice, because its count and its rate are limited.
	held, err := v.api.IgnoreEvents(ctx, types.EventIgnore{EventFilter: s.ownEvents(), Status: "held", DryRun: true})
	if err != nil {
		return undeliveredEvents{}, err
	}
	return undeliveredEvents{queued: s.Queued() - s.Held(), held: held.Matched, more: held.More, failed: s.Failed()}, nil
}

// addEventsAtStake completes the question of deleteSource with the events that the deletion would lose. If the API would
// reject the deletion, it turns the question into an explanation.
func (s *openSource) addEventsAtStake(ctx context.Context, v *visit, q *question) error {
	n, err := s.countUndelivered(ctx, v)
	if err != nil {
		return err
	}

	switch {
	case s.Removable():
		if waiting := n.queued + n.held; waiting > 0 {
			q.Text += " " + n.atLeast() + count(waiting, "event is", "events are") + " queued or held, and will not be delivered."
		}
		if n.failed > 0 {
			q.Text += " " + count(n.failed, "event has", "events have") + " failed, and will not be delivered."
			s.offerReplay(v, q)
		}
		return nil

	case n.total() > 0:
		q.Title = s.Title + " cannot be deleted yet"
		q.Text = n.sentence() + " Each must be delivered or ignored first."
		q.Verb = ""
		q.Inputs = nil
		q.Text += s.sayHowToDeliver(v)
		if n.held > 0 && s.Events != "" {
			q.Links = append(q.Links, choice{Name: "View held events", Path: s.Events + "&status=held"})
		}
		if n.failed > 0 {
			s.offerReplay(v, q)
		}
		s.offerIgnore(v, q)
	}

	if unmatched := s.Intake.AwaitingReplay; unmatched > 0 {
		q.Text += " Deleting the source destroys the " + words.Form(unmatched, "payload", "payloads") + " of " +
			count(unmatched, "unmatched event", "unmatched events") + ", which reached no destination. " +
			"To deliver unmatched events, configure a destination that matches them, and replay them first."
		if s.Events != "" {
			q.Links = append(q.Links, choice{Name: "View unmatched events", Path: s.Events + "&status=" + statusUnmatched + "&last=any"})
		}
	}
	return nil
}

// sayHowToDeliver returns a sentence, with a leading space, on what keeps the source from delivering. It returns "" if nothing does.
func (s *openSource) sayHowToDeliver(v *visit) string {
	switch {
	case v.Suspended():
		return " Nothing is delivered until the tenant is resumed."
	case !s.Enabled || s.DisabledDestinations() != nil:
		return " A disabled destination receives its events once you enable it."
	case s.Delivery.Held:
		return " All deliveries are held until an admin releases them."
	}
	return ""
}

// offerReplay tells the visitor how to replay the failed events. The pages for that lead to the list of events, so a visitor who
// may not read it gets a command.
func (s *openSource) offerReplay(v *visit, q *question) {
	if s.Events == "" {
		q.Text += " To replay failed events, run “" + s.eventsCommand(v, "replay --all") + "”."
		return
	}
	q.Links = append(q.Links, choice{Name: "Replay failed events", Path: s.Replay})
}

// offerIgnore is like offerReplay, for ignoring all undelivered events.
func (s *openSource) offerIgnore(v *visit, q *question) {
	if s.Events == "" {
		q.Text += " To ignore all undelivered events, run “" + s.eventsCommand(v, "ignore") + "”."
		return
	}
	q.Links = append(q.Links, choice{Name: "Ignore all undelivered", Path: s.Ignore})
}

// eventsCommand returns a subcommand of `syllecta events` with the flags that select the events of s.
func (s *openSource) eventsCommand(v *visit, subcommand string) string {
	filter := s.ownEvents()
	command := "syllecta events " + subcommand + " --provider " + filter.Provider + " --source " + filter.Source
	if filter.Destination != "" {
		command += " --destination " + filter.Destination
	}
	return v.withTenant(command)
}
