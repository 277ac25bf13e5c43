package gatewayapi

import (
	"math"

	"github.com/syllecta/syllecta/cluster"
)

// memberReports holds the parts of the members' status reports that are needed to describe a source.
type memberReports struct {
	// freeDisk is how many more bytes a voter can store before it refuses events. It is the lowest value among the reachable
	// voters.
	freeDisk int64
	// othersRefusals holds the other nodes' counts of refused webhooks, by the source's PublicID.
	othersRefusals map[string][]cluster.WebhookRefusals
}

// memberReports returns the members' reports. It reads them only once for each request, because a request may describe many
// sources.
func (req *request) memberReports() *memberReports {
	if req.reports != nil {
		return req.reports
	}
	r := &memberReports{freeDisk: math.MaxInt64, othersRefusals: make(map[string][]cluster.WebhookRefusals)}
	for _, n := range req.Node().Status().Nodes {
		if n.Voter && n.Reachable && n.DiskTotal > 0 {
			r.freeDisk = min(r.freeDisk, max(0, n.DiskFree-n.DiskFloor))
		}
		if n.ID != req.Node().ID() {
			for _, row := range n.Refusals {
				r.othersRefusals[row.Source] = append(r.othersRefusals[row.Source], row)
			}
		}
	}
	req.reports = r
	return r
}
