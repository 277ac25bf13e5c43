package cluster

import (
	"time"

	"github.com/syllecta/syllecta/cluster/internal/propose"
	"github.com/syllecta/syllecta/fsm"
)

// stamp returns the timestamp for a log entry whose commands concern these records. If the lease or TTL of one of the
// records ends in the current millisecond, stamp first waits until that millisecond has passed. See waitOut for the reason.
func (s *State) stamp(records propose.Records) int64 {
	return s.waitOut(func(m *fsm.Machine, nowMs int64) bool {
		// Applying any entry also removes expired data, even data that the entry's commands do not concern. Data that
		// expires exactly at a full second can be removed in the very millisecond in which it expires. If this entry removed
		// such data, a later entry could not see that the data expired in this millisecond, and would not wait. So this
		// entry waits, whichever records it concerns.
		if nowMs%1000 == 0 {
			if due, ok := m.ReapDueMs(); ok && due <= nowMs {
				return true
			}
		}
		return records.EndAt(m, nowMs)
	})
}

// waitOut returns the current time in milliseconds. If the function `ends` reports that a lease or TTL ends in that
// millisecond, waitOut first sleeps until the millisecond has passed.
//
// Timestamps are rounded down, so a lease or TTL is counted from a time up to a millisecond before its real start. It could
// therefore end up to a millisecond too early. The sleep makes up for that: no client learns that a lease or TTL has ended
// until the millisecond in which it ends is over.
func (s *State) waitOut(ends func(m *fsm.Machine, nowMs int64) bool) int64 {
	now := s.clock.now()
	wait := false
	nowMs := now.UnixMilli()
	s.read(func(m *fsm.Machine) { wait = ends(m, nowMs) })
	if wait {
		time.Sleep(time.UnixMilli(nowMs + 1).Sub(now))
	}
	return nowMs
}
