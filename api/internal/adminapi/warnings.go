package adminapi

import (
	"context"
	"time"

	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/tenantapi"
	"github.com/syllecta/syllecta/api/internal/warnings"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

// showWarnings lists a tenant's warnings. Any API key can call this endpoint, but receives only warnings about data that it has
// permission to read.
func showWarnings(ctx context.Context, req *request, _ struct{}) (*types.WarningList, error) {
	t, err := req.Tenant(ctx)
	if err != nil {
		return nil, err
	}
	var c warnings.Checkup
	c.OfTenants(req.warningsView(), t)
	return c.List(), nil
}

// listWarnings lists the warnings for all nodes and tenants. The leader handles this request, because only the leader knows the
// current delivery status. When there is no leader, each node returns the warnings that it can determine on its own.
func listWarnings(ctx context.Context, req *request, in types.WarningQuery) (*types.WarningList, error) {
	if _, led := req.Node().Leader(); led && !in.NodesOnly {
		if err := req.CatchUp(ctx); pipeline.IsResponse(err) {
			return nil, err
		}
	}
	c := warnings.Checkup{Supervisor: req.api.Supervisor}
	c.OfCluster(req.Node(), req.Date())
	if !in.NodesOnly {
		c.OfTenants(req.warningsView(), req.Node().Directory().Tenants()...)
	}
	return c.List(), nil
}

// MonitorView returns what a warnings.Monitor checks, and the cluster's date. ok is false until the API has a node.
func (a *API) MonitorView() (view warnings.View, date time.Time, ok bool) {
	attached := a.node.Load()
	if attached == nil {
		return view, date, false
	}
	n := *attached
	view = warnings.View{
		Node: n, Admin: true, Leads: n.IsLeader(),
		Delivery: a.Gateway.DeliveryOf, Inherited: a.inheritedFailure, NewestStuckMs: a.newestStuckMs, StuckDueMs: a.stuckDueMs,
		ConnectFailedAtMs: a.connectFailedAtMs, Refusing: a.Gateway.RefusalsOfSources(),
	}
	return view, n.Date(), true
}

func (a *API) inheritedFailure(s *fsm.Source) fsm.Attempt {
	return a.Gateway.Destination(s).InheritedFailure
}

func (a *API) newestStuckMs(s *fsm.Source) int64 { return a.Gateway.Destination(s).Stuck.NewestMs }

func (a *API) stuckDueMs(s *fsm.Source) int64 { return a.Gateway.Destination(s).Stuck.DueMs }

func (a *API) connectFailedAtMs(s *fsm.Source) int64 {
	return a.Gateway.Destination(s).ConnectFailedAtMs
}

func (req *request) warningsView() warnings.View {
	v := warnings.View{
		Node: req.Node(), Admin: req.Role() != pipeline.RoleTenant, Leads: req.CaughtUp(),
		Month:             func(id fsm.TenantID) *types.MonthUsage { return tenantapi.MonthOf(req.Node(), id) },
		Inherited:         req.api.inheritedFailure,
		NewestStuckMs:     req.api.newestStuckMs,
		StuckDueMs:        req.api.stuckDueMs,
		ConnectFailedAtMs: req.api.connectFailedAtMs,
		Refusing:          req.api.Gateway.RefusalsOfSources(),
	}
	v.Delivery, v.Intake = req.api.Gateway.SourceStates(req.Request)
	if key := req.Key(); key != nil {
		v.Scopes = key.Scopes
		v.KeyID = key.PublicID
	}
	return v
}
