package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/syllecta/syllecta/fsm/store"
)

// The kinds of the rows about events, and what follows the kind in their keys. Kinds and forms are part of the format of checkpoints.
// Numbers in keys are big-endian. A ref is an event's seq and tenant, and also the key of its store.KindPayload row.
const (
	kindEvent      = store.KindEvents + iota // tenant, seq: the event without its payload
	kindBlock                                // tenant, first seq: see eventBlock
	kindWideBlock                            // the same, for many blocks
	kindProviderID                           // tenant, the provider's id, a zero byte, seq

	// The other kinds are queues.
	kindDue        // source, NextAtMs, ref: a queued event, as DueEvents returns it
	kindSweep      // 0, SweepAtMs, ref: an ended event
	kindSettled    // tenant, ref: a settled event that is neither Awaiting nor byAge
	kindUnsettled  // tenant, ref: the status of a dead letter or held event
	kindParked     // source, ref: a dead letter or held event
	kindLastParked // source, ^seq, ref: the same, the newest first

	kindAwaiting     // tenant, ref: an event that is Awaiting
	kindLastAwaiting // source, ^seq, ref: the same, the newest first

	// These are the queues by age.
	kindBare       // tenant, ReceivedAtMs, ref: a settled event without a payload
	kindCached     // tenant, ReceivedAtMs, ref: a settled event with a payload, unless it is Awaiting
	kindReplayable // source, ReceivedAtMs, ref: the same, if the payload is complete

	queueKindsEnd
)

const (
	ownerEnd = 1 + 4 // in a key
	refBytes = 8 + 4

	sweepQueue = queueID(kindSweep) << 32
)

func rowKey(kind byte, owner uint32, numbers ...uint64) []byte {
	key := binary.BigEndian.AppendUint32(append(make([]byte, 0, ownerEnd+8*len(numbers)+refBytes), kind), owner)
	for _, n := range numbers {
		key = binary.BigEndian.AppendUint64(key, n)
	}
	return key
}

// numberIn returns the first number after the owner in a key.
func numberIn(key []byte) uint64 { return binary.BigEndian.Uint64(key[ownerEnd:]) }

func eventKey(tenant TenantID, seq uint64) []byte { return rowKey(kindEvent, uint32(tenant), seq) }

func appendRef(key []byte, e *Event) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(key, e.ID.Seq), uint32(e.Tenant))
}

func payloadKey(e *Event) []byte {
	return appendRef(append(make([]byte, 0, 1+refBytes), store.KindPayload), e)
}

// providerIDsFrom returns the first key of the provider's ids that begin with start.
func providerIDsFrom(tenant TenantID, start string) []byte {
	return append(rowKey(kindProviderID, uint32(tenant)), start...)
}

func providerIDKey(e *Event) []byte {
	return binary.BigEndian.AppendUint64(append(providerIDsFrom(e.Tenant, e.ProviderID), 0), e.ID.Seq)
}

// queueKeys returns the keys that an event has in queues. e may be nil.
func queueKeys(e *Event) [][]byte {
	if e == nil {
		return nil
	}
	key := func(id queueID, numbers ...uint64) []byte { return appendRef(id.key(numbers...), e) }
	if e.Status == EventQueued {
		return [][]byte{key(queueOf(kindDue, e.Source), uint64(e.NextAtMs))}
	}
	sweep := key(sweepQueue, uint64(e.SweepAtMs))
	if e.Awaiting() {
		return [][]byte{sweep, key(queueOf(kindAwaiting, e.Tenant)), key(queueOf(kindLastAwaiting, e.Source), ^e.ID.Seq)}
	}
	switch atMs := uint64(e.ReceivedAtMs); {
	case !e.Status.Settled():
		return [][]byte{sweep, key(queueOf(kindUnsettled, e.Tenant)), key(queueOf(kindParked, e.Source)),
			key(queueOf(kindLastParked, e.Source), ^e.ID.Seq)}
	case !e.byAge:
		return [][]byte{sweep, key(queueOf(kindSettled, e.Tenant))}
	case e.Form == PayloadNone:
		return [][]byte{sweep, key(queueOf(kindBare, e.Tenant), atMs)}
	case e.Form == PayloadPartial:
		return [][]byte{sweep, key(queueOf(kindCached, e.Tenant), atMs)}
	default:
		return [][]byte{sweep, key(queueOf(kindCached, e.Tenant), atMs), key(queueOf(kindReplayable, e.Source), atMs)}
	}
}

// queueValue returns the value of an event's row in a queue.
func queueValue(kind byte, e *Event) []byte {
	switch kind {
	case kindDue: // deliveries choose among thousands, which they then need not look up one by one
		due := *e
		if n := len(e.Kept); n > 0 {
			due.Kept = []Attempt{e.Kept[n-1]}
			due.Kept[0].Answer = ""
		}
		return appendStoredEvent(make([]byte, 0, usualEventBytes), &due)
	case kindUnsettled:
		return []byte{byte(e.Status)}
	default:
		return nil
	}
}

const usualEventBytes = 256

// eventRow returns the value of a kindEvent row. It begins with what listings and counts need, so that they decode no more.
func eventRow(e *Event, group []byte) []byte {
	b := appendString(make([]byte, 0, len(group)+usualEventBytes), group)
	b = binary.AppendVarint(b, e.ReceivedAtMs)
	return appendStoredEvent(binary.AppendUvarint(b, e.Duplicates), e)
}

// splitEventRow returns the parts of a kindEvent row. stored is for storedEvent.
func splitEventRow(row []byte) (t groupTally, receivedAtMs int64, stored []byte) {
	d := decoder{b: row}
	t.group, t.events = d.bytes(1, len(row), "group"), 1
	receivedAtMs = d.integer(0, maxInstantMs, "received")
	t.duplicates = d.uvarint("duplicates")
	failOn(d.err)
	return t, receivedAtMs, d.b
}

func appendStoredEvent(b []byte, e *Event) []byte {
	bare := *e
	bare.Payload = nil
	b = binary.AppendUvarint(append(appendEvent(b, &bare), e.pastAndMarks()), uint64(e.PayloadBytes()))
	for _, firstSeq := range e.blocks {
		b = binary.AppendUvarint(b, firstSeq)
	}
	if e.allTypesGrouped || e.Routing != (Routing{}) { // only from Level6 on, so the rows of Level5 stay as they were released
		return appendRouting(appendString(b, e.Destination), e.Routing)
	}
	return appendLastDestination(b, e)
}

// appendLastDestination ends a row or a group. Most events have no Destination, and it takes no room then.
func appendLastDestination(b []byte, e *Event) []byte {
	if e.Destination == "" {
		return b
	}
	return appendString(b, e.Destination)
}

// storedEvent decodes an event without its payload. It keeps none of the bytes.
func storedEvent(b []byte) *Event {
	d := decoder{b: b}
	e := d.event()
	d.pastAndMarks(e, true)
	e.unreadBytes = d.length(MaxLargeEventPayloadBytes, "payload")
	for tier := range e.blocks {
		e.blocks[tier] = d.uvarint("block")
	}
	if len(d.b) > 0 {
		e.Destination = d.string(0, MaxSlugBytes, "destination")
	}
	if len(d.b) > 0 {
		e.Routing, e.allTypesGrouped = d.routing(), true
	}
	failOn(d.finish())
	return e
}

// readPayload completes an event that storedEvent has returned.
func readPayload(rows store.Reader, e *Event) {
	if e.unreadBytes == 0 {
		return
	}
	if e.Payload, _ = rows.Get(payloadKey(e)); len(e.Payload) != e.unreadBytes {
		failOn(fmt.Errorf("the payload of %s has %d bytes instead of %d", e.ID, len(e.Payload), e.unreadBytes))
	}
	e.unreadBytes = 0
}

var errRowMissing = errors.New("a row is missing")

// failOn treats rows that make no sense like a disk that cannot be read.
func failOn(err error) {
	if err != nil {
		panic(store.Failure{Err: fmt.Errorf("the rows of events are damaged: %w", err)})
	}
}
