// Package tenantapi serves tenants and what belongs to each: API keys, plans, usage, the audit log, sign-in links, and deletions of
// their data. routes.go lists all routes.
package tenantapi

import (
	"context"
	"sync/atomic"

	"github.com/syllecta/syllecta/api/backoffice"
	"github.com/syllecta/syllecta/api/internal/pipeline"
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
	Status() cluster.Status
}

var _ Node = (*cluster.Node)(nil)

// API serves the tenants of one node.
type API struct {
	backoffice *backoffice.Backoffice

	node atomic.Pointer[Node] // nil until Attach
}

// Attach gives the API its node. It must be called before the pipeline gets the node.
func (a *API) Attach(n Node) { a.node.Store(&n) }

// New returns the API, whose sign-in links lead to that Backoffice.
func New(b *backoffice.Backoffice) *API { return &API{backoffice: b} }

type request struct {
	*pipeline.Request
	api *API
}

// Wrap returns a request as the handlers of Routes take it.
func (a *API) Wrap(req *pipeline.Request) *request { return &request{req, a} }

// Node returns the node with the methods of this package.
func (req *request) Node() Node { return *req.api.node.Load() }
