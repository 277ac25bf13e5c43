package backoffice

import (
	"context"

	"github.com/syllecta/syllecta/api/types"
)

// askToErase shows the page that asks for confirmation before an event is erased. The page says which data will be lost.
func askToErase(ctx context.Context, v *visit) (page, error) {
	e, err := v.api.Event(ctx, v.r.PathValue("event"), types.PayloadQuery{})
	if err != nil {
		return nil, err
	}
	q := question{Title: "Erase this event?", Verb: "Erase event", Bad: true, Back: v.backTo(e.EventID)}
	q.Text = "This deletes its payload, headers, responses and the provider's id, " +
		"including the copies for other destinations and any allowed resend. " +
		"The event can never be delivered again. " +
		"If the provider resends it, the resend is dropped only if it counts as a duplicate. " +
		"Otherwise it is stored and delivered as a new event. For example, that happens after the dedupe window, " +
		"with dedupe off, and by default for a generic event without an id."

	plan, err := v.api.EraseEvents(ctx, types.EventErasure{EventIDs: []string{e.EventID}, DryRun: true})
	if err != nil {
		return nil, err
	}
	if plan.Undelivered > 0 {
		q.Text = "This event has not been delivered to all of its destinations yet. " + q.Text
	}
	return q, nil
}

// eraseEvent erases an event and its copies.
func eraseEvent(ctx context.Context, v *visit) (page, error) {
	id := v.r.PathValue("event")
	if _, err := v.api.EraseEvents(ctx, types.EventErasure{EventIDs: []string{id}}); err != nil {
		return nil, err
	}
	return redirect(v.backTo(id)), nil
}
