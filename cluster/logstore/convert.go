package logstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"
)

// Conversion is the result of Convert.
type Conversion struct {
	From, To string // the kinds of the old and the new store
	// FirstIndex and LastIndex are 0 if the log is empty.
	FirstIndex, LastIndex uint64
	Entries               uint64
	Bytes                 int64 // the total size of the entries' data
	Done                  bool  // true once the directory's log is of the kind that the field To names
}

// conversion is one run of Convert.
type conversion struct {
	Conversion
	dir            string
	o              Options
	progress       func(bytes int64)
	source, target Store
	// movedOut is set just before the old log is renamed. From then on, the new log must be kept even after an error.
	movedOut bool
}

// Convert moves the log of a stopped node into a store of the kind o.Kind. Before the new log replaces the old one, Convert
// verifies the copy by reading back every entry, the term and the vote. After a crash, the directory has either the complete
// old log or the complete new one.
//
// With o.ReadOnly, Convert only verifies the log. It calls progress with the size of each entry that it has copied or
// verified.
func Convert(dir string, o Options, progress func(bytes int64)) (Conversion, error) {
	if paths[o.Kind] == "" {
		return Conversion{}, fmt.Errorf("cannot convert a log to %q; use %s or %s", o.Kind, Bolt, WAL)
	}
	unlock, err := lockDir(dir, unix.LOCK_EX)
	if err != nil {
		return Conversion{}, err
	}
	defer unlock()
	has, err := KindIn(dir)
	if err != nil {
		return Conversion{}, err
	}
	if has == "" {
		return Conversion{}, fmt.Errorf("%s is not an initialized data directory; check --data-dir", dir)
	}
	c := &conversion{Conversion: Conversion{From: has, To: o.Kind}, dir: dir, o: o, progress: progress}
	for _, step := range c.steps() {
		if err = step(); err != nil {
			err = fmt.Errorf("convert the log in %s: %w", dir, err)
			break
		}
	}
	giveUp := err != nil && !c.movedOut
	return c.Conversion, errors.Join(err, c.close(giveUp))
}

func (c *conversion) steps() []func() error {
	switch {
	case c.o.ReadOnly:
		return []func() error{c.open, c.verifySource}
	case c.From == c.To:
		return []func() error{c.open, c.verifySource, c.clean}
	default:
		return []func() error{c.open, c.openTarget, c.copy, c.openTarget, c.verify, c.moveOut, c.moveIn, c.clean}
	}
}

// open opens the old log. It fails while a node runs in the directory.
func (c *conversion) open() (err error) {
	c.source, err = openIn(c.dir, c.From, c.o)
	return err
}

// verifySource reads and counts all entries of the old log.
func (c *conversion) verifySource() error { return c.each(func(*raft.Log) error { return nil }) }

// openTarget creates the new log next to the old one. A second call closes the new log, and opens it again as a node would.
func (c *conversion) openTarget() (err error) {
	path := filepath.Join(c.dir, paths[c.To]+convertedSuffix)
	if c.target != nil {
		err = c.target.Close()
	} else if c.To == WAL {
		err = buildWAL(path, c.o)
	}
	if err == nil {
		c.target, err = openAt(path, c.To, c.o)
	}
	return err
}

// moveOut renames the old log. If the process ends after that, the next Open finishes the conversion.
func (c *conversion) moveOut() error {
	if err := errors.Join(c.target.Close(), SyncDir(c.dir)); err != nil {
		return err
	}
	c.target = nil
	c.movedOut = true
	old := filepath.Join(c.dir, paths[c.From])
	return errors.Join(os.Rename(old, old+replacedSuffix), SyncDir(c.dir))
}

// moveIn gives the new log its final name.
func (c *conversion) moveIn() error {
	_, err := locate(c.dir, c.To, false)
	return err
}

// clean removes the old log. That log is useless as a backup: a node that went back to it would forget its later votes.
func (c *conversion) clean() error {
	c.Done = true
	return removeConverted(c.dir)
}

// close closes both logs. If giveUp is true, it also removes the unfinished new log.
func (c *conversion) close(giveUp bool) (err error) {
	if c.target != nil {
		err = c.target.Close()
	}
	if c.source == nil {
		return err
	}
	if giveUp && !c.o.ReadOnly {
		err = errors.Join(err, removeConverted(c.dir))
	}
	return errors.Join(err, c.source.Close())
}
