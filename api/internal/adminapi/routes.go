package adminapi

import (
	"github.com/syllecta/syllecta/api/internal/gatewayapi"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
)

// These are the reasons for which the cluster can reject each operation. The API reference lists them under its route.
var (
	addRefusals = refusals(cluster.ReasonUnknownNode, cluster.ReasonRemovedNode, cluster.ReasonDifferentDisk,
		cluster.ReasonOtherCluster, cluster.ReasonUnreachable, cluster.ReasonChangePending, cluster.ReasonTooManyMembers,
		cluster.ReasonOldRelease)
	// A leader transfers leadership before it is removed, so a removal can also fail for lack of a successor.
	removeRefusals = refusals(cluster.ReasonUnknownNode, cluster.ReasonRemovedNode, cluster.ReasonUnreachable,
		cluster.ReasonNotCaughtUp, cluster.ReasonQuorumAtRisk, cluster.ReasonChangePending)
	promoteRefusals = refusals(cluster.ReasonUnknownNode, cluster.ReasonRemovedNode, cluster.ReasonDifferentDisk,
		cluster.ReasonNotCaughtUp, cluster.ReasonChangePending)
	transferRefusals = refusals(cluster.ReasonUnknownNode, cluster.ReasonRemovedNode, cluster.ReasonUnreachable,
		cluster.ReasonNotCaughtUp, cluster.ReasonNoVote)
	releaseRefusals = refusals(cluster.ReasonDeliveriesHeld)
	restoreRefusals = refusals(cluster.ReasonOtherCluster, cluster.ReasonChangePending, cluster.ReasonBadSnapshot,
		cluster.ReasonNewerSnapshot)
)

func refusals(reasons ...cluster.Reason) (kinds []*problem.Kind) {
	for _, reason := range reasons {
		kinds = append(kinds, problem.KindOf(string(reason)))
	}
	return kinds
}

// Routes returns the routes for administration.
func (*API) Routes() []pipeline.Route[*request] {
	const (
		small     = pipeline.SmallBodyBytes
		oneTenant = "/v1/admin/tenants/:tenant"
		nodes     = "/v1/admin/nodes"
		oneNode   = nodes + "/:node"
	)
	return append([]pipeline.Route[*request]{
		{Method: "POST", Path: "/v1/admin/setup", Role: pipeline.RoleAdmin, Limit: gatewayapi.SourceBodyBytes,
			Endpoint: pipeline.Handle(setUp, pipeline.OK("set_up")).
				Or(problem.MissingField, problem.UnknownTenant, problem.NotFound, problem.Conflict, problem.LimitReached, problem.NoKEK)},

		{Method: "GET", Path: "/v1/warnings", Role: pipeline.RoleTenant,
			Endpoint: pipeline.Handle(showWarnings, pipeline.OK("warnings"))},
		{Method: "GET", Path: oneTenant + "/warnings", Role: pipeline.RoleAdmin,
			Endpoint: pipeline.Handle(showWarnings, pipeline.OK("warnings"))},
		{Method: "GET", Path: "/v1/admin/warnings", Role: pipeline.RoleAdmin, Operator: true,
			Endpoint: pipeline.Handle(listWarnings, pipeline.OK("warnings"))},

		{Method: "GET", Path: "/v1/admin/status", Role: pipeline.RoleAdmin, Operator: true,
			Endpoint: pipeline.Handle(showStatus, pipeline.OK("status"))},
		{Method: "GET", Path: "/v1/admin/cluster", Role: pipeline.RoleAdmin, Operator: true,
			Endpoint: pipeline.Handle(showCluster, pipeline.OK("cluster"))},
		{Method: "GET", Path: "/v1/admin/rates", Role: pipeline.RoleAdmin, Operator: true,
			Endpoint: pipeline.Handle(showRates, pipeline.OK("rates"))},
		{Method: "POST", Path: nodes, Role: pipeline.RoleAdmin, Limit: small, Timeout: memberTimeout,
			Endpoint: pipeline.Handle(addNode, pipeline.Created("node_added")).Or(addRefusals...)},
		{Method: "DELETE", Path: oneNode, Role: pipeline.RoleAdmin, Timeout: memberTimeout,
			Endpoint: pipeline.Handle(removeNode, pipeline.OK("node_removed"), pipeline.OK("removal_planned")).
				Or(removeRefusals...)},
		{Method: "POST", Path: oneNode + "/promote", Role: pipeline.RoleAdmin, Limit: small, Timeout: memberTimeout,
			Endpoint: pipeline.Handle(promoteNode, pipeline.OK("node_promoted")).Or(promoteRefusals...)},
		{Method: "POST", Path: "/v1/admin/leader", Role: pipeline.RoleAdmin, Limit: small, Timeout: memberTimeout,
			Endpoint: pipeline.Handle(transferLeadership, pipeline.OK("leadership_transferred")).Or(transferRefusals...)},
		{Method: "POST", Path: "/v1/admin/deliveries/release", Role: pipeline.RoleAdmin, Limit: small,
			Endpoint: pipeline.Handle(releaseDeliveries, pipeline.OK("deliveries_released")).Or(releaseRefusals...)},
		{Method: "GET", Path: "/v1/admin/snapshot", Role: pipeline.RoleAdmin, Stream: true,
			Endpoint: pipeline.Raw(saveSnapshot, "snapshot_saved")},
		{Method: "POST", Path: "/v1/admin/snapshot", Role: pipeline.RoleAdmin, Stream: true,
			Endpoint: pipeline.Handle(restoreSnapshot, pipeline.OK("snapshot_restored")).Or(restoreRefusals...)},
	}, profileRoutes()...)
}
