package fsm

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/syllecta/syllecta/fsm/store"
	"github.com/syllecta/syllecta/snapshot"
)

// There are two kinds of snapshots. A portable snapshot contains the whole state. A checkpoint leaves out the saved results
// and the events. These are rows in the key-value store on disk, and the code that owns the Machine must copy that store to
// go with the checkpoint.

// ErrRowsApart means that a snapshot is a checkpoint, and lacks the results and events.
var ErrRowsApart = errors.New("the file is only part of a node's checkpoint; the results and events are in the directory next to it")

var appliedRow = []byte{store.KindSummary, 'a'}

// applied returns the value to store in appliedRow: the index of the last applied entry, and the hash of the state. Open
// compares the stored value with the one for the state that it has read, to check that the rows belong to that state.
func (p *progress) applied() []byte {
	return binary.AppendUvarint(binary.AppendUvarint(nil, p.index), p.digest)
}

// Checkpoint commits all rows to the disk, and captures the rest of the state. It needs Level5, and the disk must have
// finished its work for the previous checkpoint. Checkpoint must not run concurrently with any other call. The caller must
// copy the disk's contents as they are when Checkpoint returns.
func (m *Machine) Checkpoint() (s *Snapshot, err error) {
	defer store.Catch(&err)
	if !m.directory.HasLevel(Level5) {
		return nil, fmt.Errorf("a checkpoint needs feature level %d", Level5)
	}
	m.records.Save()
	m.events.save(m.directory)
	m.rows.Set(appliedRow, m.applied())
	if !m.rows.Commit() {
		return nil, errors.New("the disk is still busy with the last checkpoint")
	}
	return m.capture(), nil
}

// Open reads a machine from a checkpoint. cfg.Disk must contain the checkpoint's rows. Open returns the same errors as
// Restore.
func Open(cfg Config, r *snapshot.Reader) (_ *Machine, err error) {
	defer store.Catch(&err)
	m := New(cfg)
	s := sectionReader{m: m, checkpoint: true, takeLock: m.takeLock, takeRecord: func([]byte) error {
		return fmt.Errorf("%w: a record in a checkpoint", ErrMalformed)
	}}
	if err := s.readAll(r); err != nil {
		return nil, fmt.Errorf("open a checkpoint: %w", err)
	}
	if applied, _ := m.rows.Get(appliedRow); !s.rowsApart || !bytes.Equal(applied, m.applied()) {
		return nil, fmt.Errorf("open a checkpoint: %w: its results and events do not match index %d", ErrMalformed, m.index)
	}
	m.records.Load()
	m.events.load(m.directory)
	return m, nil
}

// writeRowsApart marks a checkpoint, so that no reader mistakes it for a complete state that has no records.
func (s *Snapshot) writeRowsApart(w *snapshot.Writer) error {
	if s.rows != nil {
		return nil
	}
	return w.Append([]byte{1})
}

func (s *sectionReader) readRowsApart(f *codec) error {
	if !s.checkpoint {
		return fmt.Errorf("%w: %w", ErrMalformed, ErrRowsApart)
	}
	f.bool(&s.rowsApart, "rows apart")
	return f.finish()
}
