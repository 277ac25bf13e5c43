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
)

// applier is raft's view of the state machine (raft.FSM). Raft calls it from one goroutine; reads come from any.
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
	// changing is held to change the machine, and while onApply reads it. Those who wait for it take turns.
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
	// restoreErr is why a snapshot was rejected. Raft does not return that error when it starts.
	restoreErr error
}

var errHalted = errors.New("this node has stopped applying")

func newApplier(r *roster, clock *clusterClock, logs *raftwrap.Log, snapshots *snapshotStore, m *metrics, config fsm.Config) *applier {
	state := &State{roster: r, clock: clock, machine: fsm.New(config), eventsChanged: make(chan struct{}, 1), slots: newReadSlots(0)}
	state.applied.init()
	r.latest.Store(state.machine.Directory())
	a := &applier{State: state, loader: loader{config: config}, interrupted: func() error { return nil }, logs: logs, snapshots: snapshots, metrics: m}
	a.resetListing()
	return a
}

// verifyCommand verifies the data of a log entry without applying it. It accepts an entry of a later release, which the
// state machine refuses later.
func verifyCommand(data []byte) error {
	if err := fsm.VerifyEntry(data); !errors.Is(err, fsm.ErrUnsupported) {
		return err
	}
	return nil
}

func fsmConfig() fsm.Config { return fsm.Config{HashSeed: maphash.MakeSeed()} }

// Apply implements raft.FSM. The results go to onApply instead of the return value, because they must arrive even if
// raft has given up on the call.
func (a *applier) Apply(log *raft.Log) any {
	if log.Type != raft.LogCommand {
		return nil
	}
	if a.halted || a.logs.Await(log.Index) != nil { // the store's guard reports the error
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

// halt ends the applying.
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
	if a.uncommitted != nil { // a committed entry follows it
		a.snapshots.Committed(a.uncommitted)
		a.uncommitted = nil
	}
	took := time.Since(start)
	a.mu.Unlock()
	a.metrics.applySeconds.Observe(took.Seconds())
	if err != nil {
		return err
	}
	a.roster.latest.Store(a.machine.Directory())
	a.noteEvents()
	if a.machine.ErasedIndex() == log.Index {
		a.snapshots.erasures.Note()
	}
	a.compaction.Applied(log)
	a.applied.advance(log.Index) // before the results are delivered: a follower that catches up after a response must not miss the entry
	a.clock.raise(e.TimestampMs)
	a.onApply(log.Index, log.Term, e, results)
	return nil
}

// Snapshot implements raft.FSM.
func (a *applier) Snapshot() (raft.FSMSnapshot, error) {
	if a.halted {
		return nil, errHalted
	}
	if a.uncommitted != nil { // raft (1.8.0) asks whatever its threshold, if the log ends just before the snapshot
		return nil, raft.ErrNothingNewToSnapshot
	}
	var p *snaplog.Persister
	var err error
	failure := a.capture(func(m *fsm.Machine) { // a backup may be captured at the same time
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
	if a.snapshots.Serving() { // a scrub may have begun with the old state while this one arrived
		a.snapshots.erasures.Note()
	}
	a.roster.latest.Store(m.Directory())
	a.noteEvents()
	a.resetListing()
	a.onRestore(m.Index())
	a.applied.advance(m.Index())
	if size > snaplog.CheapSnapshot {
		debug.FreeOSMemory() // of the old state and of reading the new one
	}
	return nil
}

// replace puts m in the place of the old state, which had that epoch. The caller holds the lock.
func (a *applier) replace(m *fsm.Machine, epoch uint64) {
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
	a.snapshots.Loaded()
	a.machine = m
	a.digests = digestLog{from: m.Index()}
}

// noteEvents tells the delivery of events that events or sources have changed.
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
