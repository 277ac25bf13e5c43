package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/syllecta/syllecta/cluster/internal/snapstore"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/fsm/store"
)

// Export is a reader that converts a checkpoint from a node's data directory into a portable snapshot, which is the form
// that Inspect and Restore accept. The conversion happens while the Export is read. An Export stays readable even if the
// node removes the checkpoint meanwhile.
type Export struct {
	meta     snapstore.Meta
	rows     *snapstore.Rows
	captured *fsm.Snapshot
	size     int64 // in bytes; 0 until the Export has been read to its end

	stream io.Reader // nil at the beginning
	stop   func()    // stops the goroutine that writes stream; nil if there is none
	read   int64     // the position, in bytes
}

// ExportCheckpoint verifies and opens a checkpoint. path is the checkpoint's directory or its state.bin. For any other path,
// ExportCheckpoint returns nil and no error. The caller must close the Export.
func ExportCheckpoint(ctx context.Context, path string) (_ *Export, err error) {
	if path, err = filepath.Abs(path); err != nil {
		return nil, err
	}
	if filepath.Base(path) == snapstore.StateFile {
		path = filepath.Dir(path)
	}
	if !snapstore.IsCheckpoint(path) {
		return nil, nil
	}
	stored, err := snapstore.OpenPath(path)
	if err != nil {
		return nil, err
	}
	defer stored.Close()
	m, rows, err := scratchLoader(filepath.Dir(path), Memory{}).load(stored, nil)
	if err != nil {
		return nil, err
	}
	e := &Export{meta: stored.Meta, rows: rows}
	if err := errors.Join(stored.VerifyTables(ctx, rows), e.capture(m)); err != nil {
		return nil, errors.Join(err, e.Close())
	}
	return e, nil
}

func (e *Export) capture(m *fsm.Machine) (err error) {
	defer store.Catch(&err)
	e.captured = m.Snapshot()
	return nil
}

// Read implements io.Reader.
func (e *Export) Read(p []byte) (int, error) {
	if e.stream == nil {
		r, w := io.Pipe()
		var writing tasks
		writing.start(func() { w.CloseWithError(snapstore.WritePortable(w, e.meta, e.captured.Write)) })
		e.stream = r
		e.stop = func() {
			r.Close()
			writing.close()
		}
	}
	n, err := e.stream.Read(p)
	e.read += int64(n)
	if errors.Is(err, io.EOF) {
		e.size = e.read
	}
	return n, err
}

// Seek goes to the beginning or to the end, and nowhere else. To find the end, it may have to read everything.
func (e *Export) Seek(offset int64, whence int) (int64, error) {
	switch {
	case offset == 0 && whence == io.SeekStart:
		e.rewind()
		return 0, nil
	case offset == 0 && whence == io.SeekEnd && e.size > 0:
		e.rewind()
		e.stream = io.MultiReader()
		e.read = e.size
		return e.size, nil
	case offset == 0 && whence == io.SeekEnd:
		_, err := io.Copy(io.Discard, e)
		return e.size, err
	}
	return 0, fmt.Errorf("seek in a checkpoint: %w", errors.ErrUnsupported)
}

func (e *Export) rewind() {
	if e.stop != nil {
		e.stop()
	}
	e.stream = nil
	e.stop = nil
	e.read = 0
}

// Close removes the temporary files.
func (e *Export) Close() error {
	e.rewind()
	if e.captured != nil {
		e.captured.Close()
	}
	e.rows.Close()
	return nil
}
