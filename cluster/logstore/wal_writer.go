package logstore

import (
	"sync/atomic"

	"github.com/hashicorp/raft-wal/types"
)

// sealingWriter is a types.SegmentWriter that replaces raft-wal's writer by a reader once the segment is sealed. raft-wal would keep
// the writer until the segment is deleted, with a buffer as large as its largest write.
type sealingWriter struct {
	filer  *walFiler
	info   types.SegmentInfo
	writer types.SegmentWriter // nil once the segment is sealed

	// GetLog and LastIndex run beside the writes.
	reader atomic.Pointer[types.SegmentReader]
	last   atomic.Uint64
}

func (w *sealingWriter) GetLog(index uint64) (*types.PooledBuffer, error) {
	return (*w.reader.Load()).GetLog(index)
}

func (w *sealingWriter) LastIndex() uint64 { return w.last.Load() }

func (w *sealingWriter) Close() error { return (*w.reader.Load()).Close() }

func (w *sealingWriter) Append(entries []types.LogEntry) error {
	if w.writer == nil { // the next segment could not be made
		return types.ErrSealed
	}
	err := w.writer.Append(entries)
	w.last.Store(w.writer.LastIndex())
	return err
}

// Sealed is called after each successful Append.
func (w *sealingWriter) Sealed() (full bool, index uint64, err error) {
	full, index, err = w.writer.Sealed()
	if full = full || w.info.BaseIndex <= w.filer.files.sealUpTo.Load(); full && err == nil {
		index, err = w.ForceSeal()
	}
	return full, index, err
}

func (w *sealingWriter) ForceSeal() (index uint64, err error) {
	if w.writer == nil {
		return w.info.IndexStart, nil
	}
	if index, err = w.writer.ForceSeal(); err != nil {
		return 0, err
	}
	w.info.IndexStart, w.info.MaxIndex = index, w.LastIndex()
	r, err := w.filer.Open(w.info)
	if err == nil {
		w.reader.Store(&r)
		w.writer = nil
	}
	return index, err
}
