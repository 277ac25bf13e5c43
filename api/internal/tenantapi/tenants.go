package tenantapi

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/syllecta/syllecta/api/internal/apikey"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

// The states of a tenant.
const (
	statusActive    = "active"
	statusSuspended = "suspended"
)

// auditKeysHashed is the setting under which audit entries hold a keyed hash instead of a record's key.
const auditKeysHashed = "hashed"

// createTenant creates a tenant. It is active, and has no API key yet.
func createTenant(ctx context.Context, req *request, in types.NewTenant) (*types.Tenant, error) {
	cmd := tenantFrom(&in)
	if cmd.SetPayloadPolicy {
		if p := req.CheckLevelOnFollower("the payloadPolicy of a new tenant"); p != nil {
			return nil, p
		}
		if err := req.CatchUp(ctx); err != nil {
			return nil, err
		}
	}
	if err := req.CheckLevelOf(cmd, "the payloadPolicy of a new tenant"); err != nil {
		return nil, err
	}
	r, err := req.Commit(ctx, cmd, tenantRefusal)
	if err != nil {
		return nil, err
	}
	return tenantOf(r.Tenant), nil
}

// tenantPlace is where a tenant stands in a list. claims is 0 unless the list is sorted by them.
type tenantPlace struct {
	claims int64
	id     fsm.TenantID
}

func (p tenantPlace) compare(q tenantPlace) int {
	return cmp.Or(cmp.Compare(q.claims, p.claims), cmp.Compare(p.id, q.id))
}

// listTenants lists the tenants.
func listTenants(ctx context.Context, req *request, in types.TenantQuery) (*types.TenantList, error) {
	cursorFormat := cmp.Or(in.Sort, "created") + "-%d-%d"
	after := tenantPlace{claims: math.MaxInt64}
	if in.Cursor != "" {
		if _, err := fmt.Sscanf(in.Cursor, cursorFormat+"\n", &after.claims, &after.id); err != nil {
			return nil, problem.InvalidField.New("cursor is not the nextCursor of a list with this sort")
		}
	}
	if err := req.CatchUp(ctx); err != nil {
		return nil, err
	}
	dir, q := req.Node().Directory(), strings.ToLower(in.Q)
	var places []tenantPlace
	for _, t := range dir.Tenants() {
		if !strings.Contains(t.Slug, q) && !strings.Contains(strings.ToLower(t.Name), q) && t.PublicID != in.Q {
			continue
		}
		p := tenantPlace{id: t.ID}
		if in.Sort == "claims" {
			p.claims = req.Node().Usage(t.ID).Claims
		}
		places = append(places, p)
	}
	slices.SortFunc(places, tenantPlace.compare)
	var list types.TenantList
	if in.Limit > 0 {
		list.Total = int64(len(places))
	}
	first, found := slices.BinarySearchFunc(places, after, tenantPlace.compare)
	if found {
		first++
	}
	places = places[first:]
	if in.Limit > 0 && int64(len(places)) > in.Limit {
		places = places[:in.Limit]
		list.NextCursor = fmt.Sprintf(cursorFormat, places[in.Limit-1].claims, places[in.Limit-1].id)
	}
	for _, p := range places {
		t := tenantOf(dir.Tenant(p.id))
		if in.Usage {
			t.Usage = MonthOf(req.Node(), p.id)
		}
		list.Tenants = append(list.Tenants, *t)
	}
	return &list, nil
}

// showTenant shows a tenant with what it used this month.
func showTenant(ctx context.Context, req *request, _ struct{}) (*types.Tenant, error) {
	t, err := req.Tenant(ctx)
	if err != nil {
		return nil, err
	}
	out := tenantOf(t)
	out.Usage = MonthOf(req.Node(), t.ID)
	return out, nil
}

// updateOwnTenant changes the tenant of an API key, which may choose only the payload policy and the form of keys in the audit log.
func updateOwnTenant(ctx context.Context, req *request, in types.TenantChange) (*types.Tenant, error) {
	if in.Name != nil || in.MonthlyClaims != nil || in.Plan != nil || in.Status != nil {
		return nil, problem.Forbidden.New("only payloadPolicy and auditKeys can be changed with an API key; all else needs the admin token")
	}
	return updateTenant(ctx, req, in)
}

// updateTenant changes a tenant.
func updateTenant(ctx context.Context, req *request, in types.TenantChange) (*types.Tenant, error) {
	feature := "the payloadPolicy replay_window"
	if in.AuditKeys != nil {
		feature = "auditKeys"
		if p := req.CheckLevelOnFollower(feature); p != nil {
			return nil, p
		}
	}
	t, err := req.Tenant(ctx)
	if err != nil {
		return nil, err
	}
	cmd := tenantChangeFrom(t.ID, &in)
	if err := req.CheckLevelOf(cmd, feature); err != nil {
		return nil, err
	}
	r, err := req.Commit(ctx, cmd, tenantRefusal)
	if err != nil {
		return nil, err
	}
	return tenantOf(r.Tenant), nil
}

func tenantFrom(in *types.NewTenant) fsm.CreateTenant {
	cmd := fsm.CreateTenant{
		PublicID:      apikey.NewPublicID("ten_"),
		Slug:          in.Slug,
		Name:          in.Name,
		MonthlyClaims: in.MonthlyClaims,
		Plan:          in.Plan,
	}
	cmd.PayloadPolicy, cmd.SetPayloadPolicy = fsm.PayloadPolicyNamed(in.PayloadPolicy)
	return cmd
}

func tenantChangeFrom(id fsm.TenantID, in *types.TenantChange) fsm.UpdateTenant {
	cmd := fsm.UpdateTenant{Tenant: id}
	set(in.Name, &cmd.SetName, &cmd.Name)
	set(in.MonthlyClaims, &cmd.SetMonthlyClaims, &cmd.MonthlyClaims)
	set(in.Plan, &cmd.SetPlan, &cmd.Plan)
	if in.Status != nil {
		cmd.SetSuspended, cmd.Suspended = true, *in.Status == statusSuspended
	}
	if in.PayloadPolicy != nil {
		cmd.PayloadPolicy, cmd.SetPayloadPolicy = fsm.PayloadPolicyNamed(*in.PayloadPolicy)
	}
	if in.AuditKeys != nil {
		cmd.SetHashAuditKeys, cmd.HashAuditKeys = true, *in.AuditKeys == auditKeysHashed
	}
	return cmd
}

// set copies a field of a request that is there.
func set[T any](from *T, isSet *bool, to *T) {
	if from != nil {
		*isSet, *to = true, *from
	}
}

// tenantRefusal says why a tenant was not created or changed. The tenant exists, so only its plan can be missing.
func tenantRefusal(r *fsm.Result) *problem.Problem {
	switch r.Outcome {
	case fsm.OK, fsm.TenantCreated:
		return nil
	case fsm.NotFound:
		return problem.InvalidField.New("plan is not the name of a plan")
	default:
		return problemOfTenant(r)
	}
}

// problemOfTenant says why a tenant or a key was not created or changed.
func problemOfTenant(r *fsm.Result) *problem.Problem { return problem.OfResult(r, time.Time{}) }

func tenantOf(t *fsm.Tenant) *types.Tenant {
	status := statusActive
	if t.Suspended {
		status = statusSuspended
	}
	auditKeys := ""
	if t.HashAuditKeys {
		auditKeys = auditKeysHashed
	}
	return &types.Tenant{
		ID:            t.PublicID,
		Slug:          t.Slug,
		Name:          t.Name,
		Plan:          t.PlanName(),
		Status:        status,
		MonthlyClaims: t.MonthlyClaims,
		PayloadPolicy: t.PayloadPolicy.String(),
		AuditKeys:     auditKeys,
		CreatedAt:     types.TimeOf(t.CreatedAtMs),
	}
}
