package cluster

import (
	"fmt"
	"runtime"

	"github.com/syllecta/syllecta/fsm"
)

// Shares of a node's memory budget, in percent.
const (
	// MemoryLowPercent is the usage at or above which the node warns. A node sometimes needs memory for a second copy of the
	// state, for example as the leader during a restore. From this usage on, that copy would not fit.
	MemoryLowPercent = 50
	// A node refuses new work once its usage reaches MemoryFullPercent, and until the usage is below memoryFreedPercent
	// again.
	MemoryFullPercent  = 80
	memoryFreedPercent = 75
	// A leader whose memory is full transfers leadership only to a node that uses less than memoryAmplePercent. This value
	// is well below MemoryFullPercent because nodes of equal size fill up together. An election would gain nothing if the
	// new leader were almost full, too.
	memoryAmplePercent = 70
	// memorySpentPercent is the usage at or above which a node refuses even to save the results for locks that are already
	// held. The garbage collector needs the rest of the budget.
	memorySpentPercent = 88
)

// Memory describes the memory of a process, in bytes. Used is what the process needs, not counting garbage. Budget is what
// it may use, or 0 if that is unknown.
type Memory struct{ Used, Budget int64 }

// Reaches reports whether at least the given percentage of the budget is used.
func (m Memory) Reaches(percent int64) bool { return m.Budget > 0 && 100*m.Used >= percent*m.Budget }

func (m Memory) plus(bytes int64) Memory { return Memory{m.Used + bytes, m.Budget} }

func (cfg Config) memory() Memory {
	if cfg.Memory == nil {
		return Memory{}
	}
	return cfg.Memory()
}

const (
	// recordFilterBytes is the approximate memory that the Bloom filters of keys take for one record.
	recordFilterBytes = 8
	// lockIndexBytes is how many more bytes a lock takes in memory than in a snapshot.
	lockIndexBytes = 100

	// The next two constants serve to estimate how much memory the state in a backup needs. The backup's size can be far too
	// high an estimate, because it includes the events, which go to the disk, and a backup does not say how many bytes they
	// take. The constants are upper estimates for the data that stays in memory.
	largeLockBytes    = 1 << 10  // one lock
	controlPlaneBytes = 64 << 20 // the control plane, with the events that are due next
)

// memoryForBackup returns ErrMemoryFull unless the state in a backup of that size fits into the memory of each member. The
// leader must hold it in addition to its current state. A follower can drop its old state first.
func (cfg Config) memoryForBackup(size int64, held fsm.Summary, members []NodeStatus) error {
	need := min(size-held.RecordBytes, controlPlaneBytes+largeLockBytes*int64(held.Locks)) +
		recordFilterBytes*int64(held.Records) + lockIndexBytes*int64(held.Locks)
	if cfg.memory().plus(need).Reaches(memorySpentPercent) {
		runtime.GC() // the measurement may be minutes old
	}
	if m := cfg.memory(); m.plus(need).Reaches(memorySpentPercent) {
		return memoryFull(fmt.Sprintf("the restore needs %d MiB of memory, and the leader already uses %d MiB of its %d MiB; "+
			"nothing was changed. Give the nodes more memory, or restore into a new cluster", need>>20, m.Used>>20, m.Budget>>20))
	}
	for _, s := range members {
		if m := (Memory{need, s.Room.Memory.Budget}); m.Reaches(memorySpentPercent) {
			return memoryFull(fmt.Sprintf("the restore needs %d MiB of memory, but %s can use only %d%% of its %d MiB; "+
				"nothing was changed. Give that node more memory", need>>20, s.ID, memorySpentPercent, m.Budget>>20))
		}
	}
	return nil
}
