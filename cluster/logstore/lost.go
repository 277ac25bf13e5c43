package logstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync/atomic"
)

// ErrLost means that a file which the next start needs was deleted or replaced. A process goes on writing to an open file that has
// lost its name, and gets no error.
var ErrLost = errors.New("was deleted or replaced while this node ran")

// Lost returns an [ErrLost] for a path. cause may be nil.
func Lost(path string, cause error) error {
	var detail string
	if cause != nil && !errors.Is(cause, fs.ErrNotExist) {
		detail = " (" + cause.Error() + ")"
	}
	return fmt.Errorf("%s %w%s; if the files were only moved, put them back and start the node. Otherwise keep what is left, and "+
		"replace the node while a majority of the others is healthy. A cluster of one node needs its latest backup", path, ErrLost, detail)
}

// FileChecker is a store that can tell whether the next start would find its files.
type FileChecker interface {
	// CheckFiles returns an [ErrLost] if not. Unless thorough is set, it takes a few microseconds: see [DirCheck].
	CheckFiles(thorough bool) error
}

// DirCheck spares the check of a directory's files while no name in the directory changes. So it misses a file that is changed in
// place, and a change within the same tick of the file system's clock as the one before. A thorough check finds both.
type DirCheck struct{ passed atomic.Pointer[fs.FileInfo] }

// Run returns the result of check, or nil if dir is as it was when check passed last.
func (c *DirCheck) Run(dir string, thorough bool, check func() error) error {
	now, err := os.Stat(dir)
	if err != nil {
		return Lost(dir, err)
	}
	if was := c.passed.Load(); !thorough && was != nil && os.SameFile(*was, now) && (*was).ModTime().Equal(now.ModTime()) {
		return nil
	}
	if err := check(); err != nil {
		return err
	}
	c.passed.Store(&now)
	return nil
}

// namedFile is an open file that must keep its name, and never gets shorter.
type namedFile struct {
	*os.File
	opened fs.FileInfo
}

func openNamed(path string, flag int) (namedFile, error) {
	f, err := os.OpenFile(path, flag, 0)
	if err != nil {
		return namedFile{}, err
	}
	info, err := f.Stat()
	if err != nil {
		return namedFile{}, errors.Join(err, f.Close())
	}
	keepAccessTime(f)
	return namedFile{f, info}, nil
}

func (f namedFile) checkName() error {
	if now, err := os.Stat(f.Name()); err != nil || !os.SameFile(f.opened, now) || now.Size() < f.opened.Size() {
		return Lost(f.Name(), err)
	}
	return nil
}

// boltFile is the file of a bbolt database, opened a second time.
type boltFile struct {
	namedFile
	pageBytes int64
	latest    atomic.Uint64 // the highest transaction that the file has had
}

// Where a meta page of bbolt has the size of a page, and its transaction.
const boltPageBytesAt, boltTransactionAt = 24, 64

func openBoltFile(path string) (*boltFile, error) {
	named, err := openNamed(path, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	var size [4]byte
	if _, err := named.ReadAt(size[:], boltPageBytesAt); err != nil {
		return nil, errors.Join(err, named.Close())
	}
	f := &boltFile{namedFile: named, pageBytes: int64(binary.NativeEndian.Uint32(size[:]))}
	if err := f.check(); err != nil {
		return nil, errors.Join(err, named.Close())
	}
	return f, nil
}

// check also finds an older copy that was written over the file.
func (f *boltFile) check() error {
	if err := f.checkName(); err != nil {
		return err
	}
	seen, has := f.latest.Load(), uint64(0)
	for page := range int64(2) {
		var id [8]byte
		if _, err := f.ReadAt(id[:], page*f.pageBytes+boltTransactionAt); err != nil {
			return Lost(f.Name(), err)
		}
		has = max(has, binary.NativeEndian.Uint64(id[:]))
	}
	if has < seen {
		return Lost(f.Name(), nil)
	}
	f.latest.CompareAndSwap(seen, has)
	return nil
}

// commit runs a transaction between two checks. bbolt may panic at a file that is not the one it knows.
func (f *boltFile) commit(ops *operations, transaction func() error) error {
	return ops.doIn(f.Name(), "commit to "+f.opened.Name(), func() error {
		if err := f.check(); err != nil {
			return err
		}
		if err := transaction(); err != nil {
			return err
		}
		return f.check()
	})
}
