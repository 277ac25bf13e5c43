package rowstore

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"slices"
	"sort"

	"github.com/cockroachdb/pebble/v2"

	"github.com/syllecta/syllecta/fsm/store"
)

const (
	// largeRowBytes is what a deleted row of a large kind may have taken. The mean says nothing about such rows.
	largeRowBytes = 1 << 20
	// A table is small below one part in smallShare of a memtable. A piece is crowded with more than maxSmallTables of them.
	smallShare, maxSmallTables = 8, 12
)

// gap makes a key that lies just behind another, and that no row has had or will have.
var gap = []byte("\x00" + rand.Text())

// piece is a range of keys with about a memtable's size of tables, or with one larger table. It ends at a gap or with its span.
type piece struct {
	store.Range
	tables []*table // that overlap it
	bytes  float64  // about its part of them
	rows   float64  // the same
	hidden float64  // its part of the bytes that were cut out of tables, and are still in their files
	small  int      // its small tables that a compaction would merge

	deleted, dead float64 // its part of the marks

	rewrite [][]byte // the keys to write again before its compaction
}

// table is a table of Pebble. A virtual one is a part of a file.
type table struct {
	pebble.SSTableInfo
	hidden float64
}

func (p *piece) large() bool {
	_, large := cellBits[kindOf(p.From)]
	return large
}

// suspected returns how many bytes the deletions since the last measurement may have left dead.
func (p *piece) suspected() float64 {
	if p.large() {
		return p.deleted * largeRowBytes
	}
	return 2 * p.deleted * p.bytes / max(1, p.rows) // the row and its tombstone
}

// mark returns what the next round must know of the piece.
func (p *piece) mark() mark {
	// Only the keys of its tables, so that the mark stays with them when the pieces shift.
	var keys store.Range
	for _, t := range p.tables {
		keys = hull(keys, store.Range{From: t.Smallest.UserKey, To: t.Largest.UserKey})
	}
	if bytes.Compare(keys.From, p.From) < 0 {
		keys.From = p.From
	}
	if bytes.Compare(keys.To, p.To) >= 0 {
		keys.To = bytes.TrimSuffix(p.To, gap)
	}
	return mark{keys, p.deleted, p.dead}
}

// straddled reports whether a table goes on across a key at which a piece begins or ends.
func (p *piece) straddled(key []byte) bool {
	return bytes.HasSuffix(key, gap) && slices.ContainsFunc(p.tables, func(t *table) bool {
		return bytes.Compare(t.Smallest.UserKey, key) < 0 && bytes.Compare(key, t.Largest.UserKey) < 0
	})
}

// tables returns all tables.
func (d *DB) tables() (all []*table) {
	levels, err := d.pebble.SSTables()
	d.must("list the tables", err)
	used := make(map[uint64]float64) // by file
	for _, level := range levels {
		for _, t := range level {
			all = append(all, &table{SSTableInfo: t})
			used[uint64(t.BackingSSTNum)] += float64(t.Size)
		}
	}
	for _, t := range all {
		if !t.Virtual {
			continue
		}
		// A compaction may just have removed the file.
		if file, err := d.options.FS.Stat(d.options.FS.PathJoin(d.dir, t.BackingSSTNum.String()+".sst")); err == nil {
			t.hidden = float64(t.Size) * max(0, float64(file.Size())/max(1, used[uint64(t.BackingSSTNum)])-1)
		}
	}
	return all
}

// divide returns the pieces of the spans that have tables, in the order of their keys.
func divide(tables []*table, marks []mark, memtable uint64) (all []*piece) {
	slices.SortFunc(tables, func(a, b *table) int { return bytes.Compare(a.Largest.UserKey, b.Largest.UserKey) })
	// Going backwards finds the clusters: the runs of tables that overlap each other.
	apart, separable := make([]bool, len(tables)), make([]bool, len(tables))
	var lowest, highest []byte // of the first keys of the later tables in the cluster
	for i, t := range slices.Backward(tables) {
		if apart[i] = lowest == nil || bytes.Compare(t.Largest.UserKey, lowest) < 0; apart[i] {
			lowest, highest = t.Smallest.UserKey, nil
		}
		separable[i] = bytes.Compare(t.Largest.UserKey, highest) < 0
		lowest = slices.MinFunc([][]byte{lowest, t.Smallest.UserKey}, bytes.Compare)
		highest = slices.MaxFunc([][]byte{highest, t.Smallest.UserKey}, bytes.Compare)
	}
	// A piece ends within a cluster only between whole tables. So each cut separates some, and the cutting comes to an end.
	var size uint64
	for i, t := range tables {
		if whole := spanOf(kindOf(t.Smallest.UserKey)); len(all) == 0 || bytes.Compare(all[len(all)-1].To, whole.From) <= 0 {
			all, size = append(all, &piece{Range: whole}), 0
		}
		p := all[len(all)-1]
		if bytes.Compare(p.From, t.Smallest.UserKey) <= 0 {
			size += t.Size
		}
		if fence := slices.Concat(t.Largest.UserKey, gap); (apart[i] && size >= memtable/2 || separable[i] && size >= memtable) &&
			i+1 < len(tables) && bytes.Compare(tables[i+1].Smallest.UserKey, p.To) < 0 && bytes.Compare(fence, p.To) < 0 {
			all, size = append(all, &piece{Range: store.Range{From: fence, To: p.To}}), 0
			p.To = fence
		}
	}
	type cell struct {
		p      *piece
		number uint64
	}
	cells := make(map[cell]bool)
	for _, t := range tables {
		some := overlapping(all, store.Range{From: t.Smallest.UserKey, To: t.Largest.UserKey})
		for _, p := range some {
			n := float64(len(some))
			p.tables = append(p.tables, t)
			p.bytes, p.rows, p.hidden = p.bytes+float64(t.Size)/n, p.rows+float64(t.TableStats.NumEntries)/n, p.hidden+t.hidden/n
		}
		if len(some) == 1 && t.Size < memtable/smallShare {
			c := cell{some[0], cellOf(t.Smallest.UserKey)}
			if cells[c] { // each cell keeps a table of its own
				c.p.small++
			}
			cells[c] = true
		}
	}
	for _, m := range marks {
		some := overlapping(all, m.Range)
		for _, p := range some {
			p.deleted, p.dead = p.deleted+m.rows/float64(len(some)), p.dead+m.dead/float64(len(some))
		}
	}
	return all
}

// overlapping returns the pieces that have a part of a range, of which both ends are included.
func overlapping(all []*piece, r store.Range) []*piece {
	all = all[sort.Search(len(all), func(i int) bool { return bytes.Compare(all[i].To, r.From) > 0 }):]
	return all[:sort.Search(len(all), func(i int) bool { return bytes.Compare(all[i].From, r.To) > 0 })]
}

// cellOf returns the number of a key's cell, or 0 if its kind has none.
func cellOf(key []byte) uint64 {
	if shift, large := cellBits[kindOf(key)]; large && len(key) >= cellKeyBytes {
		return binary.BigEndian.Uint64(key[1:]) >> shift
	}
	return 0
}

// measure reads the rows of a piece to learn how many of its bytes are dead. It returns the keys of its first and its last row,
// which are nil if it has none.
func (d *DB) measure(p *piece) (first, last []byte) {
	levels, err := d.pebble.SSTables(pebble.WithKeyRangeFilter(p.From, p.To), pebble.WithApproximateSpanBytes(), pebble.WithProperties())
	d.must("list the tables", err)
	var stored, raw, live float64 // on disk; the same without compression; the part of that which is alive
	for _, t := range slices.Concat(levels...) {
		stored += float64(t.ApproximateSpanBytes)
		raw += float64(t.Properties.RawKeySize+t.Properties.RawValueSize) * float64(t.ApproximateSpanBytes) / float64(max(1, t.Size))
	}
	const trailerBytes = 8 // that Pebble adds to a key
	d.Scan(p.From, p.To, false, func(key, value []byte) bool {
		if first == nil {
			first = bytes.Clone(key)
		}
		last, live = append(last[:0], key...), live+float64(len(key)+trailerBytes+len(value))
		return d.life.Err() == nil
	})
	mustLive(d.life)
	p.bytes, p.dead, p.deleted = stored, stored*max(0, 1-live/max(1, raw)), 0
	return first, last
}
