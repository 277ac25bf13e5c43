package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/anonymous"
)

// The calls about nodes need the admin token.

func nodePath(id string) string { return "/v1/admin/nodes/" + url.PathEscape(id) }

// Cluster returns the responding server's view of the cluster. It works even while there is no leader.
func (c *Client) Cluster(ctx context.Context) (*types.Cluster, error) {
	return get[types.Cluster](ctx, c, "/v1/admin/cluster", nil)
}

// Status returns the same information as [Client.Cluster], plus the number of records and locks in the server's state.
func (c *Client) Status(ctx context.Context) (*types.Status, error) {
	return get[types.Status](ctx, c, "/v1/admin/status", nil)
}

// Rates returns statistics about the cluster's activity in the last hour. It works even while there is no leader.
func (c *Client) Rates(ctx context.Context) (*types.Rates, error) {
	return get[types.Rates](ctx, c, "/v1/admin/rates", nil)
}

// Ready returns nil if a server is ready to serve, and otherwise an error with the reason. It works with any credentials.
func (c *Client) Ready(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err := c.do(ctx, &request{method: http.MethodGet, path: "/readyz", repeatable: true, anonymous: anonymous.IsProbe(ctx)})
	return err
}

// AddNode adds a node that belongs to no cluster yet.
func (c *Client) AddNode(ctx context.Context, node types.NewNode) (*types.Node, error) {
	return change[types.Node](ctx, c, http.MethodPost, "/v1/admin/nodes", node)
}

// RemoveNode removes a node for good: its id is not used again.
func (c *Client) RemoveNode(ctx context.Context, id string, how types.NodeRemoval) (*types.RemovedNode, error) {
	return change[types.RemovedNode](ctx, c, http.MethodDelete, nodePath(id), how)
}

// PromoteNode makes a member a voter, if it has caught up.
func (c *Client) PromoteNode(ctx context.Context, id string) (*types.Node, error) {
	return change[types.Node](ctx, c, http.MethodPost, nodePath(id)+"/promote", nil)
}

// TransferLeadership makes another node the leader.
func (c *Client) TransferLeadership(ctx context.Context, to types.LeaderTransfer) (*types.Leader, error) {
	return change[types.Leader](ctx, c, http.MethodPost, "/v1/admin/leader", to)
}

// ReleaseDeliveries starts the delivery of the events that are held back after a backup was restored.
func (c *Client) ReleaseDeliveries(ctx context.Context) (*types.ReleasedDeliveries, error) {
	return change[types.ReleasedDeliveries](ctx, c, http.MethodPost, "/v1/admin/deliveries/release", nil)
}
