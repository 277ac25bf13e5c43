package snaplog

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/syllecta/syllecta/cluster/internal/diskmutex"
	"github.com/syllecta/syllecta/cluster/internal/snapstore"
	"github.com/syllecta/syllecta/fsm"
)

// Persister writes a captured state into a sink; it implements raft.FSMSnapshot.
type Persister struct {
	captured *fsm.Snapshot
	// rows is a copy of the on-disk store of saved results and events. It is nil for a portable snapshot, which has the
	// whole state in one file. The field `captured` then includes the saved results and events.
	rows *snapstore.Checkpoint

	// Attach sets the next four fields for a running node. Without them, the snapshot is written at full speed, and neither
	// its duration nor its size is reported.
	pace      *snapstore.Pace
	seconds   prometheus.Observer // observes how long the writing takes
	persisted func(bytes int64)   // receives the size of state.bin when the snapshot is durable
	// After Persist has written a snapshot, raft records the new snapshot, compacts the log, and then calls Release. The
	// mutex `ending` is locked from the end of the writing until Release, so that no other snapshot can be installed between
	// these steps.
	ending *diskmutex.Mutex

	release func() // unlocks the mutex `ending`; nil unless Persist has locked it
}

// Capture captures the state of m. Nothing else may use m during the call.
//
// The snapshot is normally a checkpoint, which keeps results and events in separate files. Capture makes a portable snapshot
// instead, with the whole state in one file, in three cases: the parameter rows is nil, the state is still below feature
// level 5 because the node is replaying an old log, or the file system has no hard links.
func (s *Store) Capture(m *fsm.Machine, rows *snapstore.Rows) (*Persister, error) {
	if rows == nil || !m.Directory().HasLevel(fsm.Level5) || !s.files.CanLink() {
		return &Persister{captured: m.Snapshot()}, nil
	}
	if s.files.Full() {
		return nil, s.failures.note(snapstore.ErrNoRoom)
	}
	captured, err := m.Checkpoint()
	if err != nil {
		return nil, s.failures.note(err)
	}
	return &Persister{captured: captured, rows: s.files.Checkpoint(rows)}, nil
}

// Attach prepares p for use in a running node whose snapshot store is s. The parameter pace slows down the writing, and the
// observer `seconds` gets the time that the writing took. The function `persisted` is called with the size of state.bin once
// the snapshot is durable.
func (p *Persister) Attach(s *Store, pace *snapstore.Pace, seconds prometheus.Observer, persisted func(bytes int64)) {
	p.pace = pace
	p.seconds = seconds
	p.persisted = persisted
	p.ending = &s.restored.ending
}

// Persist implements raft.FSMSnapshot. It runs concurrently with the state machine's Apply.
func (p *Persister) Persist(into raft.SnapshotSink) error {
	start := time.Now()
	sink := into.(*snapshotSink)
	content := snapstore.Content{Meta: snapstore.Meta(sink.meta), State: p.captured.Write, Rows: p.rows}
	bytes, err := sink.store.files.Write(sink.SnapshotSink, content, p.pace)
	p.discard()
	if err != nil {
		return errors.Join(fmt.Errorf("write a snapshot: %w", sink.store.failures.note(err)), sink.Cancel())
	}
	end := sink.Close
	if p.ending != nil {
		p.release = p.ending.Take()
		end = sink.end
	}
	if err := end(); err != nil {
		return err
	}
	p.rows.Saved()
	if p.seconds != nil {
		p.seconds.Observe(time.Since(start).Seconds())
	}
	if p.persisted != nil {
		p.persisted(bytes)
	}
	return nil
}

func (p *Persister) discard() {
	p.captured.Close()
	p.rows.Discard()
}

// Release implements raft.FSMSnapshot.
func (p *Persister) Release() {
	p.discard()
	if p.release != nil {
		p.release()
	}
}
