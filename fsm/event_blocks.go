package fsm

import (
	"bytes"
	"encoding/binary"
	"math"
)

// A block takes no more events once it has had eventsPerBlock, or once its row has fullBlockBytes. Where blocks begin differs between
// nodes, and decides no result.
const (
	eventsPerBlock = 256
	fullBlockBytes = 2 << 10
)

// eventBlock sums up consecutive events of a tenant. A listing passes over the blocks that have nothing for it. A count reads the
// events only of those blocks in which its time or one of its buckets begins or ends. That holds for any size of buckets, any rate
// of events, and dates that are out of order.
type eventBlock struct {
	lastSeq              uint64
	earliestMs, latestMs int64  // of ReceivedAtMs; they stay when events are removed
	tallies              []byte // encoded, none of them empty
}

// openBlock is the block that takes a tenant's next event, if it has room.
type openBlock struct {
	firstSeq uint64
	room     int
}

// groupTally counts the events that are the same in all that a query can select, besides time and name.
type groupTally struct {
	group              []byte // see groupOf
	events, duplicates uint64
}

func groupOf(e *Event) []byte {
	b := binary.AppendUvarint(append(make([]byte, 0, 64), byte(e.Status)), uint64(e.Source))
	b = appendBool(appendBool(b, e.Duplicates > 0), e.Mismatch)
	return appendString(appendString(appendString(b, e.Provider), e.SourceName), e.Type)
}

// sampleOf returns an event that has only the fields of a group.
func sampleOf(group []byte) (e Event) {
	d := decoder{b: group}
	e.Status, e.Source = EventStatus(d.small(byte(EventQueued), byte(eventStatusEnd), "status")), d.sourceID()
	e.Duplicates, e.Mismatch = d.uvarint("duplicates"), d.bool("mismatch")
	e.Provider, e.SourceName = d.string(0, MaxSlugBytes, "provider"), d.string(0, MaxSlugBytes, "source name")
	e.Type = d.string(0, MaxEventTypeBytes, "type")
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

// eachTally yields the tallies of a block.
func (b *eventBlock) eachTally(yield func(groupTally) bool) {
	for d := (decoder{b: b.tallies}); len(d.b) > 0; {
		t := groupTally{d.bytes(1, len(d.b), "group"), d.uvarint("events"), d.uvarint("duplicates")}
		if failOn(d.err); !yield(t) {
			return
		}
	}
}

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

// blockFor returns the block of a tenant's newest event.
func (s *eventStore) blockFor(e *Event) (firstSeq uint64) {
	open := s.openBlocks[e.Tenant]
	if open.room == 0 {
		open = openBlock{e.ID.Seq, eventsPerBlock}
	}
	open.room--
	s.openBlocks[e.Tenant] = open
	return open.firstSeq
}

// retally changes the block of an event: the event leaves the group of out, and joins that of in. Either may be empty.
func (s *eventStore) retally(e *Event, in, out groupTally) {
	if bytes.Equal(in.group, out.group) && in.duplicates == out.duplicates {
		return
	}
	key, b := rowKey(kindBlock, uint32(e.Tenant), e.block), eventBlock{earliestMs: math.MaxInt64}
	if e.block != e.ID.Seq || out.events > 0 { // a new block has no row
		if row, ok := s.rows.Get(key); ok {
			b = decodeBlock(row)
		}
	}
	row := binary.AppendUvarint(make([]byte, 0, len(b.tallies)+len(in.group)+48), max(b.lastSeq, e.ID.Seq))
	row = binary.AppendVarint(binary.AppendVarint(row, min(b.earliestMs, e.ReceivedAtMs)), max(b.latestMs, e.ReceivedAtMs))
	empty := len(row)
	for t := range b.eachTally {
		if bytes.Equal(t.group, in.group) {
			t.events, t.duplicates, in = t.events+1, t.duplicates+in.duplicates, groupTally{}
		}
		if bytes.Equal(t.group, out.group) {
			t.events, t.duplicates = t.events-1, t.duplicates-out.duplicates
		}
		row = appendTally(row, t)
	}
	if row = appendTally(row, in); len(row) == empty {
		s.rows.Delete(key)
		return
	}
	s.rows.Set(key, row)
	if len(row) >= fullBlockBytes && s.openBlocks[e.Tenant].firstSeq == e.block {
		delete(s.openBlocks, e.Tenant)
	}
}
