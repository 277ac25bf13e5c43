package fsm

import (
	"encoding/binary"
	"math"
)

// CreateTenant adds a tenant.
type CreateTenant struct {
	PublicID string // chosen at random by the proposer, "ten_…"
	Slug     string // [a-z0-9-], 1…MaxSlugBytes, unique until the tenant is deleted
	Name     string // 0…MaxNameBytes
	// MonthlyClaims limits the locks granted per calendar month (UTC); 0 means that the plan's limit counts.
	MonthlyClaims int64
	// Plan names the tenant's plan; "" is UnlimitedPlan.
	Plan string
	// If SetPayloadPolicy is true, the tenant gets the policy in the field PayloadPolicy instead of the default policy. That
	// needs Level6.
	SetPayloadPolicy bool
	PayloadPolicy    PayloadPolicy
}

func (CreateTenant) commandType() CommandType { return TypeCreateTenant }

// RequiredLevel is the feature level that the command needs.
func (c CreateTenant) RequiredLevel() uint32 {
	if c.SetPayloadPolicy {
		return Level6
	}
	return 1
}

func (c CreateTenant) appendPayload(b []byte) []byte {
	b = appendString(b, c.PublicID)
	b = appendString(b, c.Slug)
	b = appendString(b, c.Name)
	b = binary.AppendVarint(b, c.MonthlyClaims)
	b = appendString(b, c.Plan)
	if c.RequiredLevel() >= Level6 {
		b = append(b, byte(c.PayloadPolicy))
	}
	return b
}

func decodeCreateTenant(d *decoder) Command {
	c := CreateTenant{
		PublicID:      d.string(1, MaxNameBytes, "tenant id"),
		Slug:          d.string(1, MaxSlugBytes, "slug"),
		Name:          d.string(0, MaxNameBytes, "name"),
		MonthlyClaims: d.integer(0, math.MaxInt64, "monthly claims"),
		Plan:          d.string(0, MaxSlugBytes, "plan"),
	}
	if d.version >= Level6 {
		c.SetPayloadPolicy = true
		c.PayloadPolicy = d.payloadPolicy()
	}
	return c
}

func (c CreateTenant) apply(m *Machine) Result {
	d := m.directory
	if d.byName[c.Slug] != nil || d.byName[c.PublicID] != nil {
		return Result{Outcome: Conflict}
	}
	if !d.hasPlan(c.Plan) {
		return Result{Outcome: NotFound}
	}
	if len(d.tenants) >= MaxTenants {
		return Result{Outcome: LimitReached, Limit: MaxTenants}
	}

	t := &Tenant{
		ID:            TenantID(len(d.tenants) + 1),
		PublicID:      c.PublicID,
		Slug:          c.Slug,
		Name:          c.Name,
		MonthlyClaims: c.MonthlyClaims,
		CreatedAtMs:   m.wallMs(),
		Plan:          planReference(c.Plan),
	}
	if d.HasLevel(Level6) {
		t.PayloadPolicy = PayloadReplayWindow
		t.HashAuditKeys = true
		if c.SetPayloadPolicy {
			t.PayloadPolicy = c.PayloadPolicy
		}
	}

	d = d.clone()
	d.setTenant(t)
	m.directory = d
	return Result{Outcome: TenantCreated, Tenant: t}
}

func (c CreateTenant) audit(_, _ *Directory, r *Result) subject {
	return subject{"tenant.create", c.PublicID, compare(nil, tenantFields(r.Tenant))}
}
