package cluster

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"sync/atomic"
	"syscall"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/syllecta/syllecta/cluster/internal/rowstore"
	"github.com/syllecta/syllecta/cluster/internal/snaplog"
	"github.com/syllecta/syllecta/cluster/internal/snapstore"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/snapshot"
)

// snapshotStore manages a node's snapshots. Raft calls the methods of the embedded Store, which handles the snapshots'
// effect on the log. The field `files` handles the snapshots' files. Those files may still contain data that a person has
// erased. The field `erasures` tracks such data until the node has rewritten the files, which is called a scrub.
type snapshotStore struct {
	*snaplog.Store
	files    *snapstore.Store
	erasures *erasures
	// freeing is set while the node takes a snapshot in order to free disk space. That snapshot may use the last free space.
	freeing atomic.Bool
}

// openSnapshots opens the snapshots of a data directory, and removes the unfinished files that a crash has left. It returns
// an error if the newest snapshot is damaged.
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
		Help: "Snapshots that this node failed to write or receive since its last successful one; 0 after ten minutes without a failure.",
	}, func() float64 {
		count, _ := s.Failures(FactsWindow)
		return float64(count)
	})
}

// liveRowsDir holds the row stores of a running node, which are the on-disk stores of its results and events.
//
// The node removes the directory when it starts. Rows are useful only together with the locks of the same log index, and the
// locks were in memory and are lost. Only a checkpoint, which is a snapshot with a copy of the row store, has both.
const liveRowsDir = "rows"

// loader creates state machines. If mkdir is nil, they keep their rows in memory.
type loader struct {
	config  fsm.Config
	options rowstore.Options
	mkdir   func() (string, error) // makes the directory of a store
}

// scratchLoader returns a loader for temporary state machines. It puts their row stores beside the snapshots in dir, or into
// the system's temporary directory if dir is not writable. If such a store fails, the caller gets an error, and the process
// keeps running.
func scratchLoader(dir string, memory Memory) loader {
	return loader{config: fsmConfig(), options: rowstore.Options{MemoryBudget: memory.Budget}, mkdir: func() (string, error) {
		path, err := snapstore.Scratch(dir)
		if errors.Is(err, os.ErrPermission) || errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.EROFS) {
			return snapstore.Scratch("")
		}
		return path, err
	}}
}

// openRows creates a row store. If the parameter from is not nil, the store begins with the rows of that snapshot.
func (l loader) openRows(from *snapstore.Snapshot) (fsm.Config, *snapstore.Rows, error) {
	if l.mkdir == nil {
		return l.config, nil, nil
	}
	dir, err := l.mkdir()
	if err != nil {
		return l.config, nil, fmt.Errorf("create the store of results and events: %w", err)
	}
	open := snapstore.OpenRows
	if from != nil {
		open = from.OpenRows
	}
	rows, err := open(dir, l.options)
	l.config.Disk = rows
	return l.config, rows, err
}

// empty returns the state of a new cluster. The caller must close the rows.
func (l loader) empty() (*fsm.Machine, *snapstore.Rows, error) {
	config, rows, err := l.openRows(nil)
	if err != nil {
		return nil, nil, err
	}
	return fsm.New(config), rows, nil
}

// load reads a state machine from r, which is either a snapshot that raft has opened or the content of a portable snapshot.
// If the function watch is not nil, it wraps the reader of the state, and load reads through that wrapper. The caller must
// close the rows.
func (l loader) load(r io.Reader, watch func(io.Reader, *snapstore.Rows) io.Reader) (m *fsm.Machine, _ *snapstore.Rows, err error) {
	if wrapper, ok := r.(raft.ReadCloserWrapper); ok {
		r = wrapper.WrappedReadCloser()
	}
	stored, _ := r.(*snapstore.Snapshot)
	read := fsm.Restore
	if stored != nil {
		if r, err = stored.State(); err != nil {
			return nil, nil, err
		}
		if stored.IsCheckpoint() {
			read = fsm.Open
		}
	}

	config, rows, err := l.openRows(stored)
	if err != nil {
		return nil, nil, err
	}
	if watch != nil {
		r = watch(r, rows)
	}
	sr, err := snapshot.NewReader(r)
	if err == nil {
		m, err = read(config, sr)
	}
	if err != nil {
		rows.Close()
		return nil, nil, err
	}
	return m, rows, nil
}

// memoryGuardReader reads a snapshot that is being installed. When the old and the new state together no longer fit into
// memory, it drops the old state. That loses nothing, because the snapshot that replaces the old state is on disk. Before it
// drops the state, it locks State.mu, and leaves it to applier.load to unlock that mutex.
type memoryGuardReader struct {
	r    io.Reader
	a    *applier
	rows *snapstore.Rows // of the new state
	read int64
	// memory is estimated from the bytes read, because a measurement would lag by one garbage collection.
	memory  Memory
	dropped bool
}

// maxStateGrowth is roughly the highest ratio between the memory that a state needs and the size of its snapshot. The ratio
// is highest for a state that contains only locks.
const maxStateGrowth = 2

func (c *memoryGuardReader) Read(p []byte) (int, error) {
	if err := c.a.interrupted(); err != nil {
		return 0, err
	}
	n, err := c.r.Read(p)
	c.read += int64(n)
	// A snapshot has the locks first, and then the rows. Locks take memory, but rows go to the disk. So stop counting once
	// the first rows have been written.
	if c.rows == nil || !c.rows.Written() {
		c.memory.Used += maxStateGrowth * int64(n)
	}
	if !c.dropped && c.memory.Reaches(MemoryFullPercent) && c.a.machine.Index() > 0 {
		c.a.setDropped(new(c.a.outline()))
		c.a.mu.Lock()
		c.a.machine = fsm.New(c.a.loader.config)
		c.dropped = true
		c.a.rows.Swap(nil).Close()
		runtime.GC()
	}
	return n, err
}

// load replaces the state by the one in a snapshot, and returns the size of the snapshot's state.bin. If loading fails, the
// old state stays. But if the old state was already dropped to free memory, the node stops.
func (a *applier) load(r io.Reader) (*fsm.Machine, int64, error) {
	epoch := a.machine.Epoch()
	guard := &memoryGuardReader{a: a}
	if a.memory != nil {
		guard.memory = a.memory()
	}
	m, rows, err := a.loader.load(r, func(state io.Reader, rows *snapstore.Rows) io.Reader {
		guard.r = state
		guard.rows = rows
		return guard
	})

	if !guard.dropped { // otherwise the guard has taken the lock
		a.mu.Lock()
	}
	switch {
	case err == nil:
		old := a.replace(m, rows, epoch)
		defer old.Close()
	case guard.dropped:
		a.failed.Store(true) // no read may mistake the empty state for the cluster's
		a.staleness.replaced(math.MaxUint64)
		a.halt(fmt.Errorf("discarded the state to load a snapshot, but cannot read the snapshot: %w", err))
	}
	a.mu.Unlock()
	a.setDropped(nil)
	return m, guard.read, err
}

// newestConfiguration returns the members as of the snapshot from which raft starts. Without a snapshot, there are none.
func (s *snapshotStore) newestConfiguration() (raft.Configuration, error) {
	all, err := s.List()
	if err != nil {
		return raft.Configuration{}, fmt.Errorf("list the snapshots: %w", err)
	}
	if len(all) == 0 {
		return raft.Configuration{}, nil
	}
	return all[0].Configuration, nil
}
