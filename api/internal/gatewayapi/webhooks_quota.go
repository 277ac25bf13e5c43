package gatewayapi

import (
	"fmt"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/fsm"
)

// problemOfQuota returns the problem for an event that exceeds the quota of its source, or a storage limit of its tenant.
// r.Source is the source or destination whose quota is used up. It is nil if the tenant as a whole has reached its limit.
func (req *request) problemOfQuota(s *fsm.Source, r *fsm.Result) *problem.Problem {
	dir := req.Node().Directory()
	size := dir.EventLimits(dir.Tenant(s.Tenant)).Bytes
	unit := "bytes"
	if size%(1<<20) == 0 {
		size >>= 20
		unit = "MiB"
	}
	limit := fmt.Sprintf("the tenant's %d events or %d %s", r.Limit, size, unit)
	if r.Outcome == fsm.StoredBytesExceeded {
		if r.Source == nil {
			return problem.OfResult(r)
		}
		limit = fmt.Sprintf("the plan's %d stored bytes", r.Limit)
	}

	why := "undelivered events have reached " + limit
	if r.Source != nil {
		why = fmt.Sprintf("its undelivered events (%d) have reached its quota of %s", r.Count, limit)
	}

	subject := "the source"
	accepted := "nothing was accepted"
	if len(dir.Destinations(s)) > 1 {
		subject = "a destination of"
		accepted = "other destinations may have the event, and drop a resend if it counts as a duplicate"
		if r.Source != nil {
			subject = fmt.Sprintf("destination %q of", r.Source.DestinationName())
		}
	}
	p := problem.EventsFull.New("the backlog of %s %s/%s is full: %s; fix the destination, or replay or ignore events; %s",
		subject, s.Provider, s.Name, why, accepted)
	p.Limit = r.Limit
	return p
}

// problemOfSuspension returns the problem for an event that a suspended tenant has no more space for.
func (req *request) problemOfSuspension(r *fsm.Result) *problem.Problem {
	kind := problem.EventsFull503
	if req.webhook == nil { // a person has sent a test event
		kind = problem.EventsFull
	}
	p := kind.New("the tenant is suspended, and the events that wait for it have reached %d MiB; "+
		"send the webhook again after an admin has resumed the tenant", r.Limit>>20)
	p.Limit = r.Limit
	return p
}
