package rowstore

import (
	"bytes"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/syllecta/syllecta/fsm/store"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

// Pebble compacts only when it is written to, so an idle or full store would never free the disk space of deleted rows. The
// method reclaim frees that space, in repeated passes that are called rounds.
//
// The store's keys are divided into spans. A span is a range of keys that may share a table (an SST file); see spanOf. A
// round divides each span into smaller ranges, called pieces. If a piece has had enough deletions, the round measures its
// dead bytes, which are the bytes that belong to no live row. Then there are two ways to free them:
//
//   - A piece without rows is cut out of its tables. That needs no free space.
//   - A piece that has enough dead bytes, or many small tables, is cut off from its neighbours and compacted. That needs
//     free space only for this piece.
const (
	// reclaimDelay is the pause between two rounds.
	reclaimDelay = 3 * time.Second
	// A piece is compacted when a certain share of its bytes is dead. The share is deadLarge for a piece with large rows,
	// deadSmall for a piece with small rows, and deadWhenFull for any piece on a full disk. In a busy store, Pebble's own
	// compactions keep the dead share of small rows below deadSmall.
	deadLarge, deadSmall, deadWhenFull = 1. / 4, 1. / 2, 1. / 16
	// If the share of dead bytes in a piece has reached deadEntirely, the piece may have no live rows at all. The value is
	// below 1 because the sizes of pieces are only estimates.
	deadEntirely = 3. / 4
	// The pieces of a span are compacted only if that frees, in total, at least the share deadInSpan of the span's bytes.
	// This condition does not apply on a full disk.
	deadInSpan = 1. / 16
	// leastGain is the smallest amount of dead bytes that is worth a compaction, as a fraction of the size of a memtable.
	leastGain = 1. / 32
	// measureRest sets the pause after a measurement that found too few dead bytes: the pause is measureRest times as long
	// as the measurement took. Once these pauses add up to reclaimDelay, the round leaves the span's remaining pieces to the
	// next round.
	measureRest = 8
	// maxCompacted limits how many pieces of one span a round compacts, so that the other spans do not wait for long.
	maxCompacted = 32
	// viewPatience is how long a round waits for open views (frozen read-only states of the store) to close. Such a view may
	// still need the dead rows.
	viewPatience = time.Second
)

// reclaim runs until the store fails or is closed.
func (d *DB) reclaim() {
	defer store.Catch(new(error)) // DB.fail has already reported the failure
	var last round
	for first := true; ; first = false {
		d.sleep(reclaimDelay)
		space := d.space()
		if !d.canFlush(space) { // a round may flush
			continue
		}
		changed := d.garbage.changed.Swap(false)
		if changed || first || d.compactions.paused() || space.Full != last.full {
			last = round{
				DB:           d,
				full:         space.Full,
				surveyed:     last.surveyed,
				resumedAt:    last.resumedAt,
				resumedSpace: last.resumedSpace,
			}
			last.run()
		}
	}
}

// canFlush reports whether the memtables fit on the disk. A flush that runs out of space would make the store fail for good.
func (d *DB) canFlush(space Space) bool {
	return space.Free >= d.backlog.unflushed.Load()+spaceCheckBytes
}

func (d *DB) sleep(pause time.Duration) {
	ctxtime.Sleep(d.life, pause)
	mustLive(d.life)
}

// round is one pass over the pieces. It belongs to one goroutine, which holds DB.reshaping while it changes tables.
type round struct {
	*DB
	full     bool // Space.Full when the round began
	reshaped bool // the round has cut tables
	flushed  bool // flushDeletions has flushed
	viewed   bool // the round has waited in vain for a view to close; see viewPatience

	// The next round inherits these fields.
	surveyed     bool      // markOldDeletions has run
	resumedAt    time.Time // when compactions were last resumed
	resumedSpace int64     // the lowest value of compactionSpace since resumedAt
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
	endsSpan := func(p *piece) bool { return !bytes.HasSuffix(p.To, gap) }
	var chosen []*piece
	for rest := all; len(rest) > 0; {
		n := 1 + slices.IndexFunc(rest, endsSpan)
		chosen = append(chosen, r.choose(rest[:n])...)
		rest = rest[n:]
	}

	r.resumeIfUseful(all)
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

// markOldDeletions handles the deletions that were already in the checkpoint's tables when the store was opened. It adds
// marks for them, which tell a round where to measure.
func (r *round) markOldDeletions() {
	levels, err := r.pebble.SSTables(pebble.WithProperties())
	r.must("list the tables", err)
	for _, t := range slices.Concat(levels...) {
		keys := store.Range{From: t.Smallest.UserKey, To: t.Largest.UserKey}
		if n := t.Properties.NumPointDeletions(); n > 0 {
			r.garbage.add(mark{Range: keys, rows: float64(n)})
		}
		if t.Properties.NumRangeDeletions > 0 {
			// A range deletion drops the oldest rows, but the same table may also hold the newest rows. The table's range of
			// keys then includes all live rows in between, and measuring those would take long. So the mark ends at the
			// first live row.
			r.Scan(keys.From, keys.To, false, func(key, _ []byte) bool {
				keys.To = bytes.Clone(key)
				return false
			})
			r.garbage.add(mark{Range: keys, rows: droppedRows})
		}
	}
}

// enough returns the number of dead bytes at which a piece is worth a compaction.
func (r *round) enough(p *piece) float64 {
	share := deadSmall
	if r.full {
		share = deadWhenFull
	} else if p.large() {
		share = deadLarge
	}
	return max(share*(p.bytes+p.hidden), leastGain*float64(r.sizes.memtable))
}

// gain returns how many bytes a compaction of the piece is known to free, or 0 if that is too little to be worth a
// compaction.
func (r *round) gain(p *piece) float64 {
	if dead := p.dead + p.hidden; dead >= r.enough(p) {
		return dead
	}
	return 0
}

// selection is the working state of the method choose for one span.
type selection struct {
	chosen      []*piece      // the pieces to compact
	missingGain float64       // how many more bytes the pieces must free to reach deadInSpan
	rested      time.Duration // the sum of the pauses, see measureRest
}

// choose measures the pieces of a span, cuts out the empty pieces, and returns the pieces that should be compacted.
func (r *round) choose(span []*piece) []*piece {
	var s selection
	for _, p := range span {
		s.missingGain += deadInSpan*p.bytes - r.gain(p)
	}

	for _, p := range span {
		if !r.due(&s, p) && !r.hasEnoughNewDeletions(p) {
			continue
		}
		if r.stuck(&s, p) || r.viewed || s.rested >= reclaimDelay {
			r.garbage.changed.Store(true) // the next round tries again
			continue
		}
		r.examine(&s, p)
	}
	return s.chosen
}

// due reports whether a piece should be compacted, according to its last measurement.
func (r *round) due(s *selection, p *piece) bool {
	if p.fragmented() {
		return true
	}
	return r.gain(p) > 0 && (r.full || s.missingGain <= 0)
}

// hasEnoughNewDeletions reports whether the deletions since the last measurement may have brought a piece to its threshold
// for a compaction. Those deletions must also amount to at least a quarter of the threshold. Otherwise a piece just below
// the threshold would be measured again after each deletion.
func (r *round) hasEnoughNewDeletions(p *piece) bool {
	suspected := min(p.suspected(), p.bytes)
	missing := r.enough(p) - p.dead - p.hidden
	return suspected >= max(missing, r.enough(p)/4)
}

// stuck reports whether measuring a piece again would be useless: it has no new deletions, it cannot be empty, and this
// round cannot compact it.
func (r *round) stuck(s *selection, p *piece) bool {
	mayBeEmpty := p.dead >= p.bytes*deadEntirely
	return p.deleted == 0 && !mayBeEmpty && !r.canCompact(s, p)
}

// canCompact reports whether a piece can be compacted in this round. The round must have chosen fewer than maxCompacted
// pieces of the span so far, and the disk must have enough free space.
func (r *round) canCompact(s *selection, p *piece) bool {
	return len(s.chosen) < maxCompacted && r.hasSpaceFor(p)
}

// examine measures a piece. Then it cuts the piece out, chooses it for a compaction, or leaves it as it is.
func (r *round) examine(s *selection, p *piece) {
	start := time.Now()
	r.watchRange(p.Range)
	s.missingGain += r.gain(p) // replace the old gain by the measured one
	first, last := r.measure(p)
	s.missingGain -= r.gain(p)

	if r.gain(p) == 0 && !p.fragmented() {
		rest := measureRest * time.Since(start)
		s.rested += rest
		if !r.full {
			r.sleep(min(rest, reclaimDelay))
		}
		return
	}
	if !r.due(s, p) {
		r.garbage.changed.Store(true) // later pieces of the span may add the missing gain
		return
	}
	if !r.outlastViews() {
		return
	}
	if first == nil && r.cutOut(p) {
		p.dead = 0
		return
	}
	if !r.canCompact(s, p) {
		r.garbage.changed.Store(true) // the next round tries again
		return
	}

	r.cutOff(p)
	if p.fragmented() || p.hidden > 0 {
		p.rewrite = [][]byte{first, last}
	}
	s.chosen = append(s.chosen, p)
}

// outlastViews waits up to viewPatience until all views that are open now have closed, and reports whether they have closed.
// Views that open later do not matter, because they do not contain the rows that a measurement has found dead. After one
// timeout, the round does not wait again.
func (r *round) outlastViews() bool {
	r.mu.Lock()
	views := r.lastView
	r.mu.Unlock()
	const steps = 20
	for i := 0; r.hasViewUpTo(views); i++ {
		r.viewed = r.viewed || i == steps
		if r.viewed {
			return false
		}
		r.sleep(viewPatience / steps)
	}
	return true
}

// watchRange starts to watch a range for writes: when Commit sets a row in that range, it also sets the field DB.written.
func (r *round) watchRange(keys store.Range) {
	defer r.lockWrites()()
	r.watched = keys
	r.written = false
}

// cutOut removes a piece that was measured as empty from all tables, and also from open views. The piece must be watched
// (see watchRange). If a row was written to it meanwhile, cutOut removes nothing and returns false.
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

// flushDeletions flushes the memtables. Call it before an excise, which removes a range of keys from the tables. If that
// range overlaps a deletion that is still in a memtable, Pebble starts a flush by itself, and all commits must wait for that
// flush.
//
// After flushDeletions, the memtables hold no deletions from before the round, and no ranges that were dropped during the
// round.
func (r *round) flushDeletions() {
	const tries = 3 // a range may be dropped during a flush, too
	for range tries {
		if !r.canFlush(r.space()) {
			return
		}
		dropped := r.garbage.dropped.Swap(false)
		if r.flushed && !dropped {
			return
		}
		mustLive(r.life)
		r.flush()
		r.flushed = true
	}
}

// excise removes a range of keys from all tables. It writes no table: the rest of a table becomes a virtual table in the
// same file. The caller holds DB.writing.
func (r *round) excise(from, to []byte) {
	// Pebble (2.1.7) drops a part of the table if a read is cancelled, as it does if a read fails; see watchedFile.ReadAt.
	// Views and checkpoints keep reading after Close, so only a failure of the store may cancel the cut.
	err := r.pebble.Excise(r.health, pebble.KeyRange{Start: from, End: to})
	mustLive(r.life)
	r.must("remove a key range", err)
	r.reshaped = true
	r.garbage.changed.Store(true)
}

// resumeIfUseful resumes the compactions that were paused for lack of free space. It does so only if tables were cut, more
// space is free, or the duration retryAfter has passed.
//
// On resuming, Pebble first repeats the compaction that had run out of space. So resumeIfUseful cuts that compaction's input
// tables into pieces beforehand, which makes the compaction smaller.
func (r *round) resumeIfUseful(all []*piece) {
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

	available := r.compactionSpace()
	r.resumedSpace = min(r.resumedSpace, available)
	if r.reshaped || available > r.resumedSpace+spaceCheckBytes || time.Since(r.resumedAt) >= retryAfter {
		r.resumedAt = time.Now()
		r.resumedSpace = available
		r.compactions.resume()
	}
}

// writeAgain writes rows again with their current values, in order to make Pebble rewrite their tables. Pebble rewrites
// tables in its last level only when it merges newer rows into them. It then rewrites all tables between the first and the
// last of these rows.
func (r *round) writeAgain(keys [][]byte) {
	defer r.lockWrites()()
	for _, key := range keys {
		if value, ok := (reader{r.DB, r.pebble, r.life}).Get(key); ok {
			r.must("write a row", r.pebble.Set(key, value, pebble.NoSync))
		}
	}
}

// lockWrites locks the mutex DB.writing, so that commits do not run while reclaim or Scrub changes the store.
func (d *DB) lockWrites() (unlock func()) { return d.lock(d.writing) }

// lock locks a mutex that is implemented as a channel with one slot. The mutex may be held across disk writes. lock panics
// if the store fails or is closed while it waits.
func (d *DB) lock(mutex chan struct{}) (unlock func()) {
	select {
	case mutex <- struct{}{}:
	case <-d.life.Done():
		mustLive(d.life)
	}
	return func() { <-mutex }
}
