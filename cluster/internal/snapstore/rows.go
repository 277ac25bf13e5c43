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

	"github.com/syllecta/syllecta/cluster/internal/rowstore"
	"github.com/syllecta/syllecta/fsm/store"
)

// Rows is a rowstore in a directory that lasts only as long as the store is open.
type Rows struct {
	*rowstore.DB
	dir     string
	listed  atomic.Pointer[listing] // of the last checkpoint that became a snapshot
	written atomic.Bool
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

// Close closes the store, and removes its directory when the last view has ended. It may be called on nil. What cannot be removed
// is left to the next start.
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

// Outdated returns the size of the tables that only the last checkpoint still has.
func (r *Rows) Outdated() (bytes int64) {
	for _, f := range *r.listed.Load() {
		if _, err := os.Stat(filepath.Join(r.dir, f.Name)); rowstore.Immutable(f.Name) && errors.Is(err, os.ErrNotExist) {
			bytes += f.Size
		}
	}
	return bytes
}

// Checkpoint is a copy of a store that is on its way into a snapshot.
type Checkpoint struct {
	rows    *Rows
	scratch string
	files   listing // once they are in a snapshot
	done    chan struct{}
	err     error // to be read after done
}

// Checkpoint begins to copy the rows as they are now. Commits wait for the copy, so it must not wait for raft to provide a sink:
// raft may itself be waiting for an entry to be applied. The caller must call Discard.
func (s *Store) Checkpoint(rows *Rows) *Checkpoint {
	c := &Checkpoint{rows: rows, done: make(chan struct{})}
	release := rows.Hold()
	go func() {
		defer close(c.done)
		defer release()
		defer store.Catch(&c.err)
		if c.scratch, c.err = Scratch(s.dir); c.err == nil {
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

// Discard removes what has not become part of a snapshot. It may be called on nil.
func (c *Checkpoint) Discard() {
	if c != nil {
		<-c.done
		_ = os.RemoveAll(c.scratch) // or else the next start does
	}
}

// moveTo moves the files to dir, and lists them. It reads only the tables that the last checkpoint did not have.
func (c *Checkpoint) moveTo(ctx context.Context, dir string) (l listing, err error) {
	if <-c.done; c.err != nil {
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
	for _, e := range entries {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		f, ok := known[e.Name()]
		if !ok || !rowstore.Immutable(f.Name) {
			if f, err = describe(dir, e.Name()); err != nil {
				return nil, err
			}
		}
		l = append(l, f)
	}
	c.files = l
	return l, nil
}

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
