package cluster

import (
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// maxSnapshotErrorBytes bounds the text that each reply to a ping carries.
const maxSnapshotErrorBytes = 300

// snapshotFailures counts the snapshots that a node could not write or receive since its last complete one. Without snapshots its
// log grows until the disk is full.
type snapshotFailures struct {
	mu    sync.Mutex
	count int64
	last  time.Time
	cause string
}

// note counts err unless it is nil, and returns it.
func (f *snapshotFailures) note(err error) error {
	if err == nil {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	cause, _, _ := strings.Cut(err.Error(), "\n")
	f.count, f.last, f.cause = f.count+1, time.Now(), strings.ToValidUTF8(cause[:min(len(cause), maxSnapshotErrorBytes)], "")
	return err
}

func (f *snapshotFailures) reset() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.count = 0
}

// get returns the count and the last cause. It returns 0 if no snapshot has failed within FactsWindow: the node needs none then.
func (f *snapshotFailures) get() (count int64, cause string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.count == 0 || time.Since(f.last) > FactsWindow {
		return 0, ""
	}
	return f.count, f.cause
}

func (f *snapshotFailures) gauge() prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "syllecta_snapshot_consecutive_failures",
		Help: "Snapshots that this node could not write or receive since its last complete one; 0 if none has failed for ten minutes.",
	}, func() float64 {
		count, _ := f.get()
		return float64(count)
	})
}
