package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/syllecta/syllecta/api/types"
)

// DeleteTenant begins to delete a suspended tenant with all of its data. If that deletion is already running, DeleteTenant
// returns it. A deletion cannot be undone. The call needs the admin token, and a client from [Client.ForTenant].
func (c *Client) DeleteTenant(ctx context.Context) (*types.Deletion, error) {
	return change[types.Deletion](ctx, c, http.MethodDelete, c.ownPath(), nil)
}

// DeleteRecords begins to delete those records in a scope whose keys begin with a given prefix. It deletes saved results,
// and locks whose lease has expired. If the same deletion is still running, DeleteRecords returns that deletion. With DryRun
// it only counts the records.
func (c *Client) DeleteRecords(ctx context.Context, which types.NewDeletion) (*types.Deletion, error) {
	return change[types.Deletion](ctx, c, http.MethodPost, c.tenantPath("/deletions"), which)
}

// Deletion returns the progress of a deletion.
func (c *Client) Deletion(ctx context.Context, id string) (*types.Deletion, error) {
	return get[types.Deletion](ctx, c, "/v1/deletions/"+url.PathEscape(id), nil)
}
