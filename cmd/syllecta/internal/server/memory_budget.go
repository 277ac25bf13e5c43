package server

import (
	"cmp"
	"log/slog"
	"runtime/debug"
	"sync/atomic"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/memory"
)

// gcLimitPercent caps the garbage collector's memory limit, as a percentage of the system's limit. It leaves a margin
// because Go's limit is soft, while the system's limit is hard.
const gcLimitPercent = 90

// storeStep is the step, in bytes, by which the garbage collector's limit is adjusted when the store of results and events
// uses more or less memory. Setting that limit stops the process for a moment, so smaller changes are ignored.
const storeStep = 8 << 20

// cMargin is extra memory that is reserved if the budget comes from an rlimit and the store uses C's allocator. There are
// two reasons. That allocator keeps freed blocks for each thread. And calls into C start new threads, whose stacks count
// against the rlimit with their full size.
const cMargin = 40 << 20

// rlimitGarbageShare limits garbage to 1/4 of the budget if the budget comes from an rlimit. An rlimit also counts the
// unused gaps in Go's heap. If small dead objects were allowed to spread over the whole budget, the buffer of a large
// response would fit into none of the gaps that they leave.
const rlimitGarbageShare = 4

// memoryBudget tracks the memory limits of this process, and makes the garbage collector respect them.
//
// Only one goroutine at a time may call refresh: first the goroutine of Run, and later that of the GC pacer. Only that goroutine
// uses the field `logged`. The other non-atomic fields do not change once the pacer runs. The methods measure and latest use
// only the atomic fields, and are safe for concurrent use.
type memoryBudget struct {
	log     *slog.Logger
	setting int64 // --memory-limit-bytes; 0 if it is not set
	wanted  int64 // the operator's limit for the collector: the setting, or else GOMEMLIMIT
	system  func() memory.Budget
	planned func(budget int64) int64     // estimates the store's memory until the node is open; may be nil
	logged  int                          // the budget that was logged last, in MiB
	bytes   atomic.Int64                 // the current budget
	used    atomic.Int64                 // the result of the last call of measure
	node    atomic.Pointer[cluster.Node] // nil until the node is open
	store   atomic.Int64                 // the memory outside Go's heap that the budget has to cover
}

func newMemoryBudget(setting int64, system func() memory.Budget, log *slog.Logger) *memoryBudget {
	b := &memoryBudget{log: log, setting: setting, wanted: cmp.Or(setting, debug.SetMemoryLimit(-1)), system: system}
	b.refresh()
	return b
}

// refresh reads the limits again: a container can be resized while it runs.
func (b *memoryBudget) refresh() {
	system := b.system()
	budget := system.AtMost(b.setting, "setting")
	b.store.Store(b.storeBytes(budget))

	limit := b.gcLimit(system, budget)
	if limit != debug.SetMemoryLimit(-1) { // -1 only reads the limit
		debug.SetMemoryLimit(limit)
	}

	b.bytes.Store(budget.Bytes)
	if mib := int(budget.Bytes >> 20); differsEnough(b.logged, mib) {
		b.logged = mib
		b.log.Info("memory budget", "budgetBytes", budget.Bytes, "source", budget.Source)
	}
}

// storeBytes returns the memory that the budget must cover for the store, including the future growth of its cache.
//
// Reads fill that cache even when memory is full, so the node must leave space for the cache when it accepts new work.
//
// A node that is still starting must leave that space, too. An rlimit counts Go's heap with the largest size that it ever
// had. So if the heap took the space during the start, the cache could not get it later, even after the heap has shrunk.
func (b *memoryBudget) storeBytes(budget memory.Budget) int64 {
	var used, growth int64
	if n := b.node.Load(); n != nil {
		used, growth = n.StoreMemory()
	} else if b.planned != nil {
		growth = b.planned(budget.Bytes)
	}
	if budget.Source == "rlimit" && used+growth > 0 {
		// When a budget is computed from an rlimit, the memory in use outside Go's runtime is subtracted, and that includes
		// the store's memory. So do not count it again, and add only the margin.
		used = cMargin
	}
	return used + growth
}

// gcLimit returns the memory limit for the garbage collector.
func (b *memoryBudget) gcLimit(system, budget memory.Budget) int64 {
	limit := b.wanted
	if system.Bytes > 0 {
		limit = min(limit, system.Bytes/100*gcLimitPercent)
	}
	if budget.Bytes > 0 {
		limit -= min(b.store.Load()/storeStep*storeStep, limit/2)
	}
	if budget.Source == "rlimit" && b.node.Load() != nil {
		withGarbage := memory.Used() + budget.Bytes/rlimitGarbageShare
		limit = min(limit, withGarbage/storeStep*storeStep)
	}
	return limit
}

// measure measures the memory in use, and stores the measurement for the method latest.
func (b *memoryBudget) measure() cluster.Memory {
	b.used.Store(memory.Used() + b.store.Load())
	return b.latest()
}

// latest returns the last measurement. It is cheap enough for every request.
func (b *memoryBudget) latest() cluster.Memory {
	return cluster.Memory{Used: b.used.Load(), Budget: b.bytes.Load()}
}
