package fsm

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
)

// A block summarizes consecutive events of a tenant (see eventBlock). Blocks come in several sizes, called tiers, and
// blockTiers lists them, the largest first. Each event is in one block of each tier, and each block lies within one block of
// the tier above.
//
// A block is closed once it has taken its tier's number of events, or once its row in the store has reached its tier's
// number of bytes. The boundaries of blocks differ between nodes, but no command or query has a different outcome because of
// that.
var blockTiers = [...]struct {
	kind          byte
	events, bytes int
}{{kindWideBlock, 4_096, 16 << 10}, {kindBlock, 64, 4 << 10}}

// eventBlock summarizes consecutive events of a tenant, with one tally for each group of events (see groupTally).
//
// A query that lists events skips the blocks that have no matching event. A query that counts events adds up the tallies. It
// has to read a block's events only if the query's time range, or one of its time buckets, begins or ends within that block.
// This holds for any size of buckets and any rate of events, and even if the events' ReceivedAtMs are out of order.
type eventBlock struct {
	lastSeq              uint64
	earliestMs, latestMs int64  // the range of ReceivedAtMs; removing an event does not narrow it
	tallies              []byte // the encoded groupTally values; each counts at least one event
}

// openBlocks has, for each tier, the block that takes a tenant's next event. If that block is full, a new block begins.
type openBlocks [len(blockTiers)]struct {
	firstSeq  uint64
	freeSlots int
}

// groupTally counts the events of one group. Two events are in the same group if they agree in all fields that a query can
// filter by, except for their times and their ids (EventQuery.Name).
type groupTally struct {
	group              []byte // see groupOf
	events, duplicates uint64
}

// One of these values is part of each group. It says whether the group's events have duplicates. The value sharedDuplicates
// means that the same webhook also has an event at another destination, which counts the same duplicates.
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

// groupOf encodes the fields that define an event's group.
func groupOf(e *Event) []byte {
	b := make([]byte, 0, 64)
	b = append(b, byte(e.Status))
	b = binary.AppendUvarint(b, uint64(e.Source))
	b = append(b, duplicatesOf(e))
	b = appendBool(b, e.Mismatch)
	b = appendString(b, e.Provider)
	b = appendString(b, e.SourceName)
	b = appendString(b, e.Type)
	if e.allTypesGrouped {
		b = appendString(b, e.Destination)
		b = appendString(b, e.RawType)
		return appendString(b, e.FineType)
	}
	return appendLastDestination(b, e)
}

// sampleOf returns an event that has only the fields of a group.
func sampleOf(group []byte) (e Event) {
	d := decoder{b: group}
	e.Status = EventStatus(d.small(byte(EventQueued), byte(eventStatusEnd), "status"))
	e.Source = d.sourceID()
	e.Duplicates = d.uvarint("duplicates") // a result of duplicatesOf, not a count
	e.Mismatch = d.bool("mismatch")
	e.sharesDuplicates = e.Duplicates == sharedDuplicates
	e.Provider = d.string(0, MaxSlugBytes, "provider")
	e.SourceName = d.string(0, MaxSlugBytes, "source name")
	e.Type = d.string(0, MaxEventTypeBytes, "type")
	if len(d.b) > 0 {
		e.Destination = d.string(0, MaxSlugBytes, "destination")
	}
	e.allTypesGrouped = len(d.b) > 0
	if e.allTypesGrouped {
		e.RawType = d.string(0, MaxEventTypeBytes, "raw type")
		e.FineType = d.string(0, MaxEventTypeBytes, "fine type")
	}
	failOn(d.finish())
	return e
}

func decodeBlock(row []byte) (b eventBlock) {
	d := decoder{b: row}
	b.lastSeq = d.uvarint("seq")
	b.earliestMs = d.integer(0, maxInstantMs, "date")
	b.latestMs = d.integer(0, maxInstantMs, "date")
	failOn(d.err)
	b.tallies = d.b
	return b
}

// cutTally decodes the first tally in b, and returns it with the remaining bytes. It avoids the type `decoder`, which would
// be several times slower.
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

var errTallyCutShort = errors.New("an event counter is truncated")

func appendTally(b []byte, t groupTally) []byte {
	if t.events == 0 {
		return b
	}
	b = appendString(b, t.group)
	b = binary.AppendUvarint(b, t.events)
	return binary.AppendUvarint(b, t.duplicates)
}

// tallyOf returns the tally of one event, or an empty one for nil.
func tallyOf(e *Event) groupTally {
	if e == nil {
		return groupTally{}
	}
	return groupTally{groupOf(e), 1, e.Duplicates}
}

// chooseBlocks assigns a tenant's newest event to one block in each tier.
func (s *eventStore) chooseBlocks(e *Event) {
	open := s.openBlocks[e.Tenant]
	begin := false
	for tier := range open {
		b := &open[tier]
		begin = begin || b.freeSlots == 0 // a new block also begins new blocks in all lower tiers
		if begin {
			b.firstSeq = e.ID.Seq
			b.freeSlots = blockTiers[tier].events
		}
		b.freeSlots--
		e.blocks[tier] = b.firstSeq
	}
	s.openBlocks[e.Tenant] = open
}

// retally updates the blocks of an event: it subtracts the tally `out`, and adds the tally `in`. Either tally may be empty.
func (s *eventStore) retally(e *Event, in, out groupTally) {
	if !bytes.Equal(in.group, out.group) || in.duplicates != out.duplicates {
		for tier := range blockTiers {
			s.retallyTier(tier, e, in, out)
		}
	}
}

// retallyTier rewrites the row of the event's block in one tier. It deletes the row if no tally is left.
func (s *eventStore) retallyTier(tier int, e *Event, in, out groupTally) {
	firstSeq := e.blocks[tier]
	key := rowKey(blockTiers[tier].kind, uint32(e.Tenant), firstSeq)
	b := eventBlock{earliestMs: math.MaxInt64}
	isNewBlock := firstSeq == e.ID.Seq && out.events == 0
	if !isNewBlock {
		if row, ok := s.rows.Get(key); ok {
			b = decodeBlock(row)
		}
	}

	row := make([]byte, 0, len(b.tallies)+len(in.group)+48)
	row = binary.AppendUvarint(row, max(b.lastSeq, e.ID.Seq))
	row = binary.AppendVarint(row, min(b.earliestMs, e.ReceivedAtMs))
	row = binary.AppendVarint(row, max(b.latestMs, e.ReceivedAtMs))
	headerBytes := len(row)
	row = appendChangedTallies(row, b.tallies, in, out)
	if len(row) == headerBytes {
		s.rows.Delete(key)
		return
	}
	s.rows.Set(key, row)

	// Close the block if its row has become too large.
	open := s.openBlocks[e.Tenant]
	if len(row) >= blockTiers[tier].bytes && open[tier].firstSeq == firstSeq {
		open[tier].freeSlots = 0
		s.openBlocks[e.Tenant] = open
	}
}

// appendChangedTallies appends the encoded tallies to row. On the way, it adds one event to the group of the tally `in`, and
// subtracts one event from the group of the tally `out`. Either tally may be empty. A new group goes to the end, and a group
// without events is left out.
func appendChangedTallies(row, tallies []byte, in, out groupTally) []byte {
	// Consecutive unchanged tallies are copied together. `in` and `out` are emptied once they have been applied, which ends
	// the loop early.
	uncopied := tallies
	for rest := tallies; len(rest) > 0 && in.events+out.events > 0; {
		t, after := cutTally(rest)
		joins := bytes.Equal(t.group, in.group)
		leaves := bytes.Equal(t.group, out.group)
		if joins {
			t.events++
			t.duplicates += in.duplicates
			in = groupTally{}
		}
		if leaves {
			t.events--
			t.duplicates -= out.duplicates
			out = groupTally{}
		}
		if joins || leaves {
			unchanged := uncopied[:len(uncopied)-len(rest)]
			row = append(row, unchanged...)
			row = appendTally(row, t)
			uncopied = after
		}
		rest = after
	}
	row = append(row, uncopied...)
	return appendTally(row, in)
}
