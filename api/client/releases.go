package client

import (
	"context"
	"net/http"

	"github.com/syllecta/syllecta/api/types"
)

// ReleaseLapsedLocks releases up to 1,000 lapsed locks that [Client.Locks] has listed, so that their work can run again. It skips a
// lock that was completed, renewed or taken over since. If a response is lost, the client repeats the request, and the count then
// lacks the locks that the first request has released.
func (c *Client) ReleaseLapsedLocks(ctx context.Context, locks types.LapsedLocks) (*types.ReleasedLocks, error) {
	return call[types.ReleasedLocks](ctx, c, request{
		method: http.MethodPost, path: c.tenantPath("/releases"), in: locks, repeatable: true,
	})
}
