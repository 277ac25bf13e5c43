package rowstore

import (
	"bytes"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/syllecta/syllecta/fsm/store"
)

// keptInLevel0 is how many tables thinLevel0 leaves in level 0. It is half of Pebble's limit, at which Pebble begins to
// compact level 0 after each flush.
const keptInLevel0 = 250

// thinLevel0 moves old tables from level 0 to a lower level. Such a move usually rewrites no data.
//
// A saved result has two rows: a large row with its content, and a small key row by which it is found. The large rows arrive
// in the order of their keys, so their tables overlap no other table. Pebble (2.1.7) leaves such tables in level 0, where they
// pile up.
//
// Without thinLevel0, level 0 would reach Pebble's limit on the number of tables. Pebble would then compact level 0 after every
// flush instead of after every sixth flush. That is wasteful, because each of these compactions would merge only a few new key
// rows with the next level.
func (r *round) thinLevel0() {
	levels, err := r.pebble.SSTables()
	r.must("list the tables", err)
	// Limit the number of moves. They are part of a round, one pass that reclaims disk space, and DB.Scrub may be waiting
	// for that round to end.
	surplus := min(len(levels[0])-keptInLevel0, maxCompacted)
	for _, t := range levels[0] { // the oldest table comes first
		if surplus <= 0 || r.full { // a move may cause a flush, which needs free space
			return
		}
		if overlapsAnother(t, levels) {
			continue
		}
		keys := store.Range{From: t.Smallest.UserKey, To: slices.Concat(t.Smallest.UserKey, gap)}
		if !r.compact(&piece{Range: keys, bytes: float64(t.Size)}) {
			return
		}
		surplus--
	}
}

// overlapsAnother reports whether the keys of t overlap those of another table in any level.
func overlapsAnother(t pebble.SSTableInfo, levels [][]pebble.SSTableInfo) bool {
	overlaps := func(other pebble.SSTableInfo) bool {
		return other.FileNum != t.FileNum &&
			bytes.Compare(other.Smallest.UserKey, t.Largest.UserKey) <= 0 &&
			bytes.Compare(t.Smallest.UserKey, other.Largest.UserKey) <= 0
	}
	for _, level := range levels {
		if slices.ContainsFunc(level, overlaps) {
			return true
		}
	}
	return false
}
