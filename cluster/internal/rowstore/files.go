package rowstore

import (
	"context"
	"errors"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// files is the file system that Pebble uses. It applies Options.Deadline to the writes of flushes and compactions, and frees
// space when a write finds the disk full.
type files struct {
	vfs.FS
	db *DB
}

// Create implements vfs.FS.
func (f files) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	d := f.db
	// Only flushes and compactions count as writing a table. When Pebble copies a table into a checkpoint, it names no
	// category.
	table := Immutable(name) && category != vfs.WriteCategoryUnspecified
	if table && d.health.Err() != nil {
		// The store has failed or is closing. Block until its files begin to close: if Create returned an error earlier,
		// Pebble would retry the flush immediately and for ever.
		<-d.shut
		return nil, ErrClosed
	}
	var created vfs.File
	err := d.write("create a file", func() (err error) {
		created, err = f.FS.Create(name, category)
		return err
	})
	if err != nil {
		return nil, err
	}
	return &file{created, d, table}, nil
}

// OpenDir implements vfs.FS.
func (f files) OpenDir(name string) (vfs.File, error) {
	dir, err := f.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return &file{File: dir, db: f.db}, nil
}

// Unwrap implements vfs.FS.
func (f files) Unwrap() vfs.FS { return f.FS }

// write runs the function `do` within Options.Deadline. If that function finds the disk full, write calls Options.FreeSpace
// and tries once more.
func (d *DB) write(what string, do func() error) error {
	call := d.watch.begin(what)
	defer call.end()
	err := do()
	if outOfSpace(err) && d.options.FreeSpace != nil {
		call.resume()
		d.options.FreeSpace()
		call.resume()
		err = do()
	}
	return err
}

func outOfSpace(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// file is a file that Pebble writes.
type file struct {
	vfs.File
	db    *DB
	table bool
}

// Write implements vfs.File.
func (f *file) Write(p []byte) (written int, err error) {
	if f.table && f.db.health.Err() != nil {
		return 0, context.Cause(f.db.health) // so that Close does not wait for a whole compaction
	}
	err = f.db.write("write a file", func() error {
		n, err := f.File.Write(p[written:])
		written += n
		return err
	})
	return written, err
}

// Sync implements vfs.File. Unlike a write, a failed sync is never retried. The kernel may have dropped the unwritten pages,
// so a second sync could succeed although the data is lost.
func (f *file) Sync() error {
	defer f.db.watch.begin("sync a file").end()
	return f.File.Sync()
}

// SyncData implements vfs.File.
func (f *file) SyncData() error {
	defer f.db.watch.begin("sync a file").end()
	return f.File.SyncData()
}

// SyncTo implements vfs.File.
func (f *file) SyncTo(length int64) (fullSync bool, err error) {
	defer f.db.watch.begin("sync a file").end()
	return f.File.SyncTo(length)
}
