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
	// largeRowBytes is the assumed size of a deleted row of a large kind, such as a record or a payload (see cellBits). For
	// other kinds, the estimate uses the mean size of the rows. For a large kind, that mean says nothing about the size of a
	// single row.
	largeRowBytes = 1 << 20
	// A table is small if it has less than 1/smallShare of a memtable's size. A piece is fragmented if it has more than
	// maxSmallTables small tables.
	smallShare, maxSmallTables = 8, 12
)

// gap is a random suffix. Appending it to a key gives a boundary that sorts just after that key. Because the suffix is
// random, no row has such a boundary as its key.
var gap = []byte("\x00" + rand.Text())

// piece is a range of keys. The methods reclaim and Scrub work on one piece at a time. A piece has either tables (Pebble's SST
// files) that add up to about the size of a memtable, or one larger table.
//
// Each piece lies within a span, which is a range of keys that may share a table (see spanOf). A piece ends at a key that has
// the suffix `gap`, or at the end of its span.
//
// The sizes and counts are estimates. If a table or a mark (a note that rows were deleted in a range) overlaps several
// pieces, it is divided equally among them.
type piece struct {
	store.Range
	tables []*table // the tables that overlap the piece
	bytes  float64  // the size on disk
	rows   float64  // the number of entries in the tables
	hidden float64  // bytes that were excised from the tables, but are still in their files
	small  int      // the number of small tables that a compaction would merge

	deleted float64 // rows deleted since the last measurement
	dead    float64 // bytes on disk that the last measurement found to belong to no live row

	// rewrite has the keys whose rows are written again before the compaction, to make Pebble rewrite their tables (see
	// writeAgain).
	rewrite [][]byte
}

// table is one of Pebble's tables. A virtual table uses only a part of its file.
type table struct {
	pebble.SSTableInfo
	hidden float64 // this table's share of the bytes in its file that no table uses
}

func (p *piece) large() bool {
	_, large := cellBits[kindOf(p.From)]
	return large
}

// fragmented reports whether the piece has so many small tables that merging them is worth a compaction.
func (p *piece) fragmented() bool { return p.small > maxSmallTables }

// suspected estimates how many bytes on disk may be dead because of the rows that were deleted since the last measurement.
func (p *piece) suspected() float64 {
	if p.large() {
		return p.deleted * largeRowBytes
	}
	return 2 * p.deleted * p.bytes / max(1, p.rows) // the row and its tombstone
}

// mark returns a mark that carries the piece's counts of deleted rows and dead bytes over to the next round of reclaim.
func (p *piece) mark() mark {
	// The mark covers only the keys of the piece's tables, so that it stays with these tables when the next round divides
	// the store differently.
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

// straddled reports whether a table crosses key, which is the start or the end of the piece.
func (p *piece) straddled(key []byte) bool {
	return bytes.HasSuffix(key, gap) && slices.ContainsFunc(p.tables, func(t *table) bool {
		return bytes.Compare(t.Smallest.UserKey, key) < 0 && bytes.Compare(key, t.Largest.UserKey) < 0
	})
}

// tables returns all tables.
func (d *DB) tables() (all []*table) {
	levels, err := d.pebble.SSTables()
	d.must("list the tables", err)
	used := make(map[uint64]float64) // the bytes that tables use, by file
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

// divide splits each span that has tables into pieces, and returns the pieces in the order of their keys. As a side effect,
// it sorts the slice `tables`.
func divide(tables []*table, marks []mark, memtable uint64) []*piece {
	slices.SortFunc(tables, func(a, b *table) int { return bytes.Compare(a.Largest.UserKey, b.Largest.UserKey) })
	pieces := emptyPieces(tables, memtable)
	assignTables(pieces, tables, memtable)
	assignMarks(pieces, marks)
	return pieces
}

// tableEnd describes the position after the last key of a table. Here a "cluster" is a sequence of tables that overlap each
// other.
type tableEnd struct {
	endsCluster bool // no later table overlaps this one
	separable   bool // a later table of the same cluster lies entirely after this one
}

// allowsCut reports whether a piece that has reached the given size should end at this position.
//
// Within a cluster, a piece may end only where at least one whole table lies on each side of the boundary. Both sides then
// overlap fewer tables than the whole cluster, so a cluster cannot be split again and again without end.
func (e tableEnd) allowsCut(size, memtable uint64) bool {
	if e.endsCluster && size >= memtable/2 {
		return true
	}
	return e.separable && size >= memtable
}

// tableEnds returns a tableEnd for each table. The tables must be sorted by their last keys.
func tableEnds(tables []*table) []tableEnd {
	ends := make([]tableEnd, len(tables))
	var lowest, highest []byte // the lowest and the highest first key of the later tables in the cluster
	for i, t := range slices.Backward(tables) {
		if lowest == nil || bytes.Compare(t.Largest.UserKey, lowest) < 0 {
			ends[i].endsCluster = true
			lowest = t.Smallest.UserKey
			highest = nil
		}
		ends[i].separable = bytes.Compare(t.Largest.UserKey, highest) < 0
		lowest = slices.MinFunc([][]byte{lowest, t.Smallest.UserKey}, bytes.Compare)
		highest = slices.MaxFunc([][]byte{highest, t.Smallest.UserKey}, bytes.Compare)
	}
	return ends
}

// emptyPieces returns pieces in which only the range is set. The tables must be sorted by their last keys.
func emptyPieces(tables []*table, memtable uint64) (pieces []*piece) {
	ends := tableEnds(tables)
	var size uint64 // of the tables that begin in the last piece
	for i, t := range tables {
		span := spanOf(kindOf(t.Smallest.UserKey))
		startsSpan := len(pieces) == 0 || bytes.Compare(pieces[len(pieces)-1].To, span.From) <= 0
		if startsSpan {
			pieces = append(pieces, &piece{Range: span})
			size = 0
		}

		p := pieces[len(pieces)-1]
		if bytes.Compare(p.From, t.Smallest.UserKey) <= 0 {
			size += t.Size
		}

		boundary := slices.Concat(t.Largest.UserKey, gap)
		moreInSpan := i+1 < len(tables) && bytes.Compare(tables[i+1].Smallest.UserKey, p.To) < 0
		if ends[i].allowsCut(size, memtable) && moreInSpan && bytes.Compare(boundary, p.To) < 0 {
			pieces = append(pieces, &piece{Range: store.Range{From: boundary, To: p.To}})
			p.To = boundary
			size = 0
		}
	}
	return pieces
}

// assignTables adds each table to the pieces that it overlaps, and counts the small tables of each piece.
func assignTables(pieces []*piece, tables []*table, memtable uint64) {
	type cell struct {
		p      *piece
		number uint64
	}
	hasSmallTable := make(map[cell]bool)
	for _, t := range tables {
		overlapped := overlapping(pieces, store.Range{From: t.Smallest.UserKey, To: t.Largest.UserKey})
		n := float64(len(overlapped))
		for _, p := range overlapped {
			p.tables = append(p.tables, t)
			p.bytes += float64(t.Size) / n
			p.rows += float64(t.TableStats.NumEntries) / n
			p.hidden += t.hidden / n
		}

		if len(overlapped) == 1 && t.Size < memtable/smallShare {
			// Even a compaction leaves one table in each cell (a group of rows, see cellBits). So the first small table of a
			// cell does not count.
			c := cell{overlapped[0], cellOf(t.Smallest.UserKey)}
			if hasSmallTable[c] {
				c.p.small++
			}
			hasSmallTable[c] = true
		}
	}
}

// assignMarks divides each mark equally among the pieces that it overlaps.
func assignMarks(pieces []*piece, marks []mark) {
	for _, m := range marks {
		overlapped := overlapping(pieces, m.Range)
		n := float64(len(overlapped))
		for _, p := range overlapped {
			p.deleted += m.rows / n
			p.dead += m.dead / n
		}
	}
}

// overlapping returns the pieces that overlap a range. Both ends of the range are included.
func overlapping(all []*piece, r store.Range) []*piece {
	all = all[sort.Search(len(all), func(i int) bool { return bytes.Compare(all[i].To, r.From) > 0 }):]
	return all[:sort.Search(len(all), func(i int) bool { return bytes.Compare(all[i].From, r.To) > 0 })]
}

// cellOf returns the number of a key's cell (see cellBits), or 0 if keys of that kind are not grouped into cells.
func cellOf(key []byte) uint64 {
	if shift, large := cellBits[kindOf(key)]; large && len(key) >= cellKeyBytes {
		return binary.BigEndian.Uint64(key[1:]) >> shift
	}
	return 0
}

// measure reads the rows of a piece to learn how many of its bytes are dead. It returns the keys of its first and its last row,
// which are nil if it has none.
func (d *DB) measure(p *piece) (first, last []byte) {
	levels, err := d.pebble.SSTables(
		pebble.WithKeyRangeFilter(p.From, p.To), pebble.WithApproximateSpanBytes(), pebble.WithProperties())
	d.must("list the tables", err)
	var stored, raw float64 // the size of the piece on disk, and before compression
	for _, t := range slices.Concat(levels...) {
		rawTable := float64(t.Properties.RawKeySize + t.Properties.RawValueSize)
		stored += float64(t.ApproximateSpanBytes)
		raw += rawTable * float64(t.ApproximateSpanBytes) / float64(max(1, t.Size))
	}

	const trailerBytes = 8 // Pebble adds these to each key
	var live float64       // the bytes of live rows, before compression
	d.Scan(p.From, p.To, false, func(key, value []byte) bool {
		if first == nil {
			first = bytes.Clone(key)
		}
		last = append(last[:0], key...)
		live += float64(len(key) + trailerBytes + len(value))
		return d.life.Err() == nil
	})
	mustLive(d.life)
	p.bytes = stored
	p.dead = stored * max(0, 1-live/max(1, raw))
	p.deleted = 0
	return first, last
}
