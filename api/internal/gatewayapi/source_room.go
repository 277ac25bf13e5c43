package gatewayapi

import (
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

// roomOf says how much more a source can keep of undelivered events, or returns nil during an upgrade.
func (req *request) roomOf(s *fsm.Source) *types.SourceRoom {
	now, clockKnown := req.Node().Clock()
	r, ok := req.Node().SourceRoom(s.ID, now.UnixMilli())
	if !ok {
		return nil
	}
	disk := req.memberReports().freeDisk
	out := &types.SourceRoom{Events: r.Events, Bytes: min(r.Bytes, disk), Disk: disk < r.Bytes, NearlyFull: r.UsedPercent >= fsm.WarnPercent}
	if clockKnown && r.EventRate > 0 {
		plan, onDisk := min(secondsToUse(r.Events, r.EventRate), secondsToUse(r.Bytes, r.ByteRate)), secondsToUse(disk, r.ClusterByteRate)
		out.LastsSeconds, out.Disk = new(min(plan, onDisk)), onDisk < plan
	}
	return out
}

// secondsToUse returns how long a room lasts, but at most ten years: much more would overflow a time.Duration.
func secondsToUse(room, perDay int64) int64 {
	const daySeconds = 86_400
	return int64(min(float64(room)*daySeconds/float64(perDay), fsm.MaxRetentionMs/1_000))
}
