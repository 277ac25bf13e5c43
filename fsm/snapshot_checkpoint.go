package fsm

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/syllecta/syllecta/fsm/store"
	"github.com/syllecta/syllecta/snapshot"
)

// A portable snapshot has the whole state. A checkpoint leaves out what is in rows: the machine's owner copies its disk instead.

// ErrRowsApart means that a snapshot is a checkpoint, and lacks the results and events.
var ErrRowsApart = errors.New("the file is a part of a node's checkpoint, whose results and events are in the directory beside it")

var appliedRow = []byte{store.KindSummary, 'a'}

// applied is the value of appliedRow. It ties the rows to the rest of the state.
func (p *progress) applied() []byte {
	return binary.AppendUvarint(binary.AppendUvarint(nil, p.index), p.digest)
}

// Checkpoint commits all rows, and captures the rest of the state. It needs Level5 and a disk that is ready, and must not run beside
// any other call. The owner must copy the disk as it is now.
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

// Open reads a machine from a checkpoint. The disk of cfg must have the rows that belong to it. Its errors are those of Restore.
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
		return nil, fmt.Errorf("open a checkpoint: %w: the rows are not those of index %d", ErrMalformed, m.index)
	}
	m.records.Load()
	m.events.load(m.directory)
	return m, nil
}

// writeRowsApart marks a checkpoint, so that nobody takes it for a state without records.
func (s *Snapshot) writeRowsApart(w *snapshot.Writer) error {
	if s.rows != nil {
		return nil
	}
	return w.Append([]byte{1})
}

func (s *sectionReader) readRowsApart(d *decoder) error {
	if !s.checkpoint {
		return fmt.Errorf("%w: %w", ErrMalformed, ErrRowsApart)
	}
	s.rowsApart = d.bool("rows apart")
	return d.finish()
}

// Tidy takes a bounded step of the work that entries leave over, and reports whether there is more. It removes the keys of
// expired records, and finds the gaps in the queues of events. It changes no result, and must not run beside any other call.
func (m *Machine) Tidy() (more bool, err error) {
	defer store.Catch(&err)
	if !m.rows.Commit() {
		return false, nil
	}
	more = m.records.Sweep(m.clockMs)
	m.rows.Commit()
	return m.events.queues.rows.Survey() || more, nil
}

// Lookups returns the records that a log entry will probably read from the disk. The entry need not be valid. Several calls may
// run at once.
func (m *Machine) Lookups(entry []byte) (ids []RecordID) {
	key := make([]byte, 0, 128)
	for frames := entry[min(entryPrefixBytes, len(entry)):]; len(frames) >= commandHeaderBytes; {
		size := commandHeaderBytes + int64(binary.LittleEndian.Uint32(frames[2:])) + commandCRCBytes
		if size > int64(len(frames)) {
			break
		}
		if t := CommandType(frames[0]); t == TypeClaim || t == TypeComplete {
			d := payloadOf(frames[:size])
			id := d.recordID()
			if key = store.AppendKey(key[:0], id.tenant, id.scope, id.key); d.err == nil && m.records.MayHave(m.hasher.Key(key)) {
				ids = append(ids, id.id())
			}
		}
		frames = frames[size:]
	}
	return ids
}

// Warm reads a record, so that the disk has it at hand. Several calls may run at once.
func (m *Machine) Warm(id RecordID) (err error) {
	defer store.Catch(&err)
	m.records.Peek(m.hasher.Key(appendStoreKey(make([]byte, 0, 128), id)), m.clockMs, new(Record))
	return nil
}

// FirstRow returns the row that a lookup of a record reads first, or nil if it reads none. Several calls may run at once.
func (m *Machine) FirstRow(id RecordID) []byte {
	if len(id.Scope) > store.MaxScopeBytes {
		return nil
	}
	return m.records.FirstRow(m.hasher.Key(appendStoreKey(make([]byte, 0, 128), id)))
}
