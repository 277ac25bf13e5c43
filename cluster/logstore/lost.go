package logstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync/atomic"
)

// ErrLost means that a file which the node needs for its next start was deleted or replaced. The node would not notice that
// without an explicit check, because writes to an open file still succeed after the file was deleted.
var ErrLost = errors.New("was deleted or replaced while this node was running")

// Lost returns an [ErrLost] for a path. cause may be nil.
func Lost(path string, cause error) error {
	var detail string
	if cause != nil && !errors.Is(cause, fs.ErrNotExist) {
		detail = " (" + cause.Error() + ")"
	}
	return fmt.Errorf("%s %w%s; if the files were only moved, put them back and start the node. "+
		"Otherwise keep the remaining files, and replace the node while a majority of the others is healthy. "+
		"For a single-node cluster, restore the latest backup", path, ErrLost, detail)
}

// FileChecker is a store that can tell whether the node would find the store's files at its next start.
type FileChecker interface {
	// CheckFiles returns an [ErrLost] if a file was deleted or replaced. Unless thorough is set, it takes a few
	// microseconds: see [DirCheck].
	CheckFiles(thorough bool) error
}

// DirCheck makes repeated checks of a directory's files cheap: it skips the check while the directory's modification time stays
// the same. So it misses a file that is changed in place. It also misses a second change to the directory within one tick of
// the file system's clock. A thorough check is never skipped, so it finds both.
//
// A DirCheck is safe for concurrent use, and its zero value is ready to use.
type DirCheck struct {
	passed atomic.Pointer[fs.FileInfo] // the directory as it was just before a check that passed; nil at first
}

// Run calls the function check, and returns its result. If dir has not changed since that function last succeeded, Run skips
// the call and returns nil, unless thorough is set.
func (c *DirCheck) Run(dir string, thorough bool, check func() error) error {
	now, err := os.Stat(dir)
	if err != nil {
		return Lost(dir, err)
	}

	was := c.passed.Load()
	unchanged := was != nil && os.SameFile(*was, now) && (*was).ModTime().Equal(now.ModTime())
	if unchanged && !thorough {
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
	opened fs.FileInfo // the file's identity and size when it was opened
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

// checkName returns an ErrLost if the name no longer leads to this file, or if the file is shorter than when it was opened.
func (f namedFile) checkName() error {
	if now, err := os.Stat(f.Name()); err != nil || !os.SameFile(f.opened, now) || now.Size() < f.opened.Size() {
		return Lost(f.Name(), err)
	}
	return nil
}

// boltFile is a second, read-only handle of a bbolt database. The store uses it to notice that the file was deleted or
// replaced. The method check is safe for concurrent use.
type boltFile struct {
	namedFile
	pageBytes int64
	latest    atomic.Uint64 // the highest transaction id that check has recorded; it never decreases
}

// The offsets of the page size and of the transaction id in a meta page of bbolt.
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

// check returns an ErrLost if the file was deleted or replaced. It also detects an older copy that was written over the
// file, because both meta pages of such a copy have a lower transaction id.
func (f *boltFile) check() error {
	if err := f.checkName(); err != nil {
		return err
	}

	seen := f.latest.Load() // before the reads, so that a concurrent commit cannot make the file look old
	var has uint64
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

// commit runs a transaction, and checks the file before and after it. The check before is needed because bbolt may panic on
// a file that was overwritten.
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
