package client

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/syllecta/syllecta/api/types"
)

func (c *Client) destinationPath(sourceID, name string) string {
	return c.sourcePath(sourceID) + "/destinations/" + url.PathEscape(name)
}

// Destinations returns the destinations of a source. The first one is configured in the source itself, and has the name
// "default".
func (c *Client) Destinations(ctx context.Context, sourceID string) (*types.DestinationList, error) {
	return get[types.DestinationList](ctx, c, c.sourcePath(sourceID)+"/destinations", nil)
}

// Destination returns the named destination of a source.
func (c *Client) Destination(ctx context.Context, sourceID, name string) (*types.Destination, error) {
	return get[types.Destination](ctx, c, c.destinationPath(sourceID, name), nil)
}

// CreateDestination adds a destination to a source. The secret that signs the deliveries appears only in this response.
func (c *Client) CreateDestination(ctx context.Context, sourceID string, destination types.NewDestination) (*types.Destination, error) {
	return change[types.Destination](ctx, c, http.MethodPost, c.sourcePath(sourceID)+"/destinations", destination)
}

// UpdateDestination changes a destination.
func (c *Client) UpdateDestination(ctx context.Context, sourceID, name string, update types.DestinationChange) (*types.Destination, error) {
	return change[types.Destination](ctx, c, http.MethodPatch, c.destinationPath(sourceID, name), update)
}

// DeleteDestination deletes a destination. It cannot delete a source's first destination, "default".
func (c *Client) DeleteDestination(ctx context.Context, sourceID, name string) (*types.Done, error) {
	return change[types.Done](ctx, c, http.MethodDelete, c.destinationPath(sourceID, name), nil)
}

// ForceDeleteDestination is like DeleteDestination, but also deletes a destination that has undelivered events. It marks
// those events as ignored.
func (c *Client) ForceDeleteDestination(ctx context.Context, sourceID, name string) (*types.Done, error) {
	return change[types.Done](ctx, c, http.MethodDelete, c.destinationPath(sourceID, name), types.DestinationRemoval{Force: true})
}

// RollDestinationSecret replaces the secret that signs the deliveries to a destination. The new secret appears only in this
// response.
func (c *Client) RollDestinationSecret(ctx context.Context, sourceID, name string, how types.SigningSecretRoll) (*types.Destination, error) {
	return change[types.Destination](ctx, c, http.MethodPost, c.destinationPath(sourceID, name)+"/signing-secret", how)
}

// TestDestination delivers a payload of your own to one destination, as a test event.
func (c *Client) TestDestination(ctx context.Context, sourceID, name string, payload types.TestPayload) (*types.TestEvent, error) {
	return change[types.TestEvent](ctx, c, http.MethodPost, c.destinationPath(sourceID, name)+"/test", payload)
}

// listenerWait is how long a cluster may hold back its response to a listener, including a change of the leader.
const listenerWait = 25 * time.Second

// Listen returns the response to a listener's last attempt, and waits up to 10 seconds for the next attempt of a destination that is
// made for listeners. `syllecta listen` is such a listener.
func (c *Client) Listen(ctx context.Context, sourceID, name string, in types.Listening) (*types.NextAttempt, error) {
	return call[types.NextAttempt](ctx, c, request{
		method: http.MethodPost, path: c.destinationPath(sourceID, name) + "/listen", in: in,
		repeatable: true, wait: listenerWait, withWait: func(int64) any { return in },
	})
}
