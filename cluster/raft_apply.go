package cluster

import (
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"runtime/debug"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/internal/diskmutex"
	"github.com/syllecta/syllecta/cluster/internal/raftwrap"
	"github.com/syllecta/syllecta/cluster/internal/snaplog"
	"github.com/syllecta/syllecta/cluster/internal/snapstore"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/fsm/store"
	"github.com/syllecta/syllecta/internal/generation"
)

// applier is raft's view of the state machine (raft.FSM). Raft calls it from one goroutine, which owns eventVersion,
// results, halted and restoreErr. Any goroutine may read the embedded State.
type applier struct {
	*State
	loader    loader
	logs      *raftwrap.Log
	snapshots *snapshotStore
	metrics   *metrics
	memory    func() Memory // Config.Memory
	// pace slows down the writing of a snapshot; nil writes at full speed.
	pace *snapstore.Pace
	// interrupted returns an error if the loading of a snapshot should end.
	interrupted func() error
	// The mutex `changing` is held while a log entry or a step of the method tidy changes the state machine, and while
	// onApply reads the state machine. Waiting goroutines get the mutex in order of arrival. Take it before State.mu.
	changing     diskmutex.Mutex
	compaction   snaplog.Compaction
	eventVersion uint64       // the machine's event version when eventsChanged was checked last
	results      []fsm.Result // of the last entry

	// onApply receives each entry in log order, on raft's goroutine. The next entry overwrites the results. onRestore
	// receives the index of each installed snapshot.
	onApply   func(index, term uint64, e fsm.Entry, results []fsm.Result)
	onRestore func(index uint64)
	fatal     func(error)
	halted    bool
	// restoreErr is the reason why Restore rejected a snapshot. It is kept here because raft does not pass that error on if
	// it occurs while raft starts.
	restoreErr error
}

var errHalted = errors.New("this node has stopped applying log entries")

func newApplier(r *clusterView, clock *clusterClock, logs *raftwrap.Log, snapshots *snapshotStore, m *metrics,
	config fsm.Config) *applier {
	state := &State{
		clusterView: r, clock: clock, machine: fsm.New(config), eventsChanged: make(chan struct{}, 1), slots: newReadSlots(0),
	}
	state.applied.init()
	state.generation.Store(generation.New())
	r.latest.Store(state.machine.Directory())
	a := &applier{
		State: state, loader: loader{config: config}, interrupted: func() error { return nil },
		logs: logs, snapshots: snapshots, metrics: m,
	}
	a.resetListing()
	return a
}

// verifyCommand verifies the data of a log entry without applying it. It returns no error for an entry from a newer release.
// Refusing such an entry is left to the state machine, which does so when the entry is applied.
func verifyCommand(data []byte) error {
	if err := fsm.VerifyEntry(data); !errors.Is(err, fsm.ErrUnsupported) {
		return err
	}
	return nil
}

func fsmConfig() fsm.Config { return fsm.Config{HashSeed: maphash.MakeSeed()} }

// Apply implements raft.FSM. It passes the fsm.Result of each command to onApply instead of returning it, because these
// results must reach the proposer even if raft has given up on the proposer's call.
func (a *applier) Apply(log *raft.Log) any {
	if log.Type != raft.LogCommand {
		return nil
	}
	// An error of Await is not reported here, because logstore.Guard reports it.
	if a.halted || a.logs.Await(log.Index) != nil {
		a.halted = true
		return errHalted
	}
	if err := a.apply(log); err != nil {
		if errors.Is(err, fsm.ErrUnsupported) {
			err = fmt.Errorf("%w; run a release of syllecta that supports it", err)
		}
		a.halt(fmt.Errorf("stopped at an entry that cannot be applied: %w", err))
		return errHalted
	}
	return nil
}

// halt stops applying entries for good, and reports err as fatal.
func (a *applier) halt(err error) {
	a.halted = true
	a.fatal(err)
}

func (a *applier) apply(log *raft.Log) (err error) {
	defer a.catch(&err)
	defer a.changing.Take()()
	if err := a.read(func(m *fsm.Machine) { a.warm(m, log.Data) }); err != nil {
		return err
	}

	a.mu.Lock()
	start := time.Now()
	a.digests.before(log.Index, a.machine.Digest())
	e, results, err := a.machine.ApplyInto(a.results, log.Index, log.Term, log.Data)
	a.results = results
	if errors.As(err, new(store.Failure)) { // the entry is half applied
		a.fail(err)
	}
	// A snapshot that was restored from a backup does not count as committed at first. The entry just applied is committed
	// and follows that snapshot, so the snapshot is committed too.
	if a.uncommitted != nil {
		a.snapshots.Committed(a.uncommitted)
		a.uncommitted = nil
	}
	took := time.Since(start)
	a.mu.Unlock()
	a.metrics.applySeconds.Observe(took.Seconds())
	if err != nil {
		return err
	}

	a.clusterView.latest.Store(a.machine.Directory())
	a.noteEvents()
	if a.machine.ErasedIndex() == log.Index {
		a.snapshots.erasures.Note()
	}
	a.compaction.Applied(log)
	// Advance the applied index before the results are delivered. A follower may catch up to that index right after a client
	// got its response, and the index must then include this entry.
	a.applied.advance(log.Index)
	a.clock.raise(e.TimestampMs)
	a.onApply(log.Index, log.Term, e, results)
	return nil
}

// Snapshot implements raft.FSM.
func (a *applier) Snapshot() (raft.FSMSnapshot, error) {
	if a.halted {
		return nil, errHalted
	}
	// The state was restored from a backup, and no entry follows the restored snapshot yet. So the log ends just before that
	// snapshot. In this situation raft (1.8.0) asks for a new snapshot regardless of its threshold, although there is
	// nothing new to save.
	if a.uncommitted != nil {
		return nil, raft.ErrNothingNewToSnapshot
	}
	var p *snaplog.Persister
	var err error
	// The method capture locks the state exclusively, because another goroutine may be capturing the state for a backup.
	failure := a.capture(func(m *fsm.Machine) {
		start := time.Now()
		p, err = a.snapshots.Capture(m, a.rows.Load())
		a.metrics.captureSeconds.Observe(time.Since(start).Seconds())
	})
	if err = errors.Join(failure, err); err != nil {
		if p != nil {
			p.Release()
		}
		return nil, err
	}
	p.Attach(a.snapshots.Store, a.pace, a.metrics.persistSeconds, a.compaction.Mark())
	return p, nil
}

// resetListing invalidates the cursors that ListLocks has returned.
func (a *applier) resetListing() {
	l := newListing()
	a.listing.Store(&l)
}

// Restore implements raft.FSM. The new state is complete and verified before it replaces the old.
func (a *applier) Restore(rc io.ReadCloser) error {
	a.restoreErr = a.installSnapshot(rc)
	return a.restoreErr
}

// installSnapshot replaces the state by the one that rc contains.
func (a *applier) installSnapshot(rc io.ReadCloser) error {
	defer rc.Close()
	m, size, err := a.load(rc)
	if err != nil {
		return err
	}
	a.compaction.Restored(size)
	// A scrub rewrites the node's files in order to remove erased data. One may have begun with the old state while the new
	// state was arriving, so ask for another.
	if a.snapshots.Serving() {
		a.snapshots.erasures.Note()
	}
	a.noteEvents()
	a.resetListing()
	a.onRestore(m.Index())
	a.applied.advance(m.Index())
	if size > snaplog.CheapSnapshot {
		debug.FreeOSMemory() // returns the memory of the old state, and the garbage from reading the new one
	}
	return nil
}

// replace makes m and its rows the current state, and returns the old rows. The parameter epoch is the epoch of the old
// state. An epoch is a number that is raised by a restore or a recovery. If m has another epoch, the cluster clock restarts
// at the time of m. Otherwise the clock only moves forward. The caller holds State.mu.
func (a *applier) replace(m *fsm.Machine, rows *snapstore.Rows, epoch uint64) (old *snapstore.Rows) {
	// The directory and the rows are read without the lock. So the generation ends first, and the next one begins last.
	if !continuesState(m, a.Directory(), epoch) {
		a.Generation().End()
		defer a.generation.Store(generation.Restored())
	}
	if m.Epoch() == epoch {
		a.clock.raise(m.ClockMs())
	} else {
		a.clock.restart(m.ClockMs())
	}
	a.uncommitted = nil
	if restored := a.snapshots.Restored(); restored != nil && restored.Index == m.Index() {
		a.staleness.replaced(m.Index())
		a.uncommitted = restored
	}
	// Raft (1.8.0) installs a leader's snapshot even if it is older than the state, for example after a lost response.
	if a.applied.rewind(m.Index()) {
		a.staleness.replaced(m.Index())
	}
	a.snapshots.Loaded()
	a.machine = m
	a.digests = digestLog{from: m.Index()}
	a.clusterView.latest.Store(m.Directory())
	return a.rows.Swap(rows)
}

// noteEvents notifies the code that delivers events, if events or sources have changed since the last call.
func (a *applier) noteEvents() {
	version := a.machine.EventVersion()
	if version == a.eventVersion {
		return
	}
	a.eventVersion = version
	select {
	case a.eventsChanged <- struct{}{}:
	default: // the last value was not received yet
	}
}

// machineWhileApplying returns the machine without a lock. Only onApply may use it, on raft's goroutine.
func (a *applier) machineWhileApplying() *fsm.Machine { return a.machine }
