package fsm

// PutPlan adds a plan, or changes the one with that name. UnlimitedPlan cannot be changed.
type PutPlan struct {
	Plan Plan
}

func (PutPlan) commandType() CommandType { return TypePutPlan }

// RequiredLevel is the feature level that the command needs.
func (c PutPlan) RequiredLevel() uint32 {
	if c.Plan.limitsEvents() {
		return Level5
	}
	return 1
}

func (c PutPlan) appendPayload(b []byte) []byte {
	b = appendPlan(b, &c.Plan)
	if c.RequiredLevel() >= Level5 {
		b = appendEventLimits(b, &c.Plan)
	}
	return b
}

func decodePutPlan(d *decoder) Command {
	c := PutPlan{d.plan()}
	if d.version >= Level5 && c.RequiredLevel() < Level5 {
		d.fail("limits of events for this version")
	}
	return c
}

func (c PutPlan) apply(m *Machine) Result {
	d := m.directory
	switch old := d.keptPlan(c.Plan.Name); {
	case c.Plan.Name == UnlimitedPlan:
		return Result{Outcome: Conflict, Plan: d.Plan(UnlimitedPlan)}
	case old == nil && len(d.plans) >= MaxPlans:
		return Result{Outcome: LimitReached, Limit: MaxPlans}
	default:
		p := c.Plan
		// If the cluster's feature level is below Level5, drop MaxEvents and MaxEventBytes. No leader proposes these limits
		// at such a level, and a snapshot of such a level would lose them.
		if !d.HasLevel(Level5) {
			p.MaxEvents = 0
			p.MaxEventBytes = 0
		}
		d = d.clone()
		d.setPlan(&p)
		m.directory = d
		return Result{Outcome: OK, Existed: old != nil, Plan: &p}
	}
}

func (c PutPlan) audit(before, after *Directory, _ *Result) subject {
	return subject{"plan.put", c.Plan.Name,
		compare(planFields(before.keptPlan(c.Plan.Name)), planFields(after.keptPlan(c.Plan.Name)))}
}
