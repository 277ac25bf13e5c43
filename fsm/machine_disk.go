package fsm

import (
	"encoding/binary"

	"github.com/syllecta/syllecta/fsm/store"
)

// Tidy does a bounded step of the cleanup that Apply leaves undone, and reports whether more remains. It removes the keys of
// expired records. It also finds long ranges of deleted rows in the event queues, so that scans can jump over them. No
// command's outcome depends on Tidy. It must not run concurrently with any other call.
func (m *Machine) Tidy() (more bool, err error) {
	defer store.Catch(&err)
	if !m.rows.Commit() {
		return false, nil
	}
	more = m.records.Sweep(m.clockMs)
	m.rows.Commit()
	return m.events.queues.rows.Survey() || more, nil
}

// Lookups returns the ids of the records that will probably be read from the disk when a log entry is applied. The entry
// need not be valid. Several calls may run at once.
func (m *Machine) Lookups(entry []byte) (ids []RecordID) {
	key := make([]byte, 0, 128)
	frames := entry[min(entryPrefixBytes, len(entry)):]
	for len(frames) >= commandHeaderBytes {
		size := commandHeaderBytes + int64(binary.LittleEndian.Uint32(frames[2:])) + commandCRCBytes
		if size > int64(len(frames)) {
			break
		}
		if t := CommandType(frames[0]); t == TypeClaim || t == TypeComplete {
			d := payloadOf(frames[:size])
			id := d.recordID()
			key = store.AppendKey(key[:0], id.tenant, id.scope, id.key)
			if d.err == nil && m.records.MayHave(m.hasher.Key(key)) {
				ids = append(ids, id.id())
			}
		}
		frames = frames[size:]
	}
	return ids
}

// Warm reads a record, so that it is in the disk's cache when a command needs it. Several calls may run at once.
func (m *Machine) Warm(id RecordID) (err error) {
	defer store.Catch(&err)
	key := m.hasher.Key(appendStoreKey(make([]byte, 0, 128), id))
	m.records.Peek(key, m.clockMs, new(Record))
	return nil
}

// FirstRow returns the key of the first row that the store reads when it looks up a record, or nil if the lookup reads no
// row. Several calls may run at once.
func (m *Machine) FirstRow(id RecordID) []byte {
	if len(id.Scope) > store.MaxScopeBytes {
		return nil
	}
	key := m.hasher.Key(appendStoreKey(make([]byte, 0, 128), id))
	return m.records.FirstRow(key)
}
