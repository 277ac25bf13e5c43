package fsm

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
)

// Each event is in one block of each tier, and a block lies within one of the tier above. A block takes no more events once it has had
// that many, or once its row has that many bytes. Where blocks begin differs between nodes, and decides no result.
var blockTiers = [...]struct {
	kind          byte
	events, bytes int
}{{kindWideBlock, 4_096, 16 << 10}, {kindBlock, 64, 4 << 10}}

// eventBlock sums up consecutive events of a tenant. A listing passes over the blocks that have nothing for it. A count looks
// only into those blocks in which its time or one of its buckets begins or ends. That holds for any size of buckets, any rate of
// events, and dates that are out of order.
type eventBlock struct {
	lastSeq              uint64
	earliestMs, latestMs int64  // of ReceivedAtMs; they stay when events are removed
	tallies              []byte // encoded, none of them empty
}

// openBlocks are the blocks that take a tenant's next event, if they have room.
type openBlocks [len(blockTiers)]struct {
	firstSeq uint64
	room     int
}

// groupTally counts the events that are the same in all that a query can select, besides time and name.
type groupTally struct {
	group              []byte // see groupOf
	events, duplicates uint64
}

// What a group says about the duplicates of its events.
const (
	noDuplicates = iota
	ownDuplicates
	sharedDuplicates // from Level8 on
)

func duplicatesOf(e *Event) byte {
	switch {
	case e.Duplicates == 0:
		return noDuplicates
	case e.sharesDuplicates:
		return sharedDuplicates
	default:
		return ownDuplicates
	}
}

func groupOf(e *Event) []byte {
	b := binary.AppendUvarint(append(make([]byte, 0, 64), byte(e.Status)), uint64(e.Source))
	b = appendBool(append(b, duplicatesOf(e)), e.Mismatch)
	b = appendString(appendString(appendString(b, e.Provider), e.SourceName), e.Type)
	if e.allTypesGrouped {
		return appendString(appendString(appendString(b, e.Destination), e.RawType), e.FineType)
	}
	return appendLastDestination(b, e)
}

// sampleOf returns an event that has only the fields of a group.
func sampleOf(group []byte) (e Event) {
	d := decoder{b: group}
	e.Status, e.Source = EventStatus(d.small(byte(EventQueued), byte(eventStatusEnd), "status")), d.sourceID()
	e.Duplicates, e.Mismatch = d.uvarint("duplicates"), d.bool("mismatch")
	e.sharesDuplicates = e.Duplicates == sharedDuplicates
	e.Provider, e.SourceName = d.string(0, MaxSlugBytes, "provider"), d.string(0, MaxSlugBytes, "source name")
	e.Type = d.string(0, MaxEventTypeBytes, "type")
	if len(d.b) > 0 {
		e.Destination = d.string(0, MaxSlugBytes, "destination")
	}
	if e.allTypesGrouped = len(d.b) > 0; e.allTypesGrouped {
		e.RawType, e.FineType = d.string(0, MaxEventTypeBytes, "raw type"), d.string(0, MaxEventTypeBytes, "fine type")
	}
	failOn(d.finish())
	return e
}

func decodeBlock(row []byte) (b eventBlock) {
	d := decoder{b: row}
	b.lastSeq, b.earliestMs, b.latestMs = d.uvarint("seq"), d.integer(0, maxInstantMs, "date"), d.integer(0, maxInstantMs, "date")
	failOn(d.err)
	b.tallies = d.b
	return b
}

// cutTally returns the first of the encoded tallies, and the others. It is several times faster than a decoder.
func cutTally(b []byte) (t groupTally, rest []byte) {
	size, b := cutUvarint(b)
	if size > uint64(len(b)) {
		failOn(errTallyCutShort)
	}
	t.group = b[:size]
	t.events, b = cutUvarint(b[size:])
	t.duplicates, b = cutUvarint(b)
	return t, b
}

func cutUvarint(b []byte) (v uint64, rest []byte) {
	v, n := binary.Uvarint(b)
	if n <= 0 {
		failOn(errTallyCutShort)
	}
	return v, b[n:]
}

var errTallyCutShort = errors.New("a tally is cut short")

func appendTally(b []byte, t groupTally) []byte {
	if t.events == 0 {
		return b
	}
	return binary.AppendUvarint(binary.AppendUvarint(appendString(b, t.group), t.events), t.duplicates)
}

// tallyOf returns the tally of one event, or an empty one for nil.
func tallyOf(e *Event) groupTally {
	if e == nil {
		return groupTally{}
	}
	return groupTally{groupOf(e), 1, e.Duplicates}
}

// chooseBlocks gives a tenant's newest event its blocks.
func (s *eventStore) chooseBlocks(e *Event) {
	open, begin := s.openBlocks[e.Tenant], false
	for tier := range open {
		b := &open[tier]
		if begin = begin || b.room == 0; begin {
			b.firstSeq, b.room = e.ID.Seq, blockTiers[tier].events
		}
		b.room--
		e.blocks[tier] = b.firstSeq
	}
	s.openBlocks[e.Tenant] = open
}

// retally changes the blocks of an event: the event leaves the group of out, and joins that of in. Either may be empty.
func (s *eventStore) retally(e *Event, in, out groupTally) {
	if !bytes.Equal(in.group, out.group) || in.duplicates != out.duplicates {
		for tier := range blockTiers {
			s.retallyTier(tier, e, in, out)
		}
	}
}

func (s *eventStore) retallyTier(tier int, e *Event, in, out groupTally) {
	firstSeq := e.blocks[tier]
	key, b := rowKey(blockTiers[tier].kind, uint32(e.Tenant), firstSeq), eventBlock{earliestMs: math.MaxInt64}
	if firstSeq != e.ID.Seq || out.events > 0 { // a new block has no row
		if row, ok := s.rows.Get(key); ok {
			b = decodeBlock(row)
		}
	}
	row := binary.AppendUvarint(make([]byte, 0, len(b.tallies)+len(in.group)+48), max(b.lastSeq, e.ID.Seq))
	row = binary.AppendVarint(binary.AppendVarint(row, min(b.earliestMs, e.ReceivedAtMs)), max(b.latestMs, e.ReceivedAtMs))
	empty, uncopied := len(row), b.tallies
	for rest := b.tallies; len(rest) > 0 && in.events+out.events > 0; {
		t, after := cutTally(rest)
		joins, leaves := bytes.Equal(t.group, in.group), bytes.Equal(t.group, out.group)
		if joins {
			t.events, t.duplicates, in = t.events+1, t.duplicates+in.duplicates, groupTally{}
		}
		if leaves {
			t.events, t.duplicates, out = t.events-1, t.duplicates-out.duplicates, groupTally{}
		}
		if joins || leaves {
			row, uncopied = appendTally(append(row, uncopied[:len(uncopied)-len(rest)]...), t), after
		}
		rest = after
	}
	if row = appendTally(append(row, uncopied...), in); len(row) == empty {
		s.rows.Delete(key)
		return
	}
	s.rows.Set(key, row)
	if open := s.openBlocks[e.Tenant]; len(row) >= blockTiers[tier].bytes && open[tier].firstSeq == firstSeq {
		open[tier].room = 0
		s.openBlocks[e.Tenant] = open
	}
}
