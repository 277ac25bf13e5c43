package cluster

import (
	"log/slog"
	"path/filepath"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/syllecta/syllecta/cluster/internal/snaplog"
	"github.com/syllecta/syllecta/cluster/internal/snapstore"
)

// snapshotStore is the snapshots of a node: what they mean for the log, their files, and the erasures that a scrub must remove
// from them. Raft uses the methods of the embedded store.
type snapshotStore struct {
	*snaplog.Store
	files    *snapstore.Store
	erasures *erasures
	freeing  atomic.Bool // the coming checkpoint gives disk back, so it may take the last free space
}

// openSnapshots opens the snapshots of a data directory, and removes what a crash has left unfinished. It returns an error if the
// newest one is damaged.
func openSnapshots(dir string, log *slog.Logger) (*snapshotStore, error) {
	if err := snapstore.RemoveUnfinished(filepath.Join(dir, spoolPattern)); err != nil {
		return nil, err
	}
	files, found, err := snapstore.Open(dir, log, storeLogger(log))
	if err != nil {
		return nil, err
	}
	erasures := openErasures(filepath.Join(dir, erasedFile), log)
	return &snapshotStore{Store: snaplog.New(files, found, erasures, log), files: files, erasures: erasures}, nil
}

func (s *snapshotStore) failuresGauge() prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "syllecta_snapshot_consecutive_failures",
		Help: "Snapshots that this node could not write or receive since its last complete one; 0 if none has failed for ten minutes.",
	}, func() float64 {
		count, _ := s.Failures(FactsWindow)
		return float64(count)
	})
}
