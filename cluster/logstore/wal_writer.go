package logstore

import (
	"sync/atomic"

	"github.com/hashicorp/raft-wal/types"
)

// sealingWriter is a types.SegmentWriter that replaces raft-wal's writer by a reader once the segment is sealed (closed for
// writes). Otherwise raft-wal would keep the writer until the segment is deleted, and the writer holds a buffer as large as its
// largest write.
//
// raft-wal calls Append, Sealed and ForceSeal under its write lock, so that lock guards the fields info and writer. GetLog and
// LastIndex run concurrently with those calls, and use only the atomic fields.
type sealingWriter struct {
	filer  *walFiler
	info   types.SegmentInfo
	writer types.SegmentWriter // nil once the segment is sealed

	reader atomic.Pointer[types.SegmentReader] // never nil: first the writer itself, then the reader that replaces it
	last   atomic.Uint64                       // the writer's last index, updated after each Append
}

func (w *sealingWriter) GetLog(index uint64) (*types.PooledBuffer, error) {
	return (*w.reader.Load()).GetLog(index)
}

func (w *sealingWriter) LastIndex() uint64 { return w.last.Load() }

func (w *sealingWriter) Close() error { return (*w.reader.Load()).Close() }

func (w *sealingWriter) Append(entries []types.LogEntry) error {
	if w.writer == nil { // the segment is sealed, and raft-wal could not create the next one
		return types.ErrSealed
	}
	err := w.writer.Append(entries)
	w.last.Store(w.writer.LastIndex())
	return err
}

// Sealed reports whether the segment is sealed, and the offset at which the segment's index begins. raft-wal calls it after
// each successful Append, so Sealed has two more jobs. It seals the segment early if walStore.Seal has asked for that, and
// it replaces the writer of a full segment by a reader.
func (w *sealingWriter) Sealed() (full bool, index uint64, err error) {
	full, index, err = w.writer.Sealed()
	full = full || w.info.BaseIndex <= w.filer.files.sealUpTo.Load()
	if full && err == nil {
		index, err = w.ForceSeal()
	}
	return full, index, err
}

// ForceSeal seals the segment, replaces the writer by a reader, and returns the offset of the segment's index.
func (w *sealingWriter) ForceSeal() (index uint64, err error) {
	if w.writer == nil {
		return w.info.IndexStart, nil
	}
	if index, err = w.writer.ForceSeal(); err != nil {
		return 0, err
	}

	w.info.IndexStart = index
	w.info.MaxIndex = w.LastIndex()
	r, err := w.filer.Open(w.info)
	if err == nil {
		w.reader.Store(&r)
		w.writer = nil
	}
	return index, err
}
