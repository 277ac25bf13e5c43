package client

import (
	"context"
	"io"
	"net/http"

	"github.com/syllecta/syllecta/api/types"
)

const snapshotPath = "/v1/admin/snapshot"

// SaveSnapshot returns a backup of everything that was acknowledged before the call. The caller must close the returned
// reader. The call needs the admin token. It has no timeout other than that of ctx, because a backup may take very long.
func (c *Client) SaveSnapshot(ctx context.Context) (io.ReadCloser, error) {
	resp, err := c.do(ctx, &request{method: http.MethodGet, path: snapshotPath, repeatable: true, stream: true})
	if err != nil {
		return nil, err
	}
	return resp.Body, nil
}

// RestoreSnapshot replaces the state of the cluster with a backup. If the node that it contacts is not the leader, it sends
// the file again, from the beginning, to the leader. The call needs the admin token. It has no timeout other than that of
// ctx.
func (c *Client) RestoreSnapshot(ctx context.Context, file io.ReadSeeker, how types.SnapshotRestore) (*types.RestoredSnapshot, error) {
	return call[types.RestoredSnapshot](ctx, c, request{method: http.MethodPost, path: snapshotPath, in: how, file: file})
}
