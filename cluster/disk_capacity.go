package cluster

import (
	"context"
	"log/slog"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/syllecta/syllecta/internal/ctxtime"
)

const (
	// measureEvery is how often a node measures its memory. The interval is short, because clients that save large results
	// can fill several megabytes even between two such measurements.
	measureEvery = 50 * time.Millisecond
	// A node with full memory runs the garbage collector to learn whether memory has become free. The pause between two runs
	// is collectEvery + collectPauses × the duration of the last run.
	collectEvery  = time.Second
	collectPauses = 10
)

// Room says whether a node has the disk space and the memory to store more. The zero value means that the node has both. So
// a node of an older release, which reports no Room, counts as having both.
type Room struct {
	Memory               Memory
	MemoryFull, DiskFull bool
}

// shortage names the resource that a node lacks. A higher value is worse.
type shortage int32

const (
	noShortage shortage = iota
	shortOfDisk
	shortOfMemory
	outOfMemory // even a holder of a lock cannot save its result
)

func (r Room) shortage() shortage {
	switch {
	case r.Memory.Reaches(memorySpentPercent):
		return outOfMemory
	case r.MemoryFull:
		return shortOfMemory
	case r.DiskFull:
		return shortOfDisk
	default:
		return noShortage
	}
}

func (s shortage) err() error {
	return [...]error{nil, ErrStorageFull, ErrMemoryFull, errMemorySpent}[s]
}

// capacityWatch knows whether this node and a majority of the voters have disk and memory for new work. On a leader
// that is unfit for its role, it transfers leadership (leader_relief.go).
type capacityWatch struct {
	cfg         Config
	log         *slog.Logger
	clusterView *clusterView
	disk        *diskState
	peers       *peers
	leadership  *leadership

	// short holds a shortage: that of this node or that of the majority, whichever is worse. Only the method run writes it.
	short     atomic.Int32
	lastSpace lastSpace
	warned    bool // low memory was logged; only the goroutine of capacityWatch.run uses this field

	// Only the goroutine of transferWhenUnfit uses these two fields. They outlast a term.
	transferTriedAt   time.Time // the last attempt to transfer leadership
	leftForSlownessAt time.Time // when this node last gave up leadership because its disk was slow
}

func newCapacityWatch(l *leadership, disk *diskState) *capacityWatch {
	w := &capacityWatch{cfg: l.cfg, log: l.log, clusterView: l.clusterView, disk: disk, peers: l.peers, leadership: l}
	gauge := func(name, help string, value func(Room) float64) {
		w.cfg.Metrics.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help},
			func() float64 { return value(w.own()) }))
	}
	gauge("syllecta_memory_used_bytes", "Memory that this node is using, excluding garbage that has not been collected yet.",
		func(r Room) float64 { return float64(r.Memory.Used) })
	gauge("syllecta_memory_budget_bytes",
		"Memory budget: the lowest of --memory-limit-bytes and the cgroup, rlimit and machine limits; 0 if none is known.",
		func(r Room) float64 { return float64(r.Memory.Budget) })
	gauge("syllecta_memory_full", "1 while this node does not have enough memory to accept new claims and events.",
		func(r Room) float64 { return truth(r.MemoryFull) })
	return w
}

func (w *capacityWatch) own() Room { return w.peers.facts.get().Room }

// shortage returns why this node, as leader, refuses new work.
func (w *capacityWatch) shortage() shortage {
	return max(shortage(w.short.Load()), Room{DiskFull: w.disk.full.Load()}.shortage())
}

// run keeps the shortage up to date until ctx ends.
func (w *capacityWatch) run(ctx context.Context) {
	ticker := time.NewTicker(pingEvery)
	defer ticker.Stop()
	var collecting tasks
	defer collecting.close()
	if w.cfg.Memory != nil {
		ticker.Reset(measureEvery)
		collecting.start(func() { w.collect(ctx) })
	}
	for {
		w.disk.checkIfCrossed()
		w.short.Store(int32(max(w.measure().shortage(), w.ofMajority())))
		if w.shortage() == noShortage {
			w.lastSpace.taken.Store(0)
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// collect runs the garbage collector while memory is full. A node that refuses work produces too little garbage to trigger a
// collection.
func (w *capacityWatch) collect(ctx context.Context) {
	var took time.Duration
	for {
		if !ctxtime.Sleep(ctx, collectEvery+collectPauses*took) {
			return
		}
		start := time.Now()
		if w.own().MemoryFull {
			runtime.GC()
		}
		took = time.Since(start)
	}
}

// measure measures this node's memory, publishes its Room for the peers, and logs the changes.
func (w *capacityWatch) measure() Room {
	m := w.cfg.memory()
	wasFull := w.own().MemoryFull
	staysFull := wasFull && m.Reaches(memoryFreedPercent)
	r := Room{Memory: m, MemoryFull: m.Reaches(MemoryFullPercent) || staysFull, DiskFull: w.disk.full.Load()}
	w.peers.facts.update(func(f *Facts) { f.Room = r })

	staysLow := w.warned && m.Reaches(MemoryLowPercent-10)
	low := m.Reaches(MemoryLowPercent) || staysLow
	if low && !w.warned {
		w.log.Warn("memory is getting low", "usedBytes", m.Used, "budgetBytes", m.Budget, "fullAtPercent", MemoryFullPercent)
	}
	w.warned = low
	if r.MemoryFull && !wasFull {
		w.log.Warn("memory is full; rejecting new claims and events", "usedBytes", m.Used, "budgetBytes", m.Budget)
	} else if wasFull && !r.MemoryFull {
		w.log.Info("memory is no longer full", "usedBytes", m.Used, "budgetBytes", m.Budget)
	}
	return r
}

// ofMajority returns the shortage that keeps a majority of the voters from storing more. A commit needs only a majority, so
// ofMajority picks the followers with the mildest shortages, as many as form a majority together with this node. It returns
// the worst shortage among those followers. A voter that does not respond cannot help to form a majority, so it counts as
// having the worst shortage of any voter.
func (w *capacityWatch) ofMajority() shortage {
	voters := w.clusterView.voters()
	var responding [outOfMemory + 1]int
	worst := noShortage
	for _, s := range voters {
		if h, ok := w.peers.get(s.ID); ok {
			short := h.reply.Facts.Room.shortage()
			worst = max(worst, short)
			if h.fresh() {
				responding[short]++
			}
		}
	}
	needed := len(voters) / 2
	for short := range worst {
		needed -= responding[short]
		if needed <= 0 {
			return short
		}
	}
	return worst
}
