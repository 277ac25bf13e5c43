// Package adminapi serves the administration of a cluster: its nodes, backups and profiles. It also has the two calls that span the
// other subjects, warnings and the declarative setup. routes.go lists all routes.
package adminapi

import (
	"context"
	"io"

	"github.com/syllecta/syllecta/api/internal/gatewayapi"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/tenantapi"
	"github.com/syllecta/syllecta/api/internal/warnings"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/supervisor"
)

// Node has the methods of cluster.Node that this package uses.
type Node interface {
	tenantapi.Node
	warnings.Node

	Status() cluster.Status
	Rates() []cluster.Minute
	AddNode(ctx context.Context, raftAddr string, nonVoter bool) (cluster.NodeStatus, error)
	PlanRemoval(id string) (cluster.Removal, error)
	RemoveNode(ctx context.Context, id string, options cluster.RemoveOptions) (cluster.Removal, error)
	PromoteNode(ctx context.Context, id string) (cluster.NodeStatus, error)
	TransferLeadership(ctx context.Context, id string) (leader string, err error)
	ReleaseDeliveries(ctx context.Context, by fsm.Actor) (queued int64, err error)
	Backup(ctx context.Context, w io.Writer) (cluster.BackupInfo, error)
	WrappedBackup(ctx context.Context, w io.Writer) (cluster.BackupInfo, error)
	Restore(ctx context.Context, r io.Reader, options cluster.RestoreOptions) (cluster.Restored, error)
}

var _ Node = (*cluster.Node)(nil)

// API serves the administration of one node.
type API struct {
	Tenants *tenantapi.API
	Gateway *gatewayapi.API
	// Version and Forwards are shown in the status of the cluster.
	Version  string
	Forwards bool
	// Supervisor is the program that runs this node.
	Supervisor supervisor.Kind
}

type request struct {
	*pipeline.Request
	api *API
}

// Wrap returns a request as the handlers of Routes take it.
func (a *API) Wrap(req *pipeline.Request) any { return &request{req, a} }

// Node returns the node with the methods of this package.
func (req *request) Node() Node { return req.Request.Node().(Node) }
