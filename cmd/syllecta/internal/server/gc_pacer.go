package server

import (
	"context"
	"log/slog"
	"os"
	"regexp"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus/collectors"
)

// These constants set how often the garbage collector runs. It only scans the part of the heap that may hold pointers. Results
// and events are on disk; what grows on the heap is the pages of locks and the filter of keys, and those hold no pointers. GOGC is
// a percentage of the whole heap: with a fixed value of 400, a node with 1 GB of locks would grow to 5 GB before it collects its
// garbage. So the pacer adjusts GOGC to the heap: between two collections the node may allocate gcFactor times the bytes that a
// collection scans.
const (
	gcFactor = 4 // the same as GOGC=400 for a heap full of pointers
	// minGCRoom is the least allocation between two collections. It saves a small heap from many collections a second.
	minGCRoom = 64 << 20
	// minLiveBytes is the size assumed before the first collection. It is Go's own least heap.
	minLiveBytes = 4 << 20
	// gcInterval is how often the pacer checks the heap. The live heap can grow tenfold within a second, as when a node replays its
	// log, and the percentage for the small heap would then allow ten times the garbage.
	gcInterval = 50 * time.Millisecond
	// gcStep is the least change of GOGC, in percent, that the pacer applies.
	gcStep = 10
	// budgetInterval is how often the pacer reads the limits of the process.
	budgetInterval = time.Second
)

// gcMetrics selects Go's metrics of CPU time: the total, and that of garbage collection.
var gcMetrics = collectors.GoRuntimeMetricsRule{Matcher: regexp.MustCompile("^/cpu/classes/(gc/)?total:cpu-seconds$")}

// startGCPacer keeps the budget up to date until stop is called. It also paces the garbage collector, unless the environment
// sets GOGC.
func startGCPacer(budget *memoryBudget, log *slog.Logger) (stop func()) {
	limit, gogc := debug.SetMemoryLimit(-1), os.Getenv("GOGC") // -1 changes nothing
	if gogc != "" {
		log.Debug("garbage collection", "memoryLimitBytes", limit, "gogc", gogc)
	} else {
		log.Debug("garbage collection", "memoryLimitBytes", limit, "factor", gcFactor, "leastRoomBytes", minGCRoom)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var pacing sync.WaitGroup
	pacing.Go(func() { paceGC(ctx, budget, time.Tick(budgetInterval), gogc == "") })
	return func() {
		cancel()
		pacing.Wait()
	}
}

func paceGC(ctx context.Context, budget *memoryBudget, budgetTicks <-chan time.Time, setsGOGC bool) {
	pacer, heapTicks := gcPacer{}, time.Tick(gcInterval)
	for {
		if setsGOGC && pacer.follow(heapSizes()) {
			debug.SetGCPercent(pacer.percent)
		}
		select {
		case <-ctx.Done():
			return
		case <-heapTicks:
		case <-budgetTicks:
			budget.refresh()
		}
	}
}

// gcPacer is the GOGC in force, and the live heap of the last collection that was seen.
type gcPacer struct {
	percent int
	live    uint64
}

// follow reports whether it has changed the percentage. It decides once for each collection, because the scannable bytes include all
// garbage since then. That garbage would otherwise postpone its own collection.
func (p *gcPacer) follow(live, scannable uint64) bool {
	if p.percent > 0 && live == p.live {
		return false
	}
	p.live = live
	percent := gcPercent(live, scannable)
	if !changed(p.percent, percent) {
		return false
	}
	p.percent = percent
	return true
}

// changed reports whether the new percentage differs enough. Setting it stops the process for a moment.
func changed(current, percent int) bool {
	return max(current, percent)-min(current, percent) > current*gcStep/100
}

// gcPercent returns GOGC for a heap with that many live bytes, of which the collector scans scannable.
func gcPercent(live, scannable uint64) int {
	live = max(live, minLiveBytes)
	room := max(minGCRoom, gcFactor*min(live, scannable))
	return int(max(1, room*100/live))
}

// heapSizes returns the live heap as of the last collection, and the bytes of the present heap that may hold pointers.
func heapSizes() (live, scannable uint64) {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/heap:bytes"}}
	metrics.Read(samples)
	return samples[0].Value.Uint64(), samples[1].Value.Uint64()
}
