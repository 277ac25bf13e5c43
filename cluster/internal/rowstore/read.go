package rowstore

import (
	"bytes"
	"context"
	"errors"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"github.com/syllecta/syllecta/fsm/store"
)

// Get implements [store.Reader]. It may also run beside Commit, but then the row may be outdated.
func (d *DB) Get(key []byte) (value []byte, ok bool) {
	mustLive(d.life)
	if value, ok, known := d.recent.get(key); known {
		return value, ok
	}
	version := d.recent.version.Load()
	value, ok = reader{d, d.pebble, d.life}.Get(key)
	d.recent.add(key, value, ok, version)
	return value, ok
}

// IsRecent reports whether Get would answer without the disk.
func (d *DB) IsRecent(key []byte) bool {
	_, _, known := d.recent.get(key)
	return known
}

// Scan implements [store.Reader].
func (d *DB) Scan(from, to []byte, backwards bool, yield func(key, value []byte) bool) {
	reader{d, d.pebble, d.life}.Scan(from, to, backwards, yield)
}

// Freeze implements [store.Disk]. The view of a store that has failed or is closed fails when it is read.
func (d *DB) Freeze() (rows store.Reader, release func()) {
	rows, release = reader{d, nil, d.life}, func() {}
	defer store.Catch(new(error))
	d.enter(d.life)
	defer d.leave()
	snapshot := d.pebble.NewSnapshot()
	d.addViews(1)
	life, end := context.WithCancelCause(d.health)
	return reader{d, snapshot, life}, sync.OnceFunc(func() {
		end(ErrClosed)
		_ = snapshot.Close() // it has no error to return
		d.addViews(-1)
	})
}

func (d *DB) addViews(n int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.views += n
	d.closeIfUnused()
}

// reader reads the store or a view of it, until life ends.
type reader struct {
	*DB
	rows pebble.Reader
	life context.Context
}

// Get implements [store.Reader].
func (r reader) Get(key []byte) (value []byte, ok bool) {
	r.enter(r.life)
	defer r.leave()
	// Pebble's own Get ignores the Bloom filters of the last level.
	it, err := r.rows.NewIter(&pebble.IterOptions{UseL6Filters: true})
	if err == nil {
		if ok = it.SeekPrefixGE(key); ok {
			value, err = it.ValueAndErr()
			value = bytes.Clone(value)
		}
		err = errors.Join(err, it.Close())
	}
	r.must("read a row", err)
	return value, ok
}

// Scan implements [store.Reader].
func (r reader) Scan(from, to []byte, backwards bool, yield func(key, value []byte) bool) {
	r.enter(r.life)
	defer r.leave()
	if bytes.Compare(from, to) < 0 {
		r.must("scan rows", r.scan(from, to, backwards, yield))
	}
}

func (r reader) scan(from, to []byte, backwards bool, yield func(key, value []byte) bool) (err error) {
	it, err := r.rows.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	first, next := it.First, it.Next
	if backwards {
		first, next = it.Last, it.Prev
	}
	for ok := first(); ok; ok = next() {
		value, err := it.ValueAndErr()
		if err != nil {
			return err
		}
		mustLive(r.health)
		if !yield(it.Key(), value) {
			break
		}
	}
	return nil
}
