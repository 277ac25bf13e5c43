package client

import (
	"context"
	"net/http"

	"github.com/syllecta/syllecta/api/types"
)

// SetUp creates one plan, tenant, API key, source or destination, or changes it to match setup. The call is idempotent. It
// needs the admin token.
func (c *Client) SetUp(ctx context.Context, setup types.Setup) (*types.SetupResult, error) {
	return call[types.SetupResult](ctx, c, request{method: http.MethodPost, path: "/v1/admin/setup", in: setup, repeatable: true})
}
