package rowstore

import (
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// watchedFS is a file system that reports failed reads of tables, and operations which exceed Options.Deadline. The deadline
// applies separately to each read and to each operation on a path. Making a checkpoint or reading a row takes many such
// operations, and has no overall deadline. Writes are not watched here, but by the type `files`.
type watchedFS struct {
	vfs.FS
	watch *watch
}

// Open implements vfs.FS.
func (w watchedFS) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	defer w.watch.begin("open a file").end()
	opened, err := w.FS.Open(name, options...)
	if err != nil {
		return nil, err
	}
	return &watchedFile{opened, name, w.watch}, nil
}

// OpenDir implements vfs.FS.
func (w watchedFS) OpenDir(name string) (vfs.File, error) {
	defer w.watch.begin("open a directory").end()
	return w.FS.OpenDir(name)
}

// Link implements vfs.FS.
func (w watchedFS) Link(from, to string) error {
	defer w.watch.begin("link a file").end()
	return w.FS.Link(from, to)
}

// MkdirAll implements vfs.FS.
func (w watchedFS) MkdirAll(dir string, mode fs.FileMode) error {
	defer w.watch.begin("create a directory").end()
	return w.FS.MkdirAll(dir, mode)
}

// List implements vfs.FS.
func (w watchedFS) List(dir string) ([]string, error) {
	defer w.watch.begin("list a directory").end()
	return w.FS.List(dir)
}

// Stat implements vfs.FS.
func (w watchedFS) Stat(name string) (vfs.FileInfo, error) {
	defer w.watch.begin("stat a file").end()
	return w.FS.Stat(name)
}

// Unwrap implements vfs.FS.
func (w watchedFS) Unwrap() vfs.FS { return w.FS }

// watchedFile is a file that Pebble reads.
type watchedFile struct {
	vfs.File
	path  string
	watch *watch
}

// Read implements vfs.File.
func (f *watchedFile) Read(p []byte) (int, error) {
	defer f.watch.begin("read a file").end()
	return f.File.Read(p)
}

// ReadAt implements vfs.File. A failed read makes the store fail before Pebble sees the error.
//
// That works around a defect of Pebble (2.1.7). When it cuts a table, determineLeftTableBounds and determineRightTableBounds
// in its excise.go seek the nearest key on each side, and ignore the iterator's error. After a failed read, Pebble therefore
// takes that side for empty, drops it, and reports success. Rows are then lost, and deleted rows come back. A wrong checksum
// needs no such care, because Pebble reports it to the listener DataCorruption in time.
//
// Pebble calls ReadAt only for tables, and only within their known size. So even io.EOF is a fault.
func (f *watchedFile) ReadAt(p []byte, at int64) (int, error) {
	defer f.watch.begin("read a file").end()
	n, err := f.File.ReadAt(p, at)
	if errors.Is(err, io.EOF) {
		f.watch.fail(fmt.Errorf("%s is damaged: the file ends too early: %w", f.path, err))
	} else if err != nil {
		f.watch.fail(fmt.Errorf("read a table: %w", err))
	}
	return n, err
}

// Prefetch implements vfs.File.
func (f *watchedFile) Prefetch(at, length int64) error {
	defer f.watch.begin("read a file").end()
	return f.File.Prefetch(at, length)
}
