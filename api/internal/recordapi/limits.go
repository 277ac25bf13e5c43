package recordapi

import "github.com/syllecta/syllecta/fsm"

// limits are those of records.
type limits struct {
	maxBodyBytes   int
	maxTTLSeconds  int64
	defaultTTLMs   int64
	defaultLeaseMs int64
}

// limits returns those of the node, and of the tenant's plan where they are smaller. While it reads the body of an admin's request,
// there is no tenant yet.
func (c *caller) limits() limits {
	t := c.OwnTenant()
	if t == nil || t.Plan == "" {
		return c.api.limits
	}
	return c.api.limits.under(c.Node().Directory().PlanOf(t))
}

// under applies a plan's limits, also to the defaults.
func (l limits) under(p *fsm.Plan) limits {
	if p.MaxTTLMs > 0 {
		l.maxTTLSeconds = min(l.maxTTLSeconds, max(p.MaxTTLMs/1_000, 1))
		l.defaultTTLMs = min(l.defaultTTLMs, l.maxTTLSeconds*1_000)
	}
	if p.MaxBodyBytes > 0 {
		l.maxBodyBytes = min(l.maxBodyBytes, int(p.MaxBodyBytes))
	}
	return l
}
