package client

import (
	"context"

	"github.com/syllecta/syllecta/api/types"
)

// Usage returns the usage of the tenant.
func (c *Client) Usage(ctx context.Context, days types.UsageQuery) (*types.Usage, error) {
	return get[types.Usage](ctx, c, c.tenantPath("/usage"), days)
}

// AllUsage returns the usage of all tenants. It needs the admin token.
func (c *Client) AllUsage(ctx context.Context, days types.UsageQuery) (*types.UsageList, error) {
	return get[types.UsageList](ctx, c, "/v1/admin/usage", days)
}
