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

// roomForWrites repeats a write that found no space, after freeing some.
type roomForWrites struct{ make func() }

// write runs do. After an error for which again returns true, it frees space and runs do once more.
func (r *roomForWrites) write(again func(error) bool, do func() error) error {
	err := do()
	if err != nil && r.make != nil && again(err) {
		r.make()
		err = do()
	}
	return err
}

// walFiles are the segments' files. It implements types.VFS in the place of raft-wal's own, which allocates all of a
// segment when it makes it, in one step that cannot be repeated, and lets everybody read it.
type walFiles struct {
	room     *roomForWrites
	ops      *operations
	segments openSegmentFiles
	readOnly bool
	ends     map[string]int64 // of what is whole in files that are not to be mended, by path
	remover  segmentRemover
	opened   atomic.Bool // raft-wal has opened the log
	tail     *walFile    // the last segment; raft-wal's lock for writes guards it
	// sealUpTo makes a segment that begins at or before that index end with its next write, see Sealer.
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

// Delete implements types.VFS. The file is no part of the log any more. What raft-wal deletes when it opens the log may
// be what was made when a crash came, before the segment's id was used up: a new segment may get the same name, so it is
// gone before anything is written. Later the ids have been used up.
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

// OpenReader implements types.VFS. The reader of the last segment gets its writer's file, whose name may lead to another by now.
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
	file := &walFile{segmentFile: f, room: w.room}
	if err := file.zeros.open(path, f.opened.Size()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	w.tail = file
	return file, nil
}

// walFile is a segment that is open for writing.
type walFile struct {
	*segmentFile
	room     *roomForWrites
	zeros    zerosAhead
	reserved int64 // up to where there is space for sure, if there are no zeros
}

// WriteAt implements io.WriterAt. It is safe to repeat after any error, because the same bytes go to the same place. A
// write that found no space was never flushed, so nothing relies on it.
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
	if err := f.checkEnd(); err != nil { // afterwards the new end would hide an older copy
		return 0, err
	}
	err = f.room.write(OutOfSpace, func() error {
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

// reserve allocates space for a write, and for later ones if the disk has enough.
func (f *walFile) reserve(from, to int64) error {
	if to <= f.reserved {
		return nil
	}
	ahead := min((to+walReserveBytes-1)/walReserveBytes*walReserveBytes, f.zeros.full)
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

// Sync implements types.WritableFile. The file's name and size are on disk since it was made.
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
	if errors.Is(err, fs.ErrNotExist) && end == 0 { // it would have been made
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

// walFiler is a types.SegmentFiler that adds the file name to errors, and opens segments without an index.
type walFiler struct {
	*segment.Filer
	files *walFiles
}

// Create implements types.SegmentFiler.
func (f *walFiler) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	return f.watch(info)(f.Filer.Create(info))
}

// RecoverTail implements types.SegmentFiler.
func (f *walFiler) RecoverTail(info types.SegmentInfo) (types.SegmentWriter, error) {
	return f.watch(info)(f.Filer.RecoverTail(info))
}

func (f *walFiler) watch(info types.SegmentInfo) func(types.SegmentWriter, error) (types.SegmentWriter, error) {
	return func(w types.SegmentWriter, err error) (types.SegmentWriter, error) {
		if err != nil {
			return nil, ofSegment(info, err)
		}
		s, r := &sealingWriter{filer: f, info: info, writer: w}, types.SegmentReader(w)
		s.reader.Store(&r)
		s.last.Store(w.LastIndex())
		return s, nil
	}
}

// Open implements types.SegmentFiler. Releases up to 0.6.0 wrote no index for a segment that ended early. Its entries are found
// like those of the last segment.
func (f *walFiler) Open(info types.SegmentInfo) (types.SegmentReader, error) {
	if info.IndexStart == 0 {
		return f.RecoverTail(info)
	}
	r, err := f.Filer.Open(info)
	return r, ofSegment(info, err)
}

func ofSegment(info types.SegmentInfo, err error) error {
	if err != nil {
		return fmt.Errorf("segment %s: %w", segment.FileName(info), err)
	}
	return nil
}
