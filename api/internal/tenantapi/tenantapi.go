// Package tenantapi serves tenants, and their API keys, plans, usage, audit log, sign-in links and deletions. routes.go
// lists all routes.
package tenantapi

import (
	"context"
	"net/http"
	"sync/atomic"

	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/signin"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

// Node has the methods of cluster.Node that this package uses.
type Node interface {
	pipeline.Node

	PreviewDeletion(ctx context.Context, of fsm.DeleteRecords) (p fsm.DeletionPreview, more bool, err error)
	Deletions() []fsm.Deletion
	Usage(t fsm.TenantID) cluster.Usage
	UsageDays(t fsm.TenantID, from, to fsm.Day) []fsm.DayUsage
	UsageHours(t fsm.TenantID, dateMs int64) []fsm.HourUsage
	AuditLog(after uint64, limit int) (entries []fsm.AuditEntry, total uint64)
	SearchAudit(search *fsm.AuditSearch, after, last uint64) []fsm.AuditEntry
	Status() cluster.Status
}

var _ Node = (*cluster.Node)(nil)

// API serves the routes of this package on one node.
type API struct {
	linkURL LinkURL

	node atomic.Pointer[Node] // nil until Attach
}

// Attach gives the API its node. It must be called before [pipeline.Server.Attach], because that call lets requests through
// to the handlers.
func (a *API) Attach(n Node) { a.node.Store(&n) }

// LinkURL returns the URL of a sign-in link, with the origin that the client of r has called. ok is false if the link's path
// is not a page of the Backoffice, or if the link cannot be signed.
type LinkURL func(r *http.Request, l *signin.Link) (url string, ok bool)

// New returns the API.
func New(linkURL LinkURL) *API { return &API{linkURL: linkURL} }

type request struct {
	*pipeline.Request
	api *API
}

// Wrap converts a request of the pipeline to the type that this package's handlers take.
func (a *API) Wrap(req *pipeline.Request) *request { return &request{req, a} }

// Node returns the node as this package's interface [Node], which has more methods than pipeline.Node.
func (req *request) Node() Node { return *req.api.node.Load() }
