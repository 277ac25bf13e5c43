package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/syllecta/syllecta/api/types"
)

func (c *Client) sourcePath(id string) string { return c.tenantPath("/sources/" + url.PathEscape(id)) }

// Sources returns the sources of the tenant.
func (c *Client) Sources(ctx context.Context, query types.SourceQuery) (*types.SourceList, error) {
	return get[types.SourceList](ctx, c, c.tenantPath("/sources"), query)
}

// Source returns the source with that id.
func (c *Client) Source(ctx context.Context, id string, query types.SourceQuery) (*types.Source, error) {
	return get[types.Source](ctx, c, c.sourcePath(id), query)
}

// CreateSource creates a source. The secret that signs the deliveries appears only in this response.
func (c *Client) CreateSource(ctx context.Context, source types.NewSource) (*types.Source, error) {
	return change[types.Source](ctx, c, http.MethodPost, c.tenantPath("/sources"), source)
}

// UpdateSource changes a source.
func (c *Client) UpdateSource(ctx context.Context, id string, update types.SourceChange) (*types.Source, error) {
	return change[types.Source](ctx, c, http.MethodPatch, c.sourcePath(id), update)
}

// DeleteSource deletes a source.
func (c *Client) DeleteSource(ctx context.Context, id string) (*types.Done, error) {
	return change[types.Done](ctx, c, http.MethodDelete, c.sourcePath(id), nil)
}

// AddSourceSecret adds a secret with which the source verifies its provider's webhooks. If the source already has that
// secret, the result describes the existing one, and its field Existed is true.
func (c *Client) AddSourceSecret(ctx context.Context, id string, secret types.NewSourceSecret) (*types.SourceSecret, error) {
	return change[types.SourceSecret](ctx, c, http.MethodPost, c.sourcePath(id)+"/secrets", secret)
}

// RemoveSourceSecret removes one of the secrets with which the source verifies its provider's webhooks.
func (c *Client) RemoveSourceSecret(ctx context.Context, id, secretID string) (*types.Done, error) {
	return change[types.Done](ctx, c, http.MethodDelete, c.sourcePath(id)+"/secrets/"+url.PathEscape(secretID), nil)
}

// RollSigningSecret replaces the secret that signs the deliveries. The new secret appears only in this response.
func (c *Client) RollSigningSecret(ctx context.Context, id string, how types.SigningSecretRoll) (*types.Source, error) {
	return change[types.Source](ctx, c, http.MethodPost, c.sourcePath(id)+"/signing-secret", how)
}

// TestSource sends a test event to a source. The event is signed in the same way as the webhooks of the source's provider.
func (c *Client) TestSource(ctx context.Context, id string) (*types.TestEvent, error) {
	return change[types.TestEvent](ctx, c, http.MethodPost, c.sourcePath(id)+"/test", nil)
}

// Providers returns the providers whose webhooks the cluster can verify.
func (c *Client) Providers(ctx context.Context) (*types.ProviderList, error) {
	return get[types.ProviderList](ctx, c, "/v1/providers", nil)
}
