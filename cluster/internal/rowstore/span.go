package rowstore

import (
	"encoding/binary"
	"math"
	"math/bits"

	"github.com/cockroachdb/pebble/v2"

	"github.com/syllecta/syllecta/fsm/store"
)

// cellBits has the kinds whose rows are large, and are read only if they exist. Their keys begin with a big-endian number that
// rises with time. A cell is the rows whose numbers differ only in that many last bits.
var cellBits = map[byte]int{
	store.KindRecord:  21, // 35 minutes of expiry times
	store.KindPayload: 16, // 65,536 events
}

// cellKeyBytes is the size of the key at which a cell begins. Keys of rows are longer.
const cellKeyBytes = 1 + 8

func kindOf(key []byte) byte {
	if len(key) == 0 {
		return 0
	}
	return key[0]
}

// span says where a table that begins with a key must end. Pebble moves a table down without rewriting it if no other table
// overlaps it. So tables end between kinds, and between the places at which large rows change: one for each TTL in use, and one
// for the oldest rows.
func (d *DB) span(start []byte) (policy pebble.SpanPolicy, end []byte, err error) {
	kind := kindOf(start)
	// A flush ignores cells, or each rare TTL would leave a tiny table that nothing ever merges. Pebble does not say who asks,
	// but a flush asks once for each kind. If a compaction is taken for it, that costs only a rewrite.
	if shift, large := cellBits[kind]; large && !d.backlog.flushAsks[kind].Swap(false) && len(start) >= cellKeyBytes {
		number := binary.BigEndian.Uint64(start[1:])
		if len(start) == cellKeyBytes {
			// A dropped range goes on from the cell before. It may cover millions, so its tables at least double in width.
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

// spanOf returns the keys that may share a table with those of a kind. No row has the last kind.
func spanOf(kind byte) store.Range {
	if kind < store.KindEventsEnd {
		return store.Range{From: []byte{0}, To: []byte{store.KindEventsEnd}}
	}
	return store.Range{From: []byte{kind}, To: []byte{kind + 1}}
}
