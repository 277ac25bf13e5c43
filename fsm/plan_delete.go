package fsm

import "slices"

// DeletePlan removes a plan that no tenant uses. Built-in plans stay.
type DeletePlan struct {
	Name string
}

func (DeletePlan) commandType() CommandType { return TypeDeletePlan }

func (c DeletePlan) appendPayload(b []byte) []byte { return appendString(b, c.Name) }

func decodeDeletePlan(d *decoder) Command { return DeletePlan{d.string(1, MaxSlugBytes, "plan")} }

func (c DeletePlan) apply(m *Machine) Result {
	d := m.directory
	p := d.Plan(c.Name)
	if p == nil {
		return Result{Outcome: NotFound}
	}
	inUse := slices.ContainsFunc(d.tenants, func(t *Tenant) bool { return t.Plan == c.Name })
	if inUse || c.Name == UnlimitedPlan || c.Name == StarterPlan {
		return Result{Outcome: Conflict, Plan: p}
	}
	d = d.clone()
	d.plans = slices.DeleteFunc(d.plans, func(p *Plan) bool { return p.Name == c.Name })
	m.directory = d
	return Result{Outcome: OK, Existed: true, Plan: p}
}

func (c DeletePlan) audit(before, _ *Directory, _ *Result) subject {
	return subject{"plan.delete", c.Name, compare(planFields(before.keptPlan(c.Name)), nil)}
}
