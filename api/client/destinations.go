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
