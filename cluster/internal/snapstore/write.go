package snapstore

import (
	"context"
	"io"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/logstore"
	"github.com/syllecta/syllecta/snapshot"
)

// Content holds the parts of a snapshot that this node takes of its own state.
type Content struct {
	Meta  Meta
	State func(*snapshot.Writer) error // writes the sections of the state
	Rows  *Checkpoint                  // nil for a portable snapshot, which has the whole state in state.bin
}

// Write writes a snapshot into a sink that this store has created. The parameter pace limits the speed, and nil means full
// speed. Write returns the size of state.bin.
func (s *Store) Write(into raft.SnapshotSink, c Content, pace *Pace) (size int64, err error) {
	h := head{Meta: c.Meta}
	path := s.pathOf(into)
	if pace == nil {
		pace = &Pace{context.Background(), func() bool { return true }}
	}
	if c.Rows != nil {
		if h.files, err = c.Rows.moveTo(pace.Ctx, filepath.Join(path, rowsDir)); err != nil {
			return 0, err
		}
		if err := logstore.SyncDir(path); err != nil {
			return 0, err
		}
	}
	paced := pace.writer(into, filepath.Join(path, StateFile))
	err = h.writeWith(paced, c.State)
	return paced.close(), err
}

// WritePortable writes the state.bin of a portable snapshot to dst. That one file holds the whole state.
func WritePortable(dst io.Writer, meta Meta, state func(*snapshot.Writer) error) error {
	return head{Meta: meta}.writeWith(dst, state)
}

func (h head) writeWith(dst io.Writer, state func(*snapshot.Writer) error) error {
	w, err := h.write(dst)
	if err != nil {
		return err
	}
	if err := state(w); err != nil {
		return err
	}
	return w.Close()
}
