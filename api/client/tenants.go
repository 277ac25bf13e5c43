package client

import (
	"context"
	"net/http"

	"github.com/syllecta/syllecta/api/types"
)

// ownPath returns the API path of the tenant that this client acts for.
func (c *Client) ownPath() string {
	if c.tenant == "" {
		return "/v1/tenant"
	}
	return c.tenantPath("")
}

// Tenants returns a page of the tenants. If query is the zero value, it returns all tenants. It needs the admin token.
func (c *Client) Tenants(ctx context.Context, query types.TenantQuery) (*types.TenantList, error) {
	return get[types.TenantList](ctx, c, "/v1/admin/tenants", query)
}

// CreateTenant creates a tenant. It needs the admin token.
func (c *Client) CreateTenant(ctx context.Context, tenant types.NewTenant) (*types.Tenant, error) {
	return change[types.Tenant](ctx, c, http.MethodPost, "/v1/admin/tenants", tenant)
}

// Tenant returns the tenant that this client acts for, with its usage in this month.
func (c *Client) Tenant(ctx context.Context) (*types.Tenant, error) {
	return get[types.Tenant](ctx, c, c.ownPath(), nil)
}

// UpdateTenant changes the tenant that this client acts for. With an API key, only the payload policy can be changed.
func (c *Client) UpdateTenant(ctx context.Context, update types.TenantChange) (*types.Tenant, error) {
	return change[types.Tenant](ctx, c, http.MethodPatch, c.ownPath(), update)
}
