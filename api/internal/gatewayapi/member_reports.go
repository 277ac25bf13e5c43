package gatewayapi

import (
	"math"

	"github.com/syllecta/syllecta/cluster"
)

// memberReports is what the members have told this node, as far as the description of a source needs it.
type memberReports struct {
	// freeDisk is how many bytes the fullest of the voters that respond can store before it rejects events.
	freeDisk int64
	// othersRefusals is what the other nodes have refused, by source.
	othersRefusals map[string][]cluster.WebhookRefusals
}

// memberReports reads the reports once for a request, which may describe many sources.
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
