package fsm

// grantBits is the width of the counter within a fence; the epoch is above it. Together they stay below 2^53, so that
// readers that use doubles for JSON numbers get fences exactly.
const (
	grantBits = 40
	maxEpoch  = 1<<(53-grantBits) - 1
)

// nextFence returns the fence of a new lock. It is greater than all before.
func (m *Machine) nextFence() uint64 {
	m.grants++
	if m.grants == 1<<grantBits {
		m.epoch, m.grants = m.epoch+1, 1
	}
	return m.lastFence()
}

// lastFence is the greatest fence so far.
func (m *Machine) lastFence() uint64 { return m.epoch<<grantBits | m.grants }

// Epoch is the upper part of every new fence. It is raised when the cluster goes on from a state that may lack some
// locks.
func (m *Machine) Epoch() uint64 { return m.epoch }

// RaiseEpoch makes every new fence greater than all fences of epochs before to, even those of locks that this state has
// never seen: a recovered or restored cluster may have lost some. It returns false, and changes nothing, if to is not
// above the current epoch, or above 1<<13 - 1, where fences would reach 2^53.
//
// RaiseEpoch is not a command. The caller must make sure that all nodes go on from the raised state.
func (m *Machine) RaiseEpoch(to uint64) bool {
	if to <= m.epoch || to > maxEpoch {
		return false
	}
	m.epoch, m.grants = to, 0
	return true
}
