package gatewayapi

import (
	"fmt"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/fsm"
)

// problemOfRoom says why a source has no room for an event.
func (req *request) problemOfRoom(s *fsm.Source, r *fsm.Result) *problem.Problem {
	dir := req.Node().Directory()
	bytes, unit := dir.EventLimits(dir.Tenant(s.Tenant)).Bytes, "bytes"
	if bytes%(1<<20) == 0 {
		bytes, unit = bytes>>20, "MiB"
	}
	room := fmt.Sprintf("the tenant's %d events or %d %s", r.Limit, bytes, unit)
	if r.Outcome == fsm.StoredBytesExceeded {
		if r.Source == nil {
			return problem.OfResult(r, req.Now())
		}
		room = fmt.Sprintf("the plan's %d stored bytes", r.Limit)
	}
	why := "undelivered events use up " + room
	if r.Source != nil {
		why = fmt.Sprintf("its undelivered events (%d) use up its share of %s", r.Count, room)
	}
	what, accepted := "the source", "nothing was accepted"
	if len(dir.Destinations(s)) > 1 {
		what, accepted = "a destination of the source", "other destinations may have the event, and get it only once if it is sent again"
		if r.Source != nil {
			what = fmt.Sprintf("the destination %q of the source", r.Source.DestinationName())
		}
	}
	p := problem.EventsFull.New("%s %q of %q is full: %s; repair the destination, or replay or ignore events; %s",
		what, s.Name, s.Provider, why, accepted)
	p.Limit = r.Limit
	return p
}
