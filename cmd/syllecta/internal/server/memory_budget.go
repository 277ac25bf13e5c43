package server

import (
	"cmp"
	"log/slog"
	"runtime/debug"
	"sync/atomic"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/memory"
)

// gcLimitPercent is the share of the system's limit that garbage may fill. Go's limit is soft, and the system's is not.
const gcLimitPercent = 90

// storeStep keeps the collector's limit from following each small change of the store's memory. Setting it stops the process.
const storeStep = 8 << 20

// cMargin is what an rlimit must leave for a store that uses C's allocator. That keeps freed blocks for each thread, and its
// calls start threads, whose stacks count in full.
const cMargin = 40 << 20

// rlimitGarbageShare is the part of an rlimit that garbage may take. An rlimit also counts the holes in Go's heap. Once small garbage
// has spread over the whole budget, the buffer of a large response fits into none of them.
const rlimitGarbageShare = 4

// memoryBudget follows the limits of this process, and makes the garbage collector respect them.
type memoryBudget struct {
	log     *slog.Logger
	setting int64 // 0 for none
	wanted  int64 // the operator's limit for the collector: the setting, or else GOMEMLIMIT
	system  func() memory.Budget
	planned func(budget int64) int64 // the store's memory until the node is open; nil for none
	logged  int                      // the budget that the log names, in MiB
	bytes   atomic.Int64
	used    atomic.Int64
	node    atomic.Pointer[cluster.Node] // nil until it is open
	store   atomic.Int64                 // the memory outside Go's heap that the budget has to cover
}

func newMemoryBudget(setting int64, system func() memory.Budget, log *slog.Logger) *memoryBudget {
	b := &memoryBudget{log: log, setting: setting, wanted: cmp.Or(setting, debug.SetMemoryLimit(-1)), system: system}
	b.refresh()
	return b
}

// refresh reads the limits again: a container can be resized while it runs.
func (b *memoryBudget) refresh() {
	system, limit := b.system(), b.wanted
	budget := system.AtMost(b.setting, "setting")
	// Reads fill the store's cache whether memory is full or not, so new work must leave room for it. So must a start, because
	// an rlimit counts the largest heap that Go ever had.
	var used, growth int64
	if n := b.node.Load(); n != nil {
		used, growth = n.StoreMemory()
	} else if b.planned != nil {
		growth = b.planned(budget.Bytes)
	}
	if budget.Source == "rlimit" && used+growth > 0 {
		used = cMargin // that budget leaves out what is used already
	}
	b.store.Store(used + growth)
	if system.Bytes > 0 {
		limit = min(limit, system.Bytes/100*gcLimitPercent)
	}
	if budget.Bytes > 0 {
		limit -= min(b.store.Load()/storeStep*storeStep, limit/2)
	}
	if budget.Source == "rlimit" && b.node.Load() != nil {
		limit = min(limit, (memory.Used()+budget.Bytes/rlimitGarbageShare)/storeStep*storeStep)
	}
	if limit != debug.SetMemoryLimit(-1) { // -1 changes nothing
		debug.SetMemoryLimit(limit)
	}
	b.bytes.Store(budget.Bytes)
	if mib := int(budget.Bytes >> 20); changed(b.logged, mib) {
		b.logged = mib
		b.log.Info("memory budget", "budgetBytes", budget.Bytes, "source", budget.Source)
	}
}

func (b *memoryBudget) measure() cluster.Memory {
	b.used.Store(memory.Used() + b.store.Load())
	return b.latest()
}

// latest returns the last measurement. It is cheap enough for every request.
func (b *memoryBudget) latest() cluster.Memory {
	return cluster.Memory{Used: b.used.Load(), Budget: b.bytes.Load()}
}
