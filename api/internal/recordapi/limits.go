package recordapi

import "github.com/syllecta/syllecta/fsm"

// limits has the limits and the defaults of records.
type limits struct {
	maxBodyBytes   int
	maxTTLSeconds  int64
	defaultTTLMs   int64
	defaultLeaseMs int64
}

// limits returns the node's limits, lowered to those of the tenant's plan. If the caller is an admin, the tenant is selected
// only after the request has been decoded. So only the node's limits apply while an admin's request is being decoded.
func (c *caller) limits() limits {
	t := c.OwnTenant()
	if t == nil || t.Plan == "" {
		return c.api.limits
	}
	return c.api.limits.under(c.Node().Directory().PlanOf(t))
}

// under returns l, lowered to the limits of a plan. It lowers the default TTL, too.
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
