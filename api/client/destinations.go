package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/syllecta/syllecta/api/types"
)

func (c *Client) destinationPath(sourceID, name string) string {
	return c.sourcePath(sourceID) + "/destinations/" + url.PathEscape(name)
}

// Destinations returns the destinations of a source. The first is the source's own, and is called default.
func (c *Client) Destinations(ctx context.Context, sourceID string) (*types.DestinationList, error) {
	return get[types.DestinationList](ctx, c, c.sourcePath(sourceID)+"/destinations", nil)
}

// Destination returns the destination of a source with that name.
func (c *Client) Destination(ctx context.Context, sourceID, name string) (*types.Destination, error) {
	return get[types.Destination](ctx, c, c.destinationPath(sourceID, name), nil)
}

// CreateDestination adds a destination to a source. Only its response has the secret that signs the deliveries.
func (c *Client) CreateDestination(ctx context.Context, sourceID string, destination types.NewDestination) (*types.Destination, error) {
	return change[types.Destination](ctx, c, http.MethodPost, c.sourcePath(sourceID)+"/destinations", destination)
}

// UpdateDestination changes a destination.
func (c *Client) UpdateDestination(ctx context.Context, sourceID, name string, update types.DestinationChange) (*types.Destination, error) {
	return change[types.Destination](ctx, c, http.MethodPatch, c.destinationPath(sourceID, name), update)
}

// DeleteDestination deletes a destination other than the first.
func (c *Client) DeleteDestination(ctx context.Context, sourceID, name string) (*types.Done, error) {
	return change[types.Done](ctx, c, http.MethodDelete, c.destinationPath(sourceID, name), nil)
}

// ForceDeleteDestination is DeleteDestination for a destination that has undelivered events. Those events are ignored.
func (c *Client) ForceDeleteDestination(ctx context.Context, sourceID, name string) (*types.Done, error) {
	return change[types.Done](ctx, c, http.MethodDelete, c.destinationPath(sourceID, name), types.DestinationRemoval{Force: true})
}

// RollDestinationSecret replaces the secret that signs the deliveries to a destination. Only its response has the new one.
func (c *Client) RollDestinationSecret(ctx context.Context, sourceID, name string, how types.SigningSecretRoll) (*types.Destination, error) {
	return change[types.Destination](ctx, c, http.MethodPost, c.destinationPath(sourceID, name)+"/signing-secret", how)
}
