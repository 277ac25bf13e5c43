package tenantapi

import (
	"context"

	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/types"
)

// whoami retrieves the caller's identity. It accepts any API key, the admin token and the operator token.
func whoami(_ context.Context, req *request, _ struct{}) (*types.Whoami, error) {
	me := &types.Whoami{Role: pipeline.RoleAdmin.String(), Cluster: req.Node().Status().ClusterName}
	if req.Role() == pipeline.RoleOperator {
		me.Role = pipeline.RoleOperator.String()
	}
	if req.Role() == pipeline.RoleTenant {
		me.Role = "key"
		me.Tenant = tenantOf(req.OwnTenant())
		me.Key = keyOf(req.Key())
		if req.Link() != "" {
			me.Role = "link"
		}
	}
	return me, nil
}
