package cluster

import (
	"time"

	"github.com/syllecta/syllecta/cluster/internal/propose"
	"github.com/syllecta/syllecta/fsm"
)

// stamp returns the timestamp for an entry with calls of these records.
func (s *State) stamp(records propose.Records) int64 {
	return s.waitOut(func(m *fsm.Machine, nowMs int64) bool {
		// What expires at a full second may be removed at once, and then no later entry could see when it ended.
		if nowMs%1000 == 0 {
			if due, ok := m.ReapDueMs(); ok && due <= nowMs {
				return true
			}
		}
		return records.EndAt(m, nowMs)
	})
}

// waitOut returns the present millisecond. If something ends in it, waitOut first waits until it is over.
//
// Timestamps are rounded down, so a lease or TTL is counted from up to a millisecond before it began. Nobody may learn of
// its end until its last millisecond has passed in full.
func (s *State) waitOut(ends func(m *fsm.Machine, nowMs int64) bool) int64 {
	now, wait := s.clock.now(), false
	nowMs := now.UnixMilli()
	s.read(func(m *fsm.Machine) { wait = ends(m, nowMs) })
	if wait {
		time.Sleep(time.UnixMilli(nowMs + 1).Sub(now))
	}
	return nowMs
}
