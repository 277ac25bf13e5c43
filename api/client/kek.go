package client

import (
	"context"
	"net/http"

	"github.com/syllecta/syllecta/api/types"
)

// RewrapDataKeys re-encrypts the tenants' data keys with the current key-encryption key. One call handles a limited number
// of data keys. It needs the admin token.
func (c *Client) RewrapDataKeys(ctx context.Context) (*types.RewrappedKeys, error) {
	return change[types.RewrappedKeys](ctx, c, http.MethodPost, "/v1/admin/kek/rewrap", nil)
}

// CheckKEKs reports whether the nodes have the key-encryption keys for the given data keys. It changes nothing, and needs
// the admin token.
func (c *Client) CheckKEKs(ctx context.Context, check types.KEKCheck) (*types.KEKFit, error) {
	return call[types.KEKFit](ctx, c, request{method: http.MethodPost, path: "/v1/admin/kek/check", in: check, repeatable: true})
}
