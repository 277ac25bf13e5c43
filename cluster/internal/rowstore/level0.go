package rowstore

import (
	"bytes"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/syllecta/syllecta/fsm/store"
)

// keptInLevel0 is half of the number of tables from which Pebble compacts level 0 after each flush.
const keptInLevel0 = 250

// thinLevel0 moves old tables down from level 0, which usually writes nothing. Large rows arrive in the order of their keys, so their
// tables overlap no other, and Pebble (2.1.7) lets them pile up. At its limit, Pebble would merge the few new key rows with the next
// level after every flush, instead of after every sixth.
func (r *round) thinLevel0() {
	levels, err := r.pebble.SSTables()
	r.must("list the tables", err)
	// The moves of one round are limited, because a scrub may be waiting for the round.
	surplus := min(len(levels[0])-keptInLevel0, maxCompacted)
	for _, t := range levels[0] { // the oldest table comes first
		if surplus <= 0 || r.full { // a move may cause a flush, which needs free space
			return
		}
		overlaps := func(other pebble.SSTableInfo) bool {
			return other.FileNum != t.FileNum &&
				bytes.Compare(other.Smallest.UserKey, t.Largest.UserKey) <= 0 && bytes.Compare(t.Smallest.UserKey, other.Largest.UserKey) <= 0
		}
		if slices.ContainsFunc(levels, func(level []pebble.SSTableInfo) bool { return slices.ContainsFunc(level, overlaps) }) {
			continue
		}
		keys := store.Range{From: t.Smallest.UserKey, To: slices.Concat(t.Smallest.UserKey, gap)}
		if !r.compact(&piece{Range: keys, bytes: float64(t.Size)}) {
			return
		}
		surplus--
	}
}
