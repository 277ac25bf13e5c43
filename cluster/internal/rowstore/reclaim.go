package rowstore

import (
	"bytes"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/syllecta/syllecta/fsm/store"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

// Pebble compacts when it is written to, so an idle or full store would keep the disk of deleted rows for ever. Reclaim gives it
// back by one rule. It divides the store into pieces, and measures those in which enough was deleted. A piece without rows is
// cut out, which needs no space. One that is dead enough, or crowded with small tables, is cut off from its neighbours and
// compacted, which needs space for that piece alone.
const (
	// reclaimDelay is the pause between two rounds.
	reclaimDelay = 3 * time.Second
	// These are the dead shares from which a piece is compacted. Pebble's own compactions keep the small rows of a busy store
	// below theirs.
	deadLarge, deadSmall, deadWhenFull = 1. / 4, 1. / 2, 1. / 16
	// deadEntirely is the share from which a piece may have no rows. The sizes of pieces are estimates.
	deadEntirely = 3. / 4
	// deadInSpan is the share of a span that such pieces must free together, unless the disk is full.
	deadInSpan = 1. / 16
	// leastGain is the part of a memtable below which dead bytes are not worth a compaction.
	leastGain = 1. / 32
	// measureRest is the rest after a measurement that found too little, as a multiple of the time that it took. Once a round has
	// rested for reclaimDelay, it leaves the other pieces of that span to the next round.
	measureRest = 8
	// maxCompacted is how many pieces of a span one round compacts, so that no other span waits for long.
	maxCompacted = 32
	// viewPatience is how long a round waits for the end of views that may still need the dead rows.
	viewPatience = time.Second
)

// reclaim runs until the store fails or is closed.
func (d *DB) reclaim() {
	defer store.Catch(new(error)) // a failure has been reported
	var last round
	for first := true; ; first = false {
		d.sleep(reclaimDelay)
		space := d.space()
		if !d.canFlush(space) { // a round may flush
			continue
		}
		if d.garbage.changed.Swap(false) || first || d.compactions.paused() || space.Full != last.full {
			last = round{DB: d, full: space.Full, resumedAt: last.resumedAt, resumedRoom: last.resumedRoom, surveyed: last.surveyed}
			last.run()
		}
	}
}

// canFlush reports whether the memtables fit on the disk. A flush without space would end the store.
func (d *DB) canFlush(space Space) bool {
	return space.Free >= d.backlog.unflushed.Load()+roomCheckBytes
}

func (d *DB) sleep(pause time.Duration) {
	ctxtime.Sleep(d.life, pause)
	mustLive(d.life)
}

// round is one pass over the pieces.
type round struct {
	*DB
	full     bool
	reshaped bool // whether tables were cut
	flushed  bool // whether flushDeletions has flushed
	viewed   bool // whether a view has outlasted viewPatience

	// These go on from round to round.
	surveyed    bool // whether the deletions from before Open are marked
	resumedAt   time.Time
	resumedRoom int64
}

func (r *round) run() {
	r.enter(r.life)
	defer r.leave()
	defer r.lock(r.reshaping)()
	if !r.surveyed {
		r.markOldDeletions()
		r.surveyed = true
	}
	all := divide(r.tables(), r.garbage.take(), r.sizes.memtable)
	var chosen []*piece
	for rest := all; len(rest) > 0; {
		n := 1 + slices.IndexFunc(rest, func(p *piece) bool { return !bytes.HasSuffix(p.To, gap) })
		chosen, rest = append(chosen, r.choose(rest[:n])...), rest[n:]
	}
	r.resumeIfOfUse(all)
	for _, p := range chosen {
		if r.compact(p) {
			p.dead = 0
		}
	}
	r.thinLevel0()
	if r.viewed || len(chosen) > 0 {
		r.garbage.changed.Store(true)
	}
	for _, p := range all {
		if p.deleted > 0 || p.dead > 0 {
			r.garbage.add(p.mark())
		}
	}
}

// markOldDeletions marks what the tables of a checkpoint show of deletions.
func (r *round) markOldDeletions() {
	levels, err := r.pebble.SSTables(pebble.WithProperties())
	r.must("list the tables", err)
	for _, t := range slices.Concat(levels...) {
		keys := store.Range{From: t.Smallest.UserKey, To: t.Largest.UserKey}
		if n := t.Properties.NumPointDeletions(); n > 0 {
			r.garbage.add(mark{Range: keys, rows: float64(n)})
		}
		if t.Properties.NumRangeDeletions > 0 {
			// The oldest rows are dropped, and the same table may have the newest. Reading all between them would take long.
			r.Scan(keys.From, keys.To, false, func(key, _ []byte) bool {
				keys.To = bytes.Clone(key)
				return false
			})
			r.garbage.add(mark{Range: keys, rows: droppedRows})
		}
	}
}

// enough returns from how many dead bytes on a piece is compacted.
func (r *round) enough(p *piece) float64 {
	share := deadSmall
	if r.full {
		share = deadWhenFull
	} else if p.large() {
		share = deadLarge
	}
	return max(share*(p.bytes+p.hidden), leastGain*float64(r.sizes.memtable))
}

// gain returns the bytes that a compaction of the piece is known to free, or 0 if they are too few.
func (r *round) gain(p *piece) float64 {
	if dead := p.dead + p.hidden; dead >= r.enough(p) {
		return dead
	}
	return 0
}

// choose measures the pieces of a span, cuts out the empty ones, and returns those to compact.
func (r *round) choose(span []*piece) (chosen []*piece) {
	var wanted float64 // the gain that is still lacking
	for _, p := range span {
		wanted += deadInSpan*p.bytes - r.gain(p)
	}
	var rested time.Duration
	for _, p := range span {
		crowded := p.small > maxSmallTables
		due := func() bool { return crowded || r.gain(p) > 0 && (r.full || wanted <= 0) }
		// A piece just below its limit is not measured again for each deletion.
		if suspected := min(p.suspected(), p.bytes); !due() && suspected < max(r.enough(p)-p.dead-p.hidden, r.enough(p)/4) {
			continue
		}
		// What is known to be dead is measured again only if something can come of that.
		stuck := p.deleted == 0 && p.dead < p.bytes*deadEntirely && (len(chosen) == maxCompacted || float64(r.room()) < p.bytes-p.dead)
		if stuck || r.viewed || rested >= reclaimDelay {
			r.garbage.changed.Store(true)
			continue
		}
		start := time.Now()
		r.watchRange(p.Range)
		wanted += r.gain(p)
		first, last := r.measure(p)
		wanted -= r.gain(p)
		switch {
		case r.gain(p) == 0 && !crowded:
			rest := measureRest * time.Since(start)
			if rested += rest; !r.full {
				r.sleep(min(rest, reclaimDelay))
			}
		case !due():
			r.garbage.changed.Store(true) // later pieces may add enough
		case !r.outlastViews():
		case first == nil && r.cutOut(p):
			p.dead = 0
		case len(chosen) == maxCompacted || float64(r.room()) < p.bytes-p.dead:
			r.garbage.changed.Store(true)
		default:
			r.cutOff(p)
			if crowded || p.hidden > 0 {
				p.rewrite = [][]byte{first, last}
			}
			chosen = append(chosen, p)
		}
	}
	return chosen
}

// outlastViews waits until the views that are open now have ended, and reports whether they have. Later ones do not have the rows
// that a measurement has found dead.
func (r *round) outlastViews() bool {
	r.mu.Lock()
	views := r.lastView
	r.mu.Unlock()
	const steps = 20
	for i := 0; r.hasViewUpTo(views); i++ {
		if r.viewed = r.viewed || i == steps; r.viewed {
			return false
		}
		r.sleep(viewPatience / steps)
	}
	return true
}

// watchRange makes Commit note a write of a row in the range.
func (r *round) watchRange(keys store.Range) {
	defer r.lockWrites()()
	r.watched, r.written = keys, false
}

// cutOut removes a watched piece that had no rows from all tables, unless it has got one since. Views lose it, too.
func (r *round) cutOut(p *piece) bool {
	r.flushDeletions()
	defer r.lockWrites()()
	if r.written {
		return false
	}
	r.excise(p.From, p.To)
	return true
}

// cutOff divides the tables at both ends of a piece, so that no compaction of it spreads to its neighbours.
func (r *round) cutOff(p *piece) {
	for _, key := range [][]byte{p.From, p.To} {
		if p.straddled(key) {
			r.flushDeletions()
			func() {
				defer r.lockWrites()()
				r.excise(key, append(slices.Clip(key), 0))
			}()
		}
	}
}

// flushDeletions flushes the deletions from before the round, and the ranges dropped since. If a memtable has one within the keys of
// an excise, Pebble flushes by itself, but then all commits wait for that.
func (r *round) flushDeletions() {
	const tries = 3 // a range may be dropped during a flush, too
	for i := 0; i < tries && r.canFlush(r.space()) && (r.garbage.dropped.Swap(false) || !r.flushed); i++ {
		mustLive(r.life)
		r.flush()
		r.flushed = true
	}
}

// excise writes no table: what remains of a table becomes a virtual one in the same file.
func (r *round) excise(from, to []byte) {
	err := r.pebble.Excise(r.life, pebble.KeyRange{Start: from, End: to})
	mustLive(r.life)
	r.must("cut tables", err)
	r.reshaped = true
	r.garbage.changed.Store(true)
}

// resumeIfOfUse ends the pause after a compaction that found no room. Pebble would choose that one again before all others, so it
// is first cut into pieces.
func (r *round) resumeIfOfUse(all []*piece) {
	if !r.compactions.paused() {
		return
	}
	r.shortage.mu.Lock()
	keys := r.shortage.keys
	r.shortage.keys = store.Range{}
	r.shortage.mu.Unlock()
	if keys.To != nil {
		for _, p := range overlapping(all, keys) {
			r.cutOff(p)
		}
	}
	room := r.room()
	if r.resumedRoom = min(r.resumedRoom, room); r.reshaped || room > r.resumedRoom+roomCheckBytes || time.Since(r.resumedAt) >= retryAfter {
		r.resumedAt, r.resumedRoom = time.Now(), room
		r.compactions.resume()
	}
}

// writeAgain writes rows with the values that they have. Pebble rewrites the tables of its last level only if something comes
// down to them, and then all between the first and the last key of that.
func (r *round) writeAgain(keys [][]byte) {
	defer r.lockWrites()()
	for _, key := range keys {
		if value, ok := (reader{r.DB, r.pebble, r.life}).Get(key); ok {
			r.must("write a row", r.pebble.Set(key, value, pebble.NoSync))
		}
	}
}

// lockWrites keeps commits and the changes of reclaim apart.
func (d *DB) lockWrites() (unlock func()) { return d.lock(d.writing) }

// lock takes a mutex that is held across writes to the disk. It panics if the store ends first.
func (d *DB) lock(mutex chan struct{}) (unlock func()) {
	select {
	case mutex <- struct{}{}:
	case <-d.life.Done():
		mustLive(d.life)
	}
	return func() { <-mutex }
}
