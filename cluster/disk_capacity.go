package cluster

import (
	"context"
	"log/slog"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/syllecta/syllecta/internal/ctxtime"
)

const (
	// measureEvery is how often a node measures its memory. Large results fill some megabytes in that time.
	measureEvery = 50 * time.Millisecond
	// A full node collects its garbage to learn whether room has come back. In between, it pauses for collectEvery, and for
	// collectPauses times as long as the collection took.
	collectEvery  = time.Second
	collectPauses = 10
	// handOverAfter is how long a leader must lack room that a majority has, before it hands over. handOverEvery is the
	// least time between two attempts of one node.
	handOverAfter = time.Second
	handOverEvery = 30 * time.Second
)

// Room says whether a node can store more. The zero value, which is all that an older release reports, means that it can.
type Room struct {
	Memory               Memory
	MemoryFull, DiskFull bool
}

// shortage is what a node lacks. A higher one is worse.
type shortage int32

const (
	noShortage shortage = iota
	shortOfDisk
	shortOfMemory
	outOfMemory // not even results for held locks fit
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

// roomWatch knows whether this node and a majority of the voters have disk and memory for new work.
type roomWatch struct {
	cfg        Config
	log        *slog.Logger
	roster     *roster
	disk       *diskState
	peers      *peers
	leadership *leadership

	short      atomic.Int32 // a shortage: the worse of this node's and the majority's
	lastSpace  lastSpace
	warned     bool      // of low memory; only run uses it
	handedOver time.Time // only handOver uses it
}

func newRoomWatch(l *leadership, disk *diskState) *roomWatch {
	w := &roomWatch{cfg: l.cfg, log: l.log, roster: l.roster, disk: disk, peers: l.peers, leadership: l}
	gauge := func(name, help string, value func(Room) float64) {
		w.cfg.Metrics.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help},
			func() float64 { return value(w.own()) }))
	}
	gauge("syllecta_memory_used_bytes", "Memory that this node needs, without garbage.",
		func(r Room) float64 { return float64(r.Memory.Used) })
	gauge("syllecta_memory_budget_bytes", "The lowest of --memory-limit-bytes and the limits of the cgroup, rlimit and machine; 0 if none is known.",
		func(r Room) float64 { return float64(r.Memory.Budget) })
	gauge("syllecta_memory_full", "1 while this node has no memory for new claims and events.",
		func(r Room) float64 { return truth(r.MemoryFull) })
	return w
}

func (w *roomWatch) own() Room { return w.peers.facts.get().Room }

// shortage returns why this node, as leader, refuses new work.
func (w *roomWatch) shortage() shortage {
	return max(shortage(w.short.Load()), Room{DiskFull: w.disk.full.Load()}.shortage())
}

// run keeps the shortage up to date until ctx ends.
func (w *roomWatch) run(ctx context.Context) {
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

// collect runs the garbage collector while memory is full. A node that refuses work makes too little garbage to start it.
func (w *roomWatch) collect(ctx context.Context) {
	for took := time.Duration(0); ; {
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

// measure notes this node's room for its peers, and logs what has changed.
func (w *roomWatch) measure() Room {
	m, wasFull := w.cfg.memory(), w.own().MemoryFull
	r := Room{m, m.Reaches(MemoryFullPercent) || wasFull && m.Reaches(memoryFreedPercent), w.disk.full.Load()}
	w.peers.facts.update(func(f *Facts) { f.Room = r })
	low := m.Reaches(MemoryLowPercent) || w.warned && m.Reaches(MemoryLowPercent-10)
	if low && !w.warned {
		w.log.Warn("memory is getting low", "usedBytes", m.Used, "budgetBytes", m.Budget, "fullAtPercent", MemoryFullPercent)
	}
	w.warned = low
	if r.MemoryFull && !wasFull {
		w.log.Warn("memory is full: no room for new claims and events", "usedBytes", m.Used, "budgetBytes", m.Budget)
	} else if wasFull && !r.MemoryFull {
		w.log.Info("memory has room again", "usedBytes", m.Used, "budgetBytes", m.Budget)
	}
	return r
}

// ofMajority returns the shortage of the followers in the best majority. A silent voter cannot stand in for a full one, so
// it counts as the worst.
func (w *roomWatch) ofMajority() shortage {
	voters := w.roster.voters()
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
		if needed -= responding[short]; needed <= 0 {
			return short
		}
	}
	return worst
}

// handOver is a duty of the leader. A leader without room refuses work that a majority with room could do, so it gives way.
func (w *roomWatch) handOver(ctx context.Context) {
	ticker := time.NewTicker(pingEvery)
	defer ticker.Stop()
	for since := time.Now(); ; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		to, ok := w.relief()
		if !ok {
			since = time.Now()
		}
		if !ok || time.Since(since) < handOverAfter || time.Since(w.handedOver) < handOverEvery {
			continue
		}
		w.handedOver = time.Now()
		w.log.Warn("transferring leadership to a node with room", "shortOf", choose(w.own().MemoryFull, "memory", "disk"))
		if err := w.leadership.askToLead(ctx, to...); err != nil && ctx.Err() == nil {
			w.log.Warn("cannot transfer leadership", "error", err)
		}
	}
}

// relief returns the voters that should lead instead. ok says that this node lacks room and a healthy majority has ample.
func (w *roomWatch) relief() (ample []raft.Server, ok bool) {
	if w.own().shortage() == noShortage || w.roster.suspended.Load() || w.roster.draining.Load() {
		return nil, false
	}
	voters := w.roster.voters()
	for _, s := range voters {
		if h, known := w.peers.get(s.ID); known && !h.reply.Draining && hasAmpleRoom(&h.reply) && w.peers.nodeStatus(s).Healthy {
			ample = append(ample, s)
		}
	}
	majority := len(ample) > len(voters)/2
	if w.own().MemoryFull { // a leader that knows no budget, as of an older release, would fill all nodes until they die
		ample = slices.DeleteFunc(ample, func(s raft.Server) bool { return w.peers.nodeStatus(s).Room.Memory.Budget == 0 })
	}
	return ample, majority && len(ample) > 0
}

// hasAmpleRoom reports whether a node is not about to be short itself.
func hasAmpleRoom(r *PingReply) bool {
	room, floor := r.Facts.Room, r.Facts.DiskFloor
	return room.shortage() == noShortage && !room.Memory.Reaches(memoryAmplePercent) && r.DiskFree >= floor+floor/4
}
