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

// A scrub removes the bytes of erased data from the store's files. The background task `reclaim` compacts tables (Pebble's
// SST files) only where that frees enough space. Scrub, in contrast, compacts every table that may hold a dead row, which is
// a row that was deleted or replaced. Scrub needs no list of the deletions, because it can see them in the tables.
const (
	// maxScrubTries limits the passes over the store, and the compactions of one piece (a range of keys). One compaction may
	// not be enough: it may only move a table to another level, or it may keep dead rows that an open view still needs. A
	// view is a snapshot of the store that a backup or a search reads.
	maxScrubTries = 8
	// scrubPatience is how long Scrub waits for Pebble to remove files.
	scrubPatience = time.Minute
	scrubPoll     = 20 * time.Millisecond
)

var errScrubSpace = errors.New("not enough free disk space to rewrite a table")

// Scrub removes from the store's files all rows that were deleted or replaced before the call. It does not change the files
// of earlier checkpoints. The function `budget` returns how many bytes Scrub may write. Commits continue while Scrub runs.
// After an error, a later call continues where this one stopped.
func (d *DB) Scrub(ctx context.Context, budget func() int64) (err error) {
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

	// A pass is interrupted when it has to wait for a view to close, because it then releases the lock d.reshaping. The task
	// `reclaim` may run meanwhile, and may split a table without rewriting its file. That file may then keep dead rows of a
	// piece that the pass has already finished. So passes are repeated until one runs without interruption.
	s := scrubber{DB: d, budget: budget, newest: d.flushAll()}
	for pass := 0; pass == 0 || s.interrupted; pass++ {
		if pass == maxScrubTries {
			return errors.New("backups or searches have interrupted every pass over the tables")
		}
		s.interrupted = false
		for _, p := range divide(d.tables(), nil, d.sizes.memtable) {
			if err := s.scrubPiece(ctx, p); err != nil {
				return err
			}
		}
	}

	if err := d.renewManifest(ctx); err != nil {
		return err
	}
	return d.awaitRemoval(ctx)
}

// scrubber is the state of one call of Scrub. Its methods are called with the lock DB.reshaping held.
type scrubber struct {
	*DB
	budget      func() int64  // returns how many bytes may be written
	newest      pebble.SeqNum // the last write that the scrub covers
	interrupted bool          // the current pass has released DB.reshaping
}

// fits reports whether the disk has the free space to flush, and to rewrite tables of that size.
func (s *scrubber) fits(size int64) bool {
	return size <= min(s.budget(), s.compactionSpace()) && s.canFlush(s.space())
}

// yieldToViews waits until the open views have closed. It releases the lock DB.reshaping for that time, because a backup may
// keep its view open for hours, and `reclaim` must be able to free space meanwhile.
func (s *scrubber) yieldToViews(ctx context.Context) error {
	s.interrupted = true
	<-s.reshaping
	defer func() { s.reshaping <- struct{}{} }()
	return s.awaitViews(ctx)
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

// scrubPiece compacts a piece until it has no dead rows from the writes that the scrub covers. Unlike `reclaim`, it does not
// first split the tables at the ends of the piece. The two halves of a split table share one file, so the half outside the
// piece would keep the whole file on the disk, with its dead rows.
func (s *scrubber) scrubPiece(ctx context.Context, p *piece) error {
	newest := s.newest
	for try := 0; ctx.Err() == nil; try++ {
		plan := s.planRewrite(p, newest, try > 0)
		switch {
		case !plan.needed:
			return nil
		case try == maxScrubTries:
			return fmt.Errorf("a table still has deleted rows after %d compactions", try)
		case !s.fits(plan.bytes):
			return errScrubSpace
		}

		// If a table overlaps no other table, Pebble moves it to a lower level unchanged, so its deletions remain. A retry
		// therefore flushes two tables with the same keys, which forces Pebble to merge them.
		for range min(try+1, 2) {
			s.touch(plan.keys)
			newest = s.flushAll() // the deletions that s.touch wrote must be scrubbed, too
		}

		r := round{DB: s.DB}
		if !r.outlastViews() {
			if err := s.yieldToViews(ctx); err != nil {
				return err
			}
		}
		if !s.fits(plan.bytes) || !r.compact(&piece{Range: p.Range}) {
			return errScrubSpace
		}
	}
	return ctx.Err()
}

// rewritePlan describes the next compaction of a piece during a scrub.
type rewritePlan struct {
	needed bool     // a table may hold a deleted or replaced row
	bytes  int64    // the size of the tables to rewrite
	keys   [][]byte // the keys to pass to DB.touch, so that the compaction rewrites their tables
}

// planRewrite plans the next compaction of a piece. It considers only the tables that hold writes with sequence numbers up
// to `newest`. The parameter `retry` says that the piece was compacted before.
func (d *DB) planRewrite(p *piece, newest pebble.SeqNum, retry bool) (plan rewritePlan) {
	levels, err := d.pebble.SSTables(pebble.WithKeyRangeFilter(p.From, p.To), pebble.WithProperties())
	d.must("list the tables", err)

	var old []pebble.SSTableInfo
	for level, tables := range levels {
		// A table needs a touch (see DB.touch) if the compaction would otherwise leave it unchanged. That is so for the
		// tables in the last level. The compaction probably rewrites the tables in the other levels anyway, so they get a
		// touch only in a retry.
		needsTouch := retry || level == len(levels)-1
		for _, t := range tables {
			if t.SmallestSeqNum > newest {
				continue
			}
			old = append(old, t)
			plan.bytes += int64(t.Size)
			if !hasDeadRows(t) {
				continue
			}
			plan.needed = true
			if needsTouch {
				firstInPiece := slices.MaxFunc([][]byte{t.Smallest.UserKey, p.From}, bytes.Compare)
				plan.keys = append(plan.keys, firstInPiece)
			}
		}
	}
	plan.needed = plan.needed || mayHideRows(old)
	return plan
}

// hasDeadRows reports whether the file of a table holds data that a scrub must remove. There are three kinds of such data:
// key ranges that were cut out of the table but remain in its file, deletion markers (which contain the deleted keys), and
// old values that were kept for a view.
func hasDeadRows(t pebble.SSTableInfo) bool {
	return t.Virtual || t.Properties.NumDeletions > 0 || t.Properties.SnapshotPinnedKeys > 0
}

// mayHideRows reports whether any of the tables overlap, so that one table may hold an old value of a row that another has
// replaced. It sorts the slice in place.
//
// It ignores overlaps among the rows that store completed records, because no erased data can remain in their old values.
// These rows are of two kinds: a KindRecord row is written only once, and an old value of a KindKey row contains only
// numbers.
func mayHideRows(tables []pebble.SSTableInfo) bool {
	slices.SortFunc(tables, func(a, b pebble.SSTableInfo) int { return bytes.Compare(a.Smallest.UserKey, b.Smallest.UserKey) })
	for i := 1; i < len(tables); i++ {
		first := tables[i].Smallest.UserKey
		kind := kindOf(first)
		ofRecords := kind == store.KindKey || kind == store.KindRecord
		if !ofRecords && bytes.Compare(first, tables[i-1].Largest.UserKey) <= 0 {
			return true
		}
	}
	return false
}

// touch forces the next compaction to rewrite the tables that cover the given keys. Like writeAgain, it writes each row
// again with its current value. For a key that has no row, it writes a deletion.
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

// awaitRemoval waits until Pebble has removed the files of all tables that are outdated at the time of the call. Pebble
// removes such files in the background, and keeps a file as long as a scan reads it.
func (d *DB) awaitRemoval(ctx context.Context) error {
	names := d.files(Immutable)
	return d.await(ctx, "an outdated table is still in use", func() bool {
		left := d.files(Immutable)
		used := make(map[string]bool)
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
	if err != nil { // for example, no file descriptors are left; this ends the scrub, but not the store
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

// await polls until the function `holds` returns true. If that takes longer than scrubPatience, it returns an error whose
// text is the parameter `why`.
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
