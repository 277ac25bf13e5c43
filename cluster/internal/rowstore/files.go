package rowstore

import (
	"context"
	"errors"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// files is the file system as Pebble sees it. It watches the writes of flushes and compactions, and makes room for them.
type files struct {
	vfs.FS
	db *DB
}

// Create implements vfs.FS.
func (f files) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	d, table := f.db, Immutable(name) && category != vfs.WriteCategoryUnspecified // not the copy in a checkpoint
	if table && d.health.Err() != nil {
		// Pebble repeats a failed flush at once, and for ever.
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

// write watches do. If that finds no space, write frees some and repeats it once.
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

// Sync implements vfs.File. It is never repeated: after a failure, the kernel may have dropped the pages.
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
