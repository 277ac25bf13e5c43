package fsm

import (
	"encoding/binary"
	"math"
)

// UpdateTenant changes the fields whose Set flag is true.
type UpdateTenant struct {
	Tenant           TenantID
	SetName          bool
	Name             string
	SetMonthlyClaims bool
	MonthlyClaims    int64
	SetPlan          bool
	Plan             string // "" is UnlimitedPlan
	SetSuspended     bool
	Suspended        bool
	SetPayloadPolicy bool
	PayloadPolicy    PayloadPolicy
	SetHashAuditKeys bool // needs Level6
	HashAuditKeys    bool
}

func (UpdateTenant) commandType() CommandType { return TypeUpdateTenant }

// RequiredLevel is the feature level that the command needs.
func (c UpdateTenant) RequiredLevel() uint32 {
	if c.PayloadPolicy == PayloadReplayWindow || c.SetHashAuditKeys {
		return Level6
	}
	return 1
}

func (c UpdateTenant) appendPayload(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(c.Tenant))
	b = appendBool(b, c.SetName)
	b = appendString(b, c.Name)
	b = appendBool(b, c.SetMonthlyClaims)
	b = binary.AppendVarint(b, c.MonthlyClaims)
	b = appendBool(b, c.SetPlan)
	b = appendString(b, c.Plan)
	b = appendBool(b, c.SetSuspended)
	b = appendBool(b, c.Suspended)
	b = appendBool(b, c.SetPayloadPolicy)
	b = append(b, byte(c.PayloadPolicy))
	if c.RequiredLevel() >= Level6 {
		b = appendBool(appendBool(b, c.SetHashAuditKeys), c.HashAuditKeys)
	}
	return b
}

func decodeUpdateTenant(d *decoder) Command {
	c := UpdateTenant{
		Tenant:           d.tenant(),
		SetName:          d.bool("set name"),
		Name:             d.string(0, MaxNameBytes, "name"),
		SetMonthlyClaims: d.bool("set monthly claims"),
		MonthlyClaims:    d.integer(0, math.MaxInt64, "monthly claims"),
		SetPlan:          d.bool("set plan"),
		Plan:             d.string(0, MaxSlugBytes, "plan"),
		SetSuspended:     d.bool("set suspended"),
		Suspended:        d.bool("suspended"),
		SetPayloadPolicy: d.bool("set payload policy"),
		PayloadPolicy:    d.payloadPolicy(),
	}
	if d.version >= Level6 {
		c.SetHashAuditKeys = d.bool("set hash audit keys")
		c.HashAuditKeys = d.bool("hash audit keys")
	}
	if d.version >= Level6 && c.RequiredLevel() < Level6 {
		d.fail("no field for this version")
	}
	return c
}

func (c UpdateTenant) apply(m *Machine) Result {
	old := m.directory.Tenant(c.Tenant)
	unknownPlan := c.SetPlan && !m.directory.hasPlan(c.Plan)
	if old == nil || unknownPlan || !m.directory.HasLevel(c.RequiredLevel()) {
		return Result{Outcome: NotFound}
	}

	t := *old
	if c.SetName {
		t.Name = c.Name
	}
	if c.SetMonthlyClaims {
		t.MonthlyClaims = c.MonthlyClaims
	}
	if c.SetPlan {
		t.Plan = planReference(c.Plan)
	}
	if c.SetSuspended {
		t.Suspended = c.Suspended
		m.events.changes++ // resuming the tenant may make its waiting events due
	}
	if c.SetPayloadPolicy {
		t.PayloadPolicy = c.PayloadPolicy
	}
	if c.SetHashAuditKeys {
		t.HashAuditKeys = c.HashAuditKeys
	}

	d := m.directory.clone()
	d.setTenant(&t)
	m.directory = d
	return Result{Outcome: OK, Tenant: &t}
}

func (c UpdateTenant) audit(before, _ *Directory, r *Result) subject {
	return subject{"tenant.update", r.Tenant.PublicID,
		compare(tenantFields(before.Tenant(c.Tenant)), tenantFields(r.Tenant))}
}

func (c UpdateTenant) ownAudit() (TenantID, int64) { return c.Tenant, MaxOwnAuditBytesPerDay }
