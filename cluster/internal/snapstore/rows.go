package snapstore

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"

	"github.com/syllecta/syllecta/cluster/internal/rowstore"
	"github.com/syllecta/syllecta/fsm/store"
	"github.com/syllecta/syllecta/snapshot"
)

// DB has the methods of [rowstore.DB]. It is an interface in order to hide Pebble's types. Otherwise Go would compile
// Pebble's generic code again in every package that uses a node.
type DB interface {
	store.Disk
	store.Peeker
	PeekRecent(key []byte, n int) (value []byte, ok, known bool)

	Hold() (release func())
	Checkpoint(dir string) error
	KeepChecksums() (release func())
	Checksum(name string) (_ rowstore.Checksum, ok bool)

	CheckFiles()
	Cramped() bool
	Scrub(ctx context.Context, budget func() int64) error
	Stats() rowstore.Stats

	Close() error
	Closed() <-chan struct{}
}

// Rows is an open rowstore whose directory is removed when the store has closed.
type Rows struct {
	DB
	dir     string
	listed  atomic.Pointer[listing] // the files of the last checkpoint that became a snapshot; never nil
	written atomic.Bool             // whether Commit was called
}

// OpenRows opens the store in dir, which may be empty.
func OpenRows(dir string, o rowstore.Options) (*Rows, error) {
	db, err := rowstore.Open(dir, o)
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	r := &Rows{DB: db, dir: dir}
	r.listed.Store(new(listing))
	return r, nil
}

// Commit implements store.Disk.
func (r *Rows) Commit(writes []store.Write, dropped []store.Range) {
	r.written.Store(true)
	r.DB.Commit(writes, dropped)
}

// Written reports whether anything was committed.
func (r *Rows) Written() bool { return r.written.Load() }

// Close closes the store, and removes its directory once the last open read view of the store has ended. If the removal
// fails, the node's next start completes it. Close may be called on nil.
func (r *Rows) Close() {
	if r == nil {
		return
	}
	_ = r.DB.Close() // it has no error
	remove := func() {
		<-r.Closed()
		_ = os.RemoveAll(r.dir)
	}
	select {
	case <-r.Closed():
		remove()
	default:
		go remove()
	}
}

// Outdated returns the size of the table files that the live store has deleted, but that are still part of the last
// checkpoint.
func (r *Rows) Outdated() (bytes int64) {
	for _, f := range *r.listed.Load() {
		if _, err := os.Stat(filepath.Join(r.dir, f.Name)); rowstore.Immutable(f.Name) && errors.Is(err, os.ErrNotExist) {
			bytes += f.Size
		}
	}
	return bytes
}

// Checkpoint is a copy of a store that is about to become part of a snapshot. A background goroutine makes the copy. That
// goroutine owns the fields scratch and err until it closes the channel `done`.
type Checkpoint struct {
	store   *Store
	rows    *Rows
	forget  func()  // lets rows forget the checksums of the copy's tables
	scratch string  // the temporary directory that holds the copy
	files   listing // set by moveTo
	done    chan struct{}
	err     error
}

// Checkpoint begins to copy the rows as they are now. The caller must call Discard.
//
// The copy goes to a temporary directory, so that it need not wait until raft provides a snapshot sink. Waiting could deadlock.
// Commits to the row store are held back until the copy is done, which can block the applying of log entries. And raft may be
// waiting for an entry to be applied before it provides the sink.
func (s *Store) Checkpoint(rows *Rows) *Checkpoint {
	c := &Checkpoint{store: s, rows: rows, forget: rows.KeepChecksums(), done: make(chan struct{})}
	release := rows.Hold()
	go func() {
		defer close(c.done)
		defer release()
		defer store.Catch(&c.err)
		c.scratch, c.err = Scratch(s.dir)
		if c.err == nil {
			c.err = rows.DB.Checkpoint(filepath.Join(c.scratch, rowsDir))
		}
	}()
	return c
}

// Saved notes that the snapshot with the checkpoint is complete. It may be called on nil.
func (c *Checkpoint) Saved() {
	if c != nil {
		files := c.files
		c.rows.listed.Store(&files)
	}
}

// Discard waits for the copy, and removes it unless it has become part of a snapshot. It may be called on nil.
func (c *Checkpoint) Discard() {
	if c != nil {
		<-c.done
		c.forget()
		_ = os.RemoveAll(c.scratch) // if this fails, the next start removes the directory
	}
}

// moveTo moves the copy's files to dir, and returns their listing. It verifies the checksums of the tables that the copy
// does not share with the newest snapshot. If a table is damaged, the node restarts from the newest snapshot, and rebuilds
// the table from the Raft log.
func (c *Checkpoint) moveTo(ctx context.Context, dir string) (l listing, err error) {
	<-c.done
	if c.err != nil {
		return nil, fmt.Errorf("take a checkpoint: %w", c.err)
	}
	if err := os.Rename(filepath.Join(c.scratch, rowsDir), dir); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}

	known := make(map[string]file)
	for _, f := range *c.rows.listed.Load() {
		known[f.Name] = f
	}
	newest, err := Newest(c.store.dir)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		f, ok := known[e.Name()]
		if sum, written := c.rows.Checksum(e.Name()); written {
			f = file{e.Name(), sum.Size, sum.CRC}
			ok = true
		}
		switch {
		case !rowstore.Immutable(e.Name()): // the store has just copied this file, and has verified the original
			f, err = describe(dir, e.Name())
		case !ok:
			err = fmt.Errorf("the checksum of table %s is unknown", e.Name())
		case newest == "" || !sameFile(filepath.Join(dir, f.Name), filepath.Join(newest, rowsDir, f.Name)):
			err = c.verify(dir, f)
		}
		if err != nil {
			return nil, err
		}
		l = append(l, f)
	}
	c.files = l
	return l, nil
}

// verify compares a table in dir with the size and checksum that it had when it was written. It reports damage to
// Store.Damage.
func (c *Checkpoint) verify(dir string, want file) error {
	got, err := describe(dir, want.Name)
	if err == nil && got != want {
		err = fmt.Errorf("%w: its checksum does not match the data that was written", snapshot.ErrCorrupt)
	}
	if errors.Is(err, snapshot.ErrCorrupt) || errors.Is(err, syscall.EIO) {
		c.store.Damage(fmt.Errorf("table %s is damaged: %w; no snapshot contains it, and a restart rebuilds it. "+
			"If this happens again, replace this node's disk", filepath.Join(c.rows.dir, want.Name), err))
	}
	return err
}

func sameFile(a, b string) bool {
	x, errA := os.Stat(a)
	y, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(x, y)
}

// describe reads a file, and returns its size and checksum.
func describe(dir, name string) (file, error) {
	src, err := os.Open(filepath.Join(dir, name))
	if err != nil {
		return file{}, err
	}
	defer src.Close()
	crc := crc32.New(castagnoli)
	size, err := io.Copy(crc, src)
	return file{name, size, crc.Sum32()}, err
}
