package adminapi

import (
	"context"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
)

// setUp creates or updates one plan, tenant, API key, source or destination. It changes only what differs from the request, never
// deletes anything, and never returns a secret. If nothing differs, no audit entry is written. `syllecta apply` uses this endpoint
// to apply a whole file.
func setUp(ctx context.Context, req *request, in types.Setup) (*types.SetupResult, error) {
	given := 0
	for _, present := range []bool{in.Plan != nil, in.Settings != nil, in.Key != nil, in.Source != nil, in.Destination != nil} {
		if present {
			given++
		}
	}
	switch {
	case given != 1:
		return nil, problem.InvalidField.New("the request must have exactly one of plan, settings, key, source and destination")
	case in.Plan == nil && in.Tenant == "":
		return nil, problem.MissingField.New("tenant is missing")
	}
	if err := req.CatchUp(ctx); err != nil {
		return nil, err
	}
	t := req.Node().Directory().TenantByName(in.Tenant) // may be nil in a dry run
	needsTenant := in.Plan == nil && in.Settings == nil && !in.DryRun
	switch {
	case in.Plan == nil && req.Node().Directory().DeletedTenant(in.Tenant) != nil:
		return nil, problem.Conflict.New("tenant %.64q is being deleted; its slug can be reused when the deletion has finished",
			in.Tenant)
	case needsTenant && t == nil:
		return nil, problem.UnknownTenant.New("no tenant has the slug or id %s", problem.Quote(in.Tenant))
	case in.Source != nil || in.Destination != nil:
		return req.api.Gateway.SetUp(ctx, req.Request, t, &in)
	default:
		return req.api.Tenants.SetUp(ctx, req.Request, t, &in)
	}
}
