package cluster

import (
	"fmt"
	"runtime"

	"github.com/syllecta/syllecta/fsm"
)

// Shares of a node's memory budget, in percent.
const (
	// MemoryLowPercent is where the warning begins: a second state would not fit any more.
	MemoryLowPercent = 50
	// MemoryFullPercent is where a node has no room for new work, until it is below memoryFreedPercent again.
	MemoryFullPercent  = 80
	memoryFreedPercent = 75
	// memoryAmplePercent is what a node must be below to take over from a full leader. Nodes of one size fill up together,
	// and gain nothing by an election.
	memoryAmplePercent = 70
	// memorySpentPercent is where not even results for held locks fit. The garbage collector needs the rest.
	memorySpentPercent = 88
)

// Memory is how many bytes a process needs, without its garbage, and how many it may use. Budget is 0 if that is unknown.
type Memory struct{ Used, Budget int64 }

// Reaches reports whether that share of the budget is used.
func (m Memory) Reaches(percent int64) bool { return m.Budget > 0 && 100*m.Used >= percent*m.Budget }

func (m Memory) plus(bytes int64) Memory { return Memory{m.Used + bytes, m.Budget} }

func (cfg Config) memory() Memory {
	if cfg.Memory == nil {
		return Memory{}
	}
	return cfg.Memory()
}

const (
	// recordFilterBytes is about what the filters of keys take for a record; lockIndexBytes is how much more a lock takes in memory
	// than in a snapshot.
	recordFilterBytes, lockIndexBytes = 8, 100
	// A backup does not tell how much of it is events, which go to the disk. These estimate the rest from above: a lock, and the
	// control plane with the events that are due next.
	largeLockBytes, controlPlaneBytes = 1 << 10, 64 << 20
)

// memoryForBackup returns ErrMemoryFull unless the state in a backup of that size fits beside the leader's state, and
// into each member. A follower can drop its old state first.
func (cfg Config) memoryForBackup(size int64, held fsm.Summary, members []NodeStatus) error {
	need := min(size-held.RecordBytes, controlPlaneBytes+largeLockBytes*int64(held.Locks)) +
		recordFilterBytes*int64(held.Records) + lockIndexBytes*int64(held.Locks)
	if cfg.memory().plus(need).Reaches(memorySpentPercent) {
		runtime.GC() // the measurement may be minutes old
	}
	if m := cfg.memory(); m.plus(need).Reaches(memorySpentPercent) {
		return memoryFull(fmt.Sprintf("the backup needs %d MiB of memory beside the %d MiB that the leader uses of its %d MiB; "+
			"nothing was changed. Give the nodes more memory, or restore into a new cluster", need>>20, m.Used>>20, m.Budget>>20))
	}
	for _, s := range members {
		if m := (Memory{need, s.Room.Memory.Budget}); m.Reaches(memorySpentPercent) {
			return memoryFull(fmt.Sprintf("the backup needs %d MiB of memory, and %s may fill %d %% of its %d MiB; nothing was changed. "+
				"Give that node more memory", need>>20, s.ID, memorySpentPercent, m.Budget>>20))
		}
	}
	return nil
}
