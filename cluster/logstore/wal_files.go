package logstore

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// walReserveBytes is how much space a segment reserves at a time.
const walReserveBytes = 1 << 20

// spaceRetrier repeats a write that found the disk full, after freeing some space. All parts of a log share one.
type spaceRetrier struct {
	freeSpace func() // set by walStore.whenFull before the first write; if nil, no write is repeated
}

// write calls the function `do`. If that fails with an error for which retryable returns true, write frees some space and
// calls the function once more.
func (r *spaceRetrier) write(retryable func(error) bool, do func() error) error {
	err := do()
	if err != nil && r.freeSpace != nil && retryable(err) {
		r.freeSpace()
		err = do()
	}
	return err
}

// walFiles gives raft-wal access to the segments' files. It replaces raft-wal's own types.VFS, which has two drawbacks. That
// VFS allocates the whole segment when it creates the file, in one step that cannot be retried. It also makes the file
// readable for everybody.
//
// walFiles has no lock of its own. The fields segments and remover have their own locks, and raft-wal's write lock guards
// the field tail. The other fields are atomic, or are constant once raft-wal opens the log.
type walFiles struct {
	retrier  *spaceRetrier
	ops      *operations
	segments openSegmentFiles
	readOnly bool
	// ends maps the path of each scanned segment to the offset at which the segment's intact part ends. walCheck fills the
	// map. A read-only log cannot repair a segment, so it hides the bytes after that offset.
	ends    map[string]int64
	remover segmentRemover
	opened  atomic.Bool // raft-wal has opened the log
	tail    *walFile    // the last segment
	// sealUpTo is a log index. If the current segment begins at or before this index, the next write seals the segment, so
	// that later entries go into a new file. See Sealer.
	sealUpTo atomic.Uint64
}

// ListDir implements types.VFS.
func (*walFiles) ListDir(dir string) (names []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}

// Create implements types.VFS. The file was made when the segment became part of the log, see walMeta.CommitState.
func (w *walFiles) Create(dir, name string, _ uint64) (types.WritableFile, error) {
	return w.OpenWriter(dir, name)
}

// Delete implements types.VFS. raft-wal calls it for a file that is no longer part of the log.
//
// Once the log is open, the id of a deleted segment is never used again, so Delete removes the file in the background. That
// is not safe while raft-wal is still opening the log. The file may then be a segment that was created just before a crash,
// and whose id was never recorded in the metadata. A new segment may get the same id and file name, so Delete removes the
// file at once.
func (w *walFiles) Delete(dir, name string) error {
	path := filepath.Join(dir, name)
	w.segments.forget(func(f *segmentFile) bool { return f.Name() == path })
	switch {
	case w.readOnly:
		return nil
	case !w.opened.Load():
		return os.Remove(path)
	}
	w.remover.remove(path)
	return nil
}

// OpenReader implements types.VFS. For the last segment, it returns the file that is already open for writing. It does not
// open the path again, because the file at that path may have been replaced meanwhile.
func (w *walFiles) OpenReader(dir, name string) (types.ReadableFile, error) {
	if w.tail != nil && w.tail.Name() == filepath.Join(dir, name) {
		return w.tail, nil
	}
	f, err := w.segments.open(filepath.Join(dir, name), os.O_RDONLY, w.ops)
	if err != nil {
		return nil, err
	}
	return f, nil
}

// OpenWriter implements types.VFS.
func (w *walFiles) OpenWriter(dir, name string) (types.WritableFile, error) {
	path := filepath.Join(dir, name)
	if w.readOnly {
		return openUnchanged(path, w.ends[path])
	}
	f, err := w.segments.open(path, os.O_RDWR, w.ops)
	if err != nil {
		return nil, err
	}
	file := &walFile{segmentFile: f, retrier: w.retrier}
	if err := file.zeros.open(path, f.opened.Size()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	w.tail = file
	return file, nil
}

// walFile is a segment that is open for writing. raft-wal's write lock serialises the writes, and so it also guards the
// field reserved.
type walFile struct {
	*segmentFile
	retrier *spaceRetrier
	zeros   zerosAhead
	// reserved is the offset up to which disk space is allocated. It matters only for a write beyond the zeros that
	// zerosAhead has written, because those zeros already occupy their space.
	reserved int64
}

// WriteAt implements io.WriterAt. It is safe to repeat after any error, because the same bytes go to the same offset. A
// write that found the disk full was never flushed, so nothing relies on it.
func (f *walFile) WriteAt(p []byte, at int64) (n int, err error) {
	to := at + int64(len(p))
	write := func(allocated bool) error {
		if !allocated {
			if err := f.reserve(at, to); err != nil {
				return err
			}
		}
		n, err = f.File.WriteAt(p, at)
		return err
	}

	// Check whether an older copy of the file has overwritten the segment. checkEnd detects that by reading back the last
	// bytes that were written. So it must run before this write: afterwards it would find the new bytes, and miss the
	// damage.
	if err := f.checkEnd(); err != nil {
		return 0, err
	}
	err = f.retrier.write(OutOfSpace, func() error {
		return f.ops.do("write a segment", func() error { return f.zeros.write(to, write) })
	})
	if err == nil {
		f.wrote(p, at)
	}
	return n, err
}

// Close implements io.Closer.
func (f *walFile) Close() error {
	return errors.Join(f.ops.do("flush a segment", f.zeros.close), f.segmentFile.Close())
}

// reserve allocates space for a write. If the disk has enough free space, reserve also allocates ahead for later writes, up
// to the next multiple of walReserveBytes.
func (f *walFile) reserve(from, to int64) error {
	if to <= f.reserved {
		return nil
	}
	roundedUp := (to + walReserveBytes - 1) / walReserveBytes * walReserveBytes
	ahead := min(roundedUp, f.zeros.size)
	err := f.allocate(from, max(to, ahead))
	if OutOfSpace(err) {
		err = f.allocate(from, to)
	}
	return err
}

func (f *walFile) allocate(from, to int64) error {
	if err := preallocate(f.File, from, to); err != nil {
		return &fs.PathError{Op: "allocate", Path: f.Name(), Err: err}
	}
	f.reserved = to
	return nil
}

// Sync implements types.WritableFile. It flushes only the data, because the file's name and size were flushed at its
// creation.
func (f *walFile) Sync() error {
	return f.ops.do("flush a segment", func() error { return flushData(f.File) })
}

// unchangedFile is a segment that may only be read, up to the end of its intact part.
type unchangedFile struct {
	*io.SectionReader
	io.Closer
}

func openUnchanged(path string, end int64) (types.WritableFile, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) && end == 0 { // a new segment, whose file a read-only log does not create
		return &unchangedFile{io.NewSectionReader(nil, 0, 0), io.NopCloser(nil)}, nil
	}
	if err != nil {
		return nil, err
	}
	return &unchangedFile{io.NewSectionReader(f, 0, end), f}, nil
}

var errReadOnly = errors.New("the log is open for reading only")

// WriteAt implements io.WriterAt.
func (*unchangedFile) WriteAt([]byte, int64) (int, error) { return 0, errReadOnly }

// Sync implements types.WritableFile.
func (*unchangedFile) Sync() error { return errReadOnly }

// walFiler is a types.SegmentFiler that adds the file name to errors. It can also open segments that lack the index of their
// entries' offsets, see [walFiler.Open].
type walFiler struct {
	*segment.Filer
	files *walFiles
}

// Create implements types.SegmentFiler.
func (f *walFiler) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	w, err := f.Filer.Create(info)
	if err != nil {
		return nil, ofSegment(info, err)
	}
	return f.newSealingWriter(info, w), nil
}

// RecoverTail implements types.SegmentFiler.
func (f *walFiler) RecoverTail(info types.SegmentInfo) (types.SegmentWriter, error) {
	w, err := f.Filer.RecoverTail(info)
	if err != nil {
		return nil, ofSegment(info, err)
	}
	return f.newSealingWriter(info, w), nil
}

func (f *walFiler) newSealingWriter(info types.SegmentInfo, w types.SegmentWriter) *sealingWriter {
	s := &sealingWriter{filer: f, info: info, writer: w}
	reader := types.SegmentReader(w)
	s.reader.Store(&reader)
	s.last.Store(w.LastIndex())
	return s
}

// Open implements types.SegmentFiler. A sealed segment normally ends with an index of its entries' offsets. Releases up to
// 0.6.0 wrote no such index if they ended a segment before it was full. Open finds the entries of such a segment by scanning
// it, as raft-wal does with the last segment.
func (f *walFiler) Open(info types.SegmentInfo) (types.SegmentReader, error) {
	if info.IndexStart == 0 {
		return f.RecoverTail(info)
	}
	r, err := f.Filer.Open(info)
	return r, ofSegment(info, err)
}

// ofSegment adds the segment's file name to an error. It returns nil for nil.
func ofSegment(info types.SegmentInfo, err error) error {
	if err != nil {
		return fmt.Errorf("segment %s: %w", segment.FileName(info), err)
	}
	return nil
}
