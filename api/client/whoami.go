package client

import (
	"context"

	"github.com/syllecta/syllecta/api/types"
)

// Whoami returns the identity that the client's credential stands for.
func (c *Client) Whoami(ctx context.Context) (*types.Whoami, error) {
	return get[types.Whoami](ctx, c, "/v1/whoami", nil)
}
