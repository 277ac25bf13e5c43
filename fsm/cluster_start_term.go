package fsm

import "encoding/binary"

// StartTerm is the first entry of every leader's term.
type StartTerm struct {
	// GraceMs is added to every live lease, so that holders can reach the new leader before their locks lapse.
	GraceMs int64
}

func (StartTerm) commandType() CommandType { return TypeStartTerm }

func (c StartTerm) appendPayload(b []byte) []byte { return binary.AppendVarint(b, c.GraceMs) }

func decodeStartTerm(d *decoder) Command {
	return StartTerm{GraceMs: d.integer(0, MaxLeaseMs, "grace")}
}

// apply extends every live lease, so that holders have time to reach the new leader. Its cost grows with the number of live
// locks.
//
// The extension cannot be put off until a lock is next used. A tenant's stored bytes are counted by the hour in which they
// expire, and the extension may move a lock's expiry into another hour. Those counts affect the results of later commands,
// so apply updates every live lock at once.
func (c StartTerm) apply(m *Machine) Result {
	m.locks.Extend(c.GraceMs, m.clockMs, m.recountLock)
	return Result{Outcome: OK}
}
