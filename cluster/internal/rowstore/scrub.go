package rowstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/syllecta/syllecta/fsm/store"
)

// Reclaim compacts where that frees enough space. Scrub compacts wherever a table may hold a deleted or replaced row, however
// small. It needs no record of the deletions, because the tables show them.
const (
	// maxScrubTries bounds the passes, and the compactions of one piece. A compaction may only move a table, or keep dead rows for a view.
	maxScrubTries = 8
	// scrubPatience is how long Scrub waits for Pebble to remove files.
	scrubPatience = time.Minute
	scrubPoll     = 20 * time.Millisecond
)

var errScrubSpace = errors.New("the disk has too little free space to rewrite a table")

// Scrub removes from the store's files all that was deleted or replaced before the call. Earlier checkpoints keep their files.
// spare returns how many bytes Scrub may write. Commits go on meanwhile. After an error, a later call continues the work.
func (d *DB) Scrub(ctx context.Context, spare func() int64) (err error) {
	defer store.Catch(&err)
	d.enter(d.life)
	defer d.leave()
	if err := d.awaitViews(ctx); err != nil {
		return err
	}
	defer d.lock(d.reshaping)()
	if !d.canFlush(d.space()) {
		return errScrubSpace
	}
	newest := d.flushAll()
	// While a pass yields, reclaim may cut a table, whose file then keeps dead rows for a piece that the pass has left behind.
	for pass, yielded := 0, true; yielded; pass++ {
		if pass == maxScrubTries {
			return errors.New("backups or searches have interrupted every pass over the tables")
		}
		yielded = false
		yield := func() error {
			yielded = true
			<-d.reshaping // a backup may take hours, and reclaim must free space meanwhile
			defer func() { d.reshaping <- struct{}{} }()
			return d.awaitViews(ctx)
		}
		for _, p := range divide(d.tables(), nil, d.sizes.memtable) {
			if err := d.scrubPiece(ctx, p, newest, spare, yield); err != nil {
				return err
			}
		}
	}
	if err := d.renewManifest(ctx); err != nil {
		return err
	}
	return d.awaitRemoval(ctx)
}

// awaitViews waits until the views that are open now have ended, however long a backup takes.
func (d *DB) awaitViews(ctx context.Context) error {
	d.mu.Lock()
	views := d.lastView
	d.mu.Unlock()
	for ctx.Err() == nil && d.hasViewUpTo(views) {
		d.sleep(scrubPoll)
	}
	return ctx.Err()
}

// flushAll flushes, and returns the sequence number of the newest write in a table.
func (d *DB) flushAll() (newest pebble.SeqNum) {
	d.flush()
	levels, err := d.pebble.SSTables()
	d.must("list the tables", err)
	for _, t := range slices.Concat(levels...) {
		newest = max(newest, t.LargestSeqNum)
	}
	return newest
}

// scrubPiece compacts a piece until it has no dead rows from the writes up to newest. It calls yield to wait for a view
// that lasts. Unlike reclaim, it does not cut the piece off: the neighbour's part of a cut table would keep the whole file.
func (d *DB) scrubPiece(ctx context.Context, p *piece, newest pebble.SeqNum, spare func() int64, yield func() error) error {
	fits := func(size int64) bool { return size <= min(spare(), d.room()) && d.canFlush(d.space()) }
	for try := 0; ctx.Err() == nil; try++ {
		levels, err := d.pebble.SSTables(pebble.WithKeyRangeFilter(p.From, p.To), pebble.WithProperties())
		d.must("list the tables", err)
		var old []pebble.SSTableInfo
		var keys [][]byte
		dirty, size := false, int64(0)
		for level, tables := range levels {
			for _, t := range tables {
				if t.SmallestSeqNum > newest {
					continue
				}
				old, size, dirty = append(old, t), size+int64(t.Size), dirty || hasDeadRows(t)
				if hasDeadRows(t) && (try > 0 || level == len(levels)-1) { // otherwise the compaction probably rewrites it anyway
					keys = append(keys, slices.MaxFunc([][]byte{t.Smallest.UserKey, p.From}, bytes.Compare))
				}
			}
		}
		switch {
		case !dirty && !mayHideRows(old):
			return nil
		case try == maxScrubTries:
			return fmt.Errorf("a table still has deleted rows after %d compactions", try)
		case !fits(size):
			return errScrubSpace
		}
		// Pebble moves a table that overlaps no other down unchanged, with its deletions. Two tables with the same keys must be merged.
		for range min(try+1, 2) {
			d.touch(keys)
			newest = d.flushAll() // the deletions of touch must go, too
		}
		r := round{DB: d}
		if !r.outlastViews() {
			if err := yield(); err != nil {
				return err
			}
		}
		if !fits(size) || !r.compact(&piece{Range: p.Range}) {
			return errScrubSpace
		}
	}
	return ctx.Err()
}

// hasDeadRows reports whether the file of a table has deletions, which name their keys, old values that a view needed, or parts
// that were cut out.
func hasDeadRows(t pebble.SSTableInfo) bool {
	return t.Virtual || t.Properties.NumDeletions > 0 || t.Properties.SnapshotPinnedKeys > 0
}

// mayHideRows reports whether one of the tables of a piece may replace a row of another. Records do not count: a large row is
// written once, and an old value of a small row has only numbers.
func mayHideRows(tables []pebble.SSTableInfo) bool {
	slices.SortFunc(tables, func(a, b pebble.SSTableInfo) int { return bytes.Compare(a.Smallest.UserKey, b.Smallest.UserKey) })
	for i := 1; i < len(tables); i++ {
		first := tables[i].Smallest.UserKey
		if kind := kindOf(first); kind != store.KindKey && kind != store.KindRecord && bytes.Compare(first, tables[i-1].Largest.UserKey) <= 0 {
			return true
		}
	}
	return false
}

// touch is writeAgain for keys that may have no row. So a compaction rewrites the tables around them.
func (d *DB) touch(keys [][]byte) {
	for _, key := range keys {
		func() {
			defer d.lockWrites()()
			if value, ok := (reader{d, d.pebble, d.life}).Get(key); ok {
				d.must("write a row", d.pebble.Set(key, value, pebble.NoSync))
			} else {
				d.must("delete a row", d.pebble.Delete(key, pebble.NoSync))
			}
		}()
	}
}

// awaitRemoval waits until the files of the tables that are outdated now are gone. Pebble removes them in the background, and
// not while a scan reads them.
func (d *DB) awaitRemoval(ctx context.Context) error {
	names := d.files(Immutable)
	return d.await(ctx, "an outdated table is still in use", func() bool {
		left, used := d.files(Immutable), make(map[string]bool)
		for _, t := range d.tables() {
			used[t.BackingSSTNum.String()+".sst"] = true
		}
		for name := range names {
			if !left[name] || used[name] {
				delete(names, name)
			}
		}
		return len(names) == 0
	})
}

// files returns the names in the store's directory that match.
func (d *DB) files(match func(name string) bool) map[string]bool {
	all, err := d.inventory.List(d.dir)
	if err != nil { // such as a lack of descriptors; it ends the scrub, and not the store
		panic(store.Failure{Err: fmt.Errorf("list the files: %w", err)})
	}
	names := make(map[string]bool)
	for _, name := range all {
		if match(name) {
			names[name] = true
		}
	}
	return names
}

// await waits until a condition holds. After scrubPatience it returns why as an error.
func (d *DB) await(ctx context.Context, why string, holds func() bool) error {
	for start := time.Now(); !holds(); d.sleep(scrubPoll) {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if time.Since(start) > scrubPatience {
			return errors.New(why)
		}
	}
	return nil
}
