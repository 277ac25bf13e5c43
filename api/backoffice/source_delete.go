package backoffice

import (
	"context"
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
	if n := s.Queued(); n > 0 {
		q = question{
			Title: s.Title + " cannot be deleted yet",
			Text:  count(n, "event is", "events are") + " not delivered yet. Deliver or ignore all queued and held events first.",
		}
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
	if n := s.Queued(); n > 0 {
		q.Text += " " + count(n, "event is", "events are") + " queued or held, and will not be delivered."
	}
	return &sourceAction{q, func(ctx context.Context) (page, error) {
		if err := s.confirmed(v); err != nil {
			return nil, err
		}
		_, err := v.api.ForceDeleteDestination(ctx, v.r.PathValue("source"), s.Destination)
		return redirect(s.Home), err
	}}
}
