package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/syllecta/syllecta/api/types"
)

func (c *Client) eventPath(id string) string { return c.tenantPath("/events/" + url.PathEscape(id)) }

// Events returns a page of the tenant's events.
func (c *Client) Events(ctx context.Context, query types.EventQuery) (*types.EventPage, error) {
	return get[types.EventPage](ctx, c, c.tenantPath("/events"), query)
}

// SearchEvents returns a page of the events whose stored payload contains a text. A page may be empty and still have a
// NextCursor. The text may be personal data, so it is sent in the request's body.
func (c *Client) SearchEvents(ctx context.Context, search types.EventSearch) (*types.FoundEvents, error) {
	path := c.tenantPath("/event-search")
	return call[types.FoundEvents](ctx, c, request{method: http.MethodPost, path: path, in: search, repeatable: true})
}

// Event returns an event with its attempts and its payload.
func (c *Client) Event(ctx context.Context, id string, how types.PayloadQuery) (*types.Event, error) {
	return get[types.Event](ctx, c, c.eventPath(id), how)
}

// ReplayEvent delivers an event again.
func (c *Client) ReplayEvent(ctx context.Context, id string) (*types.ChangedEvents, error) {
	return change[types.ChangedEvents](ctx, c, http.MethodPost, c.eventPath(id)+"/replay", nil)
}

// IgnoreEvent ends the delivery of an event.
func (c *Client) IgnoreEvent(ctx context.Context, id string) (*types.ChangedEvents, error) {
	return change[types.ChangedEvents](ctx, c, http.MethodPost, c.eventPath(id)+"/ignore", nil)
}

// ForgetEvent makes the cluster forget that it has seen an event, so that the provider's next resend of the event does not
// count as a duplicate. That resend is delivered to the event's destination, with a new Idempotency-Key.
func (c *Client) ForgetEvent(ctx context.Context, id string) (*types.ChangedEvents, error) {
	return change[types.ChangedEvents](ctx, c, http.MethodPost, c.eventPath(id)+"/forget", nil)
}

// ReplayEvents delivers the selected events again.
func (c *Client) ReplayEvents(ctx context.Context, replay types.EventReplay) (*types.ReplayedEvents, error) {
	return change[types.ReplayedEvents](ctx, c, http.MethodPost, c.tenantPath("/replays"), replay)
}

// IgnoreEvents ends the delivery of the selected events. If the response has a NextCursor, call IgnoreEvents again with that
// value as Cursor.
func (c *Client) IgnoreEvents(ctx context.Context, ignore types.EventIgnore) (*types.IgnoredEvents, error) {
	return change[types.IgnoredEvents](ctx, c, http.MethodPost, c.tenantPath("/ignores"), ignore)
}

// SimulateChargeback sends signed test events about a fictitious chargeback.
func (c *Client) SimulateChargeback(ctx context.Context, s types.Simulation) (*types.SimulatedEvents, error) {
	return change[types.SimulatedEvents](ctx, c, http.MethodPost, c.tenantPath("/simulate/chargeback"), s)
}
