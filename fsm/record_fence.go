package fsm

// A fence (fencing token) has two parts. Its low grantBits bits count the granted locks, and the bits above them are called
// the epoch. The whole fence stays below 2^53, so that JSON readers that use doubles for numbers read it exactly.
const (
	grantBits = 40
	maxEpoch  = 1<<(53-grantBits) - 1
)

// nextFence returns the fence of a new lock. It is greater than all earlier fences.
func (m *Machine) nextFence() uint64 {
	m.grants++
	if m.grants == 1<<grantBits {
		m.epoch++
		m.grants = 1
	}
	return m.lastFence()
}

// lastFence is the greatest fence so far.
func (m *Machine) lastFence() uint64 { return m.epoch<<grantBits | m.grants }

// Epoch is the upper part of every new fence. It is raised when the cluster continues from a state that may lack some locks,
// as after a restore or a recovery.
func (m *Machine) Epoch() uint64 { return m.epoch }

// RaiseEpoch sets the epoch to the parameter `to`. Every new fence is then greater than all fences of earlier epochs. A
// recovered or restored cluster needs that, because it may have lost locks, and so does not know the greatest fence so far.
//
// RaiseEpoch returns false and changes nothing in two cases: if `to` is not above the current epoch, and if `to` exceeds
// 1<<13 - 1, because fences would then reach 2^53.
//
// RaiseEpoch is not a command in the log, so it is not replicated. The caller must make sure that all nodes continue from the
// state with the raised epoch.
func (m *Machine) RaiseEpoch(to uint64) bool {
	if to <= m.epoch || to > maxEpoch {
		return false
	}
	m.epoch = to
	m.grants = 0
	return true
}
