package cluster

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"runtime"
	"syscall"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/internal/rowstore"
	"github.com/syllecta/syllecta/cluster/internal/snapstore"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/snapshot"
)

// liveRowsDir has the stores of a running node. A start removes it: only a checkpoint has rows and locks at the same index.
const liveRowsDir = "rows"

// loader makes state machines. Without mkdir, they keep their rows in memory.
type loader struct {
	config  fsm.Config
	options rowstore.Options
	mkdir   func() (string, error) // makes the directory of a store
}

// scratchLoader makes machines that last for one task. Their stores lie among the snapshots in dir, or in the system's temporary
// directory if that cannot be written. Their failures reach the caller as errors.
func scratchLoader(dir string, memory Memory) loader {
	return loader{config: fsmConfig(), options: rowstore.Options{MemoryBudget: memory.Budget}, mkdir: func() (string, error) {
		path, err := snapstore.Scratch(dir)
		if errors.Is(err, os.ErrPermission) || errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.EROFS) {
			return snapstore.Scratch("")
		}
		return path, err
	}}
}

// openRows makes a store, with the rows of a snapshot if there is one.
func (l loader) openRows(from *snapstore.Snapshot) (fsm.Config, *snapstore.Rows, error) {
	if l.mkdir == nil {
		return l.config, nil, nil
	}
	dir, err := l.mkdir()
	if err != nil {
		return l.config, nil, fmt.Errorf("make a store of results and events: %w", err)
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

// load reads a snapshot that raft has opened, or the content of a portable one. It reads the state through watch, unless that
// is nil. The caller must close the rows.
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

// crowdedReader reads a snapshot that is being installed. When the new state stops fitting beside the old one, it drops the old
// one, and keeps the state locked from then on. Nothing is lost by that, because the snapshot is on disk.
type crowdedReader struct {
	r       io.Reader
	a       *applier
	rows    *snapstore.Rows // of the new state
	read    int64
	memory  Memory // an estimate, because a measurement lags by one garbage collection
	dropped bool
}

// maxStateGrowth is about how many times larger than its snapshot a state is at most: one of nothing but locks.
const maxStateGrowth = 2

func (c *crowdedReader) Read(p []byte) (int, error) {
	if err := c.a.interrupted(); err != nil {
		return 0, err
	}
	n, err := c.r.Read(p)
	c.read += int64(n)
	if c.rows == nil || !c.rows.Written() { // the locks come first; what follows them goes to the disk
		c.memory.Used += maxStateGrowth * int64(n)
	}
	if !c.dropped && c.memory.Reaches(MemoryFullPercent) && c.a.machine.Index() > 0 {
		c.a.setDropped(new(c.a.outline()))
		c.a.mu.Lock()
		c.a.machine, c.dropped = fsm.New(c.a.loader.config), true
		c.a.rows.Swap(nil).Close()
		runtime.GC()
	}
	return n, err
}

// load replaces the state by the one in a snapshot, and returns the size of its state.bin. If that fails, the old state stays, or
// the node stops.
func (a *applier) load(r io.Reader) (*fsm.Machine, int64, error) {
	epoch := a.machine.Epoch()
	crowded := &crowdedReader{a: a}
	if a.memory != nil {
		crowded.memory = a.memory()
	}
	m, rows, err := a.loader.load(r, func(state io.Reader, rows *snapstore.Rows) io.Reader {
		crowded.r, crowded.rows = state, rows
		return crowded
	})
	if !crowded.dropped {
		a.mu.Lock()
	}
	switch {
	case err == nil:
		a.replace(m, epoch)
		defer a.rows.Swap(rows).Close()
	case crowded.dropped:
		a.failed.Store(true) // no read may take the empty state for the cluster's
		a.staleness.replaced(math.MaxUint64)
		a.halt(fmt.Errorf("dropped the state to make room for a snapshot that cannot be read: %w", err))
	}
	a.mu.Unlock()
	a.setDropped(nil)
	return m, crowded.read, err
}
