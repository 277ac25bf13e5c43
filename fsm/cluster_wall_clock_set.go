package fsm

import "encoding/binary"

// SetWallOffset sets how far wall clocks are ahead of the cluster clock; a negative offset means that they are behind. It
// changes the wall-clock times that the cluster records and shows from then on. It changes no lease, TTL or retention.
type SetWallOffset struct {
	OffsetMs int64 // -MaxTimestampMs…MaxTimestampMs
}

func (SetWallOffset) commandType() CommandType { return TypeSetWallOffset }

func (c SetWallOffset) appendPayload(b []byte) []byte { return binary.AppendVarint(b, c.OffsetMs) }

func decodeSetWallOffset(d *decoder) Command {
	return SetWallOffset{OffsetMs: d.integer(-MaxTimestampMs, MaxTimestampMs, "offset")}
}

func (c SetWallOffset) apply(m *Machine) Result {
	if c.OffsetMs != m.directory.WallOffsetMs {
		d := m.directory.clone()
		d.setWallOffset(c.OffsetMs, m.clockMs)
		m.directory = d
	}
	return Result{Outcome: OK}
}
