package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/syllecta/syllecta/api/types"
)

// Keys returns the API keys of the tenant, including revoked and expired keys.
func (c *Client) Keys(ctx context.Context) (*types.KeyList, error) {
	return get[types.KeyList](ctx, c, c.tenantPath("/keys"), nil)
}

// CreateKey creates an API key. The key's secret appears only in this response.
func (c *Client) CreateKey(ctx context.Context, key types.NewKey) (*types.Key, error) {
	return change[types.Key](ctx, c, http.MethodPost, c.tenantPath("/keys"), key)
}

// RevokeKey revokes the API key with that id.
func (c *Client) RevokeKey(ctx context.Context, id string) (*types.Key, error) {
	return change[types.Key](ctx, c, http.MethodDelete, c.tenantPath("/keys/"+url.PathEscape(id)), nil)
}
