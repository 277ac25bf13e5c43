package rowstore

import (
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// watchedFS is a file system that reports operations which exceed Options.Deadline. The deadline applies separately to each
// read and to each operation on a path. Making a checkpoint or reading a row takes many such operations, and has no overall
// deadline. Writes are not watched here, but by the type `files`.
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
	return &watchedFile{opened, w.watch}, nil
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
	watch *watch
}

// Read implements vfs.File.
func (f *watchedFile) Read(p []byte) (int, error) {
	defer f.watch.begin("read a file").end()
	return f.File.Read(p)
}

// ReadAt implements vfs.File.
func (f *watchedFile) ReadAt(p []byte, at int64) (int, error) {
	defer f.watch.begin("read a file").end()
	return f.File.ReadAt(p, at)
}

// Prefetch implements vfs.File.
func (f *watchedFile) Prefetch(at, length int64) error {
	defer f.watch.begin("read a file").end()
	return f.File.Prefetch(at, length)
}
