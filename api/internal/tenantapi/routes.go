package tenantapi

import (
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/fsm"
)

// Routes returns the routes for tenants.
func (*API) Routes() []pipeline.Route[*request] {
	const (
		small     = pipeline.SmallBodyBytes
		tenants   = "/v1/admin/tenants"
		oneTenant = tenants + "/:tenant"
		keys      = oneTenant + "/keys"
		oneKey    = keys + "/:key"
		plans     = "/v1/admin/plans"
		onePlan   = plans + "/:plan"
	)
	return append([]pipeline.Route[*request]{
		{Method: "GET", Path: "/v1/usage", Role: pipeline.RoleTenant, Scope: fsm.ScopeUsageRead,
			Endpoint: pipeline.Handle(showUsage, pipeline.OK("usage"))},

		{Method: "POST", Path: tenants, Role: pipeline.RoleAdmin, Limit: small,
			Endpoint: pipeline.Handle(createTenant, pipeline.Created("tenant_created")).Or(problem.Conflict, problem.LimitReached)},
		{Method: "GET", Path: tenants, Role: pipeline.RoleAdmin, Endpoint: pipeline.Handle(listTenants, pipeline.OK("tenants"))},
		{Method: "GET", Path: oneTenant, Role: pipeline.RoleAdmin, Endpoint: pipeline.Handle(showTenant, pipeline.OK("tenant"))},
		{Method: "PATCH", Path: oneTenant, Role: pipeline.RoleAdmin, Limit: small,
			Endpoint: pipeline.Handle(updateTenant, pipeline.OK("tenant_updated"))},
		{Method: "DELETE", Path: oneTenant, Role: pipeline.RoleAdmin,
			Endpoint: pipeline.Handle(deleteTenant, pipeline.OK("deletion")).
				Or(problem.Conflict, problem.LimitReached)},
		{Method: "GET", Path: "/v1/deletions/:deletion", Role: pipeline.RoleClient,
			Endpoint: pipeline.Handle(showDeletion, pipeline.OK("deletion")).Or(problem.Forbidden, problem.NotFound)},
		{Method: "POST", Path: keys, Role: pipeline.RoleAdmin, Limit: small,
			Endpoint: pipeline.Handle(createKey, pipeline.Created("key_created")).Or(problem.LimitReached)},
		{Method: "GET", Path: keys, Role: pipeline.RoleAdmin, Endpoint: pipeline.Handle(listKeys, pipeline.OK("keys"))},
		{Method: "DELETE", Path: oneKey, Role: pipeline.RoleAdmin,
			Endpoint: pipeline.Handle(revokeKey, pipeline.OK("key_revoked")).Or(problem.Conflict)},
		{Method: "GET", Path: oneTenant + "/usage", Role: pipeline.RoleAdmin,
			Endpoint: pipeline.Handle(showUsage, pipeline.OK("usage"))},
		{Method: "GET", Path: oneTenant + "/audit", Role: pipeline.RoleAdmin, Reserves: pipeline.ListingBytes,
			Endpoint: pipeline.Handle(showTenantAudit, pipeline.OK("audit"))},
		{Method: "GET", Path: "/v1/admin/usage", Role: pipeline.RoleAdmin,
			Endpoint: pipeline.Handle(listUsage, pipeline.OK("usages"))},
		{Method: "GET", Path: "/v1/admin/audit", Role: pipeline.RoleAdmin, Reserves: pipeline.ListingBytes,
			Endpoint: pipeline.Handle(showAudit, pipeline.OK("audit"))},

		{Method: "GET", Path: plans, Role: pipeline.RoleAdmin, Endpoint: pipeline.Handle(listPlans, pipeline.OK("plans"))},
		{Method: "GET", Path: onePlan, Role: pipeline.RoleAdmin, Endpoint: pipeline.Handle(showPlan, pipeline.OK("plan"))},
		{Method: "PUT", Path: onePlan, Role: pipeline.RoleAdmin, Limit: small,
			Endpoint: pipeline.Handle(putPlan, pipeline.OK("plan_changed"), pipeline.Created("plan_created")).
				Or(problem.Conflict, problem.LimitReached)},
		{Method: "DELETE", Path: onePlan, Role: pipeline.RoleAdmin,
			Endpoint: pipeline.Handle(deletePlan, pipeline.OK("plan_deleted")).Or(problem.Conflict)},

		{Method: "POST", Path: "/v1/sign-in-links", Role: pipeline.RoleTenant, Scope: fsm.ScopeAdminTenant, Limit: small,
			Endpoint: pipeline.Handle(createSignInLink, pipeline.Created("link_created"))},
		{Method: "POST", Path: "/v1/admin/sign-in-links", Role: pipeline.RoleAdmin, Limit: small,
			Endpoint: pipeline.Handle(createSignInLink, pipeline.Created("link_created"))},
		{Method: "GET", Path: "/v1/sign-in-links", Role: pipeline.RoleClient,
			Endpoint: pipeline.Handle(listSignInLinks, pipeline.OK("links")).Or(problem.UnknownTenant)},
		{Method: "DELETE", Path: "/v1/sign-in-links/:link", Role: pipeline.RoleClient,
			Endpoint: pipeline.Handle(endSignInLink, pipeline.OK("link_used")).Or(problem.Conflict)},
		{Method: "GET", Path: "/v1/whoami", Role: pipeline.RoleClient, Operator: true,
			Endpoint: pipeline.Handle(whoami, pipeline.OK("whoami"))},
		signOutRoute(),

		{Method: "POST", Path: "/v1/deletions", Role: pipeline.RoleTenant, Scope: deletionScopes, Limit: small,
			Endpoint: pipeline.Handle(deleteRecords, pipeline.OK("deletion")).Or(problem.LimitReached)},
		{Method: "POST", Path: oneTenant + "/deletions", Role: pipeline.RoleAdmin, Limit: small,
			Endpoint: pipeline.Handle(deleteRecords, pipeline.OK("deletion")).Or(problem.LimitReached)},
	}, ownRoutes()...)
}

// ownRoutes returns the routes by which a tenant's API keys manage the tenant and its keys.
func ownRoutes() []pipeline.Route[*request] {
	const small = pipeline.SmallBodyBytes
	return []pipeline.Route[*request]{
		{Method: "GET", Path: "/v1/tenant", Role: pipeline.RoleTenant, Scope: fsm.ScopeAdminTenant,
			Endpoint: pipeline.Handle(showTenant, pipeline.OK("tenant"))},
		{Method: "PATCH", Path: "/v1/tenant", Role: pipeline.RoleTenant, Scope: fsm.ScopeAdminTenant, Limit: small,
			Endpoint: pipeline.Handle(updateOwnTenant, pipeline.OK("tenant_updated"))},
		{Method: "GET", Path: "/v1/audit", Role: pipeline.RoleTenant, Scope: fsm.ScopeAdminTenant, Reserves: pipeline.ListingBytes,
			Endpoint: pipeline.Handle(showTenantAudit, pipeline.OK("audit"))},
		{Method: "GET", Path: "/v1/keys", Role: pipeline.RoleTenant, Scope: fsm.ScopeAdminTenant,
			Endpoint: pipeline.Handle(listKeys, pipeline.OK("keys"))},
		{Method: "POST", Path: "/v1/keys", Role: pipeline.RoleTenant, Scope: fsm.ScopeAdminTenant, Limit: small,
			Endpoint: pipeline.Handle(createKey, pipeline.Created("key_created")).Or(problem.LimitReached)},
		{Method: "DELETE", Path: "/v1/keys/:key", Role: pipeline.RoleTenant, Scope: fsm.ScopeAdminTenant,
			Endpoint: pipeline.Handle(revokeKey, pipeline.OK("key_revoked")).Or(problem.Conflict)},
	}
}
