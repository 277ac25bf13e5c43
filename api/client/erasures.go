package client

import (
	"context"
	"net/http"

	"github.com/syllecta/syllecta/api/types"
)

// EraseEvents removes the payloads of the selected events and of their copies, and ends their delivery. If the response has
// a NextCursor, call EraseEvents again with that value as Cursor.
//
// The client retries the request after a change of leader. If the first attempt has already erased some events, the response
// counts them in AlreadyErased.
func (c *Client) EraseEvents(ctx context.Context, erasure types.EventErasure) (*types.ErasedEvents, error) {
	return call[types.ErasedEvents](ctx, c, request{
		method: http.MethodPost, path: c.tenantPath("/erasures"), in: erasure, repeatable: true,
	})
}
