package client

import (
	"cmp"
	"context"
	"net/http"
	"net/url"

	"github.com/syllecta/syllecta/api/types"
)

// CreateSignInLink makes a single-use link that signs a person in to the Backoffice. If the client comes from ForTenant, the
// link opens that tenant's pages.
func (c *Client) CreateSignInLink(ctx context.Context, link types.NewSignInLink) (*types.SignInLink, error) {
	path := "/v1/sign-in-links"
	if c.isAdmin || c.tenant != "" {
		link.Tenant = cmp.Or(link.Tenant, c.tenant)
		path = "/v1/admin/sign-in-links"
	}
	return change[types.SignInLink](ctx, c, http.MethodPost, path, link)
}

// SignInLinks lists the links that are still valid or have an active session. If the client comes from ForTenant, it lists
// the links of that tenant.
func (c *Client) SignInLinks(ctx context.Context, query types.SignInLinkQuery) (*types.SignInLinkList, error) {
	query.Tenant = cmp.Or(query.Tenant, c.tenant)
	return get[types.SignInLinkList](ctx, c, "/v1/sign-in-links", query)
}

// EndSignInLink revokes a link, and ends its session if it was used.
func (c *Client) EndSignInLink(ctx context.Context, id string, use types.SignInLinkUse) (*types.Done, error) {
	return change[types.Done](ctx, c, http.MethodDelete, "/v1/sign-in-links/"+url.PathEscape(id), use)
}
