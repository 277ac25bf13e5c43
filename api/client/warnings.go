package client

import (
	"context"

	"github.com/syllecta/syllecta/api/types"
)

// Warnings returns the warnings about the tenant. It leaves out the warnings that the scopes of the client's API key do not
// permit the client to see.
func (c *Client) Warnings(ctx context.Context) (*types.WarningList, error) {
	return get[types.WarningList](ctx, c, c.tenantPath("/warnings"), nil)
}

// AllWarnings returns the warnings about the nodes and all tenants. It works even while there is no leader, and needs the
// admin token.
func (c *Client) AllWarnings(ctx context.Context, q types.WarningQuery) (*types.WarningList, error) {
	return get[types.WarningList](ctx, c, "/v1/admin/warnings", q)
}
