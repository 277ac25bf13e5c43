package rowstore

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"github.com/syllecta/syllecta/fsm/store"
)

// Get implements [store.Reader]. It may also run concurrently with Commit, but may then return an outdated row.
func (d *DB) Get(key []byte) (value []byte, ok bool) {
	mustLive(d.life)
	if row, known := d.recent.get(key); known && !row.partial {
		return row.value, row.ok
	}
	version := d.recent.version.Load()
	value, ok = reader{d, d.pebble, d.life}.Get(key)
	d.recent.add(key, recentRow{value: value, ok: ok}, version)
	return value, ok
}

// WholeRowBytes is the size up to which Peek caches a whole row, so that a later Get of that row need not read it again.
const WholeRowBytes = 16 << 10

// Peek implements [store.Peeker]. Like Get, it may run concurrently with Commit.
func (d *DB) Peek(key []byte, n int) (value []byte, ok bool) {
	mustLive(d.life)
	if value, ok, known := d.PeekRecent(key, n); known {
		return value, ok
	}
	version := d.recent.version.Load()
	var row recentRow
	row.ok = reader{d, d.pebble, d.life}.visit(key, func(value []byte) {
		row.partial = len(value) > max(n, min(WholeRowBytes, d.recent.largest()/2))
		if row.partial {
			value = value[:n]
		}
		row.value = bytes.Clone(value)
	})
	// An empty beginning serves no reader, and would keep a later call from loading Pebble's block again.
	if !row.partial || n > 0 {
		d.recent.add(key, row, version)
	}
	return row.value, row.ok
}

// PeekRecent is like Peek, but consults only the cache of recent rows. known is false if Peek would have to ask Pebble.
func (d *DB) PeekRecent(key []byte, n int) (value []byte, ok, known bool) {
	row, known := d.recent.get(key)
	return row.value, row.ok, known && (!row.partial || len(row.value) >= n)
}

// Scan implements [store.Reader].
func (d *DB) Scan(from, to []byte, backwards bool, yield func(key, value []byte) bool) {
	reader{d, d.pebble, d.life}.Scan(from, to, backwards, yield)
}

// Walk implements [store.Reader].
func (d *DB) Walk(from, to []byte, most int, yield func(key, value []byte) bool) (rest []byte) {
	return reader{d, d.pebble, d.life}.Walk(from, to, most, yield)
}

// Freeze implements [store.Disk]. If the store has failed or is closed, Freeze still returns a view, but reading that view
// fails.
func (d *DB) Freeze() (rows store.Reader, release func()) {
	// Freeze returns these values if d.enter panics, which it does if the store has failed or is closed.
	rows = reader{d, nil, d.life}
	release = func() {}
	defer store.Catch(new(error))
	d.enter(d.life)
	defer d.leave()
	// The method reclaim frees the disk space of deleted rows, which an older view may still need. So it first measures the
	// deleted rows, and then waits for the registered views to close. Register this view before taking its snapshot, so that
	// reclaim cannot miss a view whose snapshot is older than the measurement.
	view := d.addView()
	snapshot := d.pebble.NewSnapshot()
	life, end := context.WithCancelCause(d.health)
	return reader{d, snapshot, life}, sync.OnceFunc(func() {
		end(ErrClosed)
		_ = snapshot.Close() // it has no error to return
		d.removeView(view)
	})
}

func (d *DB) addView() (number uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lastView++
	d.views = append(d.views, d.lastView)
	return d.lastView
}

func (d *DB) removeView(number uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.views = slices.DeleteFunc(d.views, func(n uint64) bool { return n == number })
	d.closeIfUnused()
}

// hasViewUpTo reports whether the view with that number, or an older one, is still open.
func (d *DB) hasViewUpTo(number uint64) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.views) > 0 && d.views[0] <= number
}

// reader reads the store or a view of it, until the context in the field life ends.
type reader struct {
	*DB
	rows pebble.Reader
	life context.Context
}

// Get implements [store.Reader].
func (r reader) Get(key []byte) (value []byte, ok bool) {
	ok = r.visit(key, func(b []byte) { value = bytes.Clone(b) })
	return value, ok
}

// visit calls the function `use` with the value of a row, if the row exists. The bytes are valid only during that call.
func (r reader) visit(key []byte, use func(value []byte)) (ok bool) {
	r.enter(r.life)
	defer r.leave()
	// Use an iterator, because Pebble's own Get ignores the Bloom filters of the last level of tables.
	it, err := r.rows.NewIter(&pebble.IterOptions{UseL6Filters: true})
	if err == nil {
		if ok = it.SeekPrefixGE(key); ok {
			var value []byte
			value, err = it.ValueAndErr()
			use(value)
		}
		err = errors.Join(err, it.Close())
	}
	r.must("read a row", err)
	return ok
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
	first := it.First
	next := it.Next
	if backwards {
		first = it.Last
		next = it.Prev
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

// Walk implements [store.Reader].
func (r reader) Walk(from, to []byte, most int, yield func(key, value []byte) bool) (rest []byte) {
	r.enter(r.life)
	defer r.leave()
	if bytes.Compare(from, to) >= 0 {
		return nil
	}
	rest, err := r.walk(from, to, most, yield)
	r.must("scan rows", err)
	return rest
}

// walk visits no more than `most` keys, including deleted ones. Pebble cannot stop after a number of keys, so walk counts
// the keys itself, in the callback SkipPoint.
//
// Pebble can only stop at a given key, which walk passes in the variable `limit`. Pebble compares each key with `limit`
// before it calls SkipPoint. So when the count is reached, the callback overwrites `limit` with zeros, and the iterator
// stops at the next key.
func (r reader) walk(from, to []byte, most int, yield func(key, value []byte) bool) (rest []byte, err error) {
	if len(from) == 0 {
		from = nil // under the race detector, Pebble's seek panics on an empty key that is not nil
	}
	limit := bytes.Clone(to)
	it, err := r.rows.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to, SkipPoint: func(key []byte) bool {
		most--
		if most <= 0 {
			rest = append(append(rest[:0], key...), 0)
			clear(limit)
		}
		return false
	}})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	state := it.SeekGEWithLimit(from, limit)
	for ; state == pebble.IterValid; state = it.NextWithLimit(limit) {
		value, err := it.ValueAndErr()
		if err != nil {
			return nil, err
		}
		mustLive(r.health)
		if !yield(it.Key(), value) {
			return bytes.Clone(it.Key()), nil
		}
	}
	if state == pebble.IterExhausted {
		return nil, nil
	}
	return rest, nil
}
