package rowstore

import (
	"encoding/binary"
	"math"
	"math/bits"

	"github.com/cockroachdb/pebble/v2"

	"github.com/syllecta/syllecta/fsm/store"
)

// cellBits defines how the rows of the large kinds are grouped into cells.
//
// The kind of a row is the first byte of its key. A kind is called large if its rows are large, and are looked up only when
// they exist. In the keys of such rows, the kind is followed by a big-endian number that rises with time. A cell is a group
// of rows whose numbers differ only in the last cellBits[kind] bits.
var cellBits = map[byte]int{
	store.KindRecord:  21, // a cell has the records that expire within the same 35 minutes
	store.KindPayload: 16, // a cell has the payloads of 65,536 consecutive events
}

// cellKeyBytes is the size of the key at which a cell begins. Keys of rows are longer.
const cellKeyBytes = 1 + 8

func kindOf(key []byte) byte {
	if len(key) == 0 {
		return 0
	}
	return key[0]
}

// span tells Pebble where a table (an SST file) must end, if the table begins at the key `start`.
//
// Pebble can move a table to a lower level without rewriting it if no other table overlaps it. To avoid overlaps, tables end
// between kinds, and between cells. Cells help because large rows change at only a few places in the order of keys: new rows
// are added at one place for each TTL in use, and the oldest rows are deleted. Ending tables between cells puts these places
// into different tables.
func (d *DB) span(start []byte) (policy pebble.SpanPolicy, end []byte, err error) {
	kind := kindOf(start)
	// Only a compaction ends its tables between cells. If a flush did so, the few records with a rarely used TTL would get a
	// tiny table of their own, which would never be merged.
	//
	// Pebble does not say whether a flush or a compaction is calling. But a flush calls span once for each kind, so the
	// first call for a kind during a flush is taken to come from the flush. If that guess is wrong, the only cost is that a
	// table is rewritten.
	shift, large := cellBits[kind]
	endsWithCell := large && !d.backlog.flushAsks[kind].Swap(false)
	if endsWithCell && len(start) >= cellKeyBytes {
		number := binary.BigEndian.Uint64(start[1:])
		if len(start) == cellKeyBytes {
			// The table begins at the boundary of a cell and not at a row. That means that a deleted range of keys continues
			// from the previous cell. Such a range may cover millions of cells. To avoid writing a table for each of them,
			// make each table of the range at least twice as wide as the one before.
			shift = max(shift, bits.TrailingZeros64(number))
		}
		if last := number | (1<<shift - 1); last < math.MaxUint64 {
			return policy, binary.BigEndian.AppendUint64([]byte{kind}, last+1), nil
		}
	}
	if kind < math.MaxUint8 {
		end = spanOf(kind).To
	}
	return policy, end, nil
}

// spanOf returns the span of a kind: the range of keys that may share a table with that kind. All kinds of events share one
// span. No row has the kind 255.
func spanOf(kind byte) store.Range {
	if kind < store.KindEventsEnd {
		return store.Range{From: []byte{0}, To: []byte{store.KindEventsEnd}}
	}
	return store.Range{From: []byte{kind}, To: []byte{kind + 1}}
}
