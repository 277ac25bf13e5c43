package fsm

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/syllecta/syllecta/fsm/internal/tree"
	"github.com/syllecta/syllecta/fsm/store"
)

// eventStore holds the events in rows, which event_rows.go describes. Its memory grows only with tenants and sources. Its methods
// return events without their payloads, except for get.
type eventStore struct {
	rows       *store.Rows
	queues     rowQueues
	openBlocks map[TenantID]openBlocks
	// sources counts the events that are not settled.
	sources map[SourceID]sourceTotals
	tenants map[TenantID]eventTotals
	// arrivals has the sources that have had events of their provider.
	arrivals map[SourceID]Arrivals
	// awaiting counts the events that are Awaiting. lastTaken has the date of each destination's newest event, and decides no result.
	awaiting, lastTaken map[SourceID]int64
	// lastDropped has the date of each source's newest event that keepsUnmatched refused. It is not saved, and decides no result.
	lastDropped map[SourceID]int64
	// byStatus counts the events of all tenants.
	byStatus [eventStatusEnd]int
	changes  uint64 // rises with every change
	ranked   rankedTenants
	// grown has the sources whose due queues got a row since TakeGrownQueues, and are not empty.
	grown tree.Handle[SourceID]
}

// eventTotals counts a tenant's events.
type eventTotals struct {
	count int
	bytes int64
	// settledCount and settledBytes are the settled part.
	settledCount int
	settledBytes int64
	// awaitingCount is the part of settledCount that is Awaiting.
	awaitingCount int
}

// sourceTotals counts a source's queued events, its dead letters, and those that its plan holds.
type sourceTotals struct {
	queued, failed, held int64
	bytes                int64 // of all three
	queuedBytes          int64
}

func (t sourceTotals) count() int64 { return t.queued + t.failed + t.held }

func newEventStore(rows *store.Rows) *eventStore {
	return &eventStore{
		rows:       rows,
		queues:     newRowQueues(rows),
		openBlocks: make(map[TenantID]openBlocks),
		sources:    make(map[SourceID]sourceTotals),
		tenants:    make(map[TenantID]eventTotals),

		arrivals:  make(map[SourceID]Arrivals),
		awaiting:  make(map[SourceID]int64),
		lastTaken: make(map[SourceID]int64), lastDropped: make(map[SourceID]int64),
		grown: tree.New(treeDegree, cmp.Less[SourceID]),
	}
}

// eventFixedBytes is about what an event takes without its texts and payload.
const eventFixedBytes = 512

// size is how many bytes an event counts for.
func (e *Event) size() int64 {
	n := int64(eventFixedBytes + len(e.ProviderID) + len(e.RawType) + len(e.Type) + len(e.Detail) + e.PayloadBytes() + 16*len(e.KeptDuplicates))
	n += int64(len(e.FineType))
	for i := range e.Kept {
		n += e.Kept[i].size()
	}
	return n
}

// size is how many bytes an attempt adds to its event.
func (a *Attempt) size() int64 { return int64(64 + len(a.Error) + len(a.Answer)) }

// eventAt returns the event of a tenant with that Seq, or nil.
func eventAt(rows store.Reader, tenant TenantID, seq uint64) *Event {
	row, ok := rows.Get(eventKey(tenant, seq))
	if !ok {
		return nil
	}
	_, _, stored := splitEventRow(row)
	return storedEvent(stored)
}

// find returns a tenant's event, or nil.
func (s *eventStore) find(tenant TenantID, id EventID) *Event {
	if e := eventAt(s.rows, tenant, id.Seq); e != nil && e.ID == id {
		return e
	}
	return nil
}

// get is find with the payload. The digest needs that of an event in a result.
func (s *eventStore) get(tenant TenantID, id EventID) *Event {
	e := s.find(tenant, id)
	if e != nil {
		readPayload(s.rows, e)
	}
	return e
}

// referred returns the event that a key of a queue refers to, or nil for nil.
func (s *eventStore) referred(key []byte) *Event {
	if key == nil {
		return nil
	}
	ref := key[len(key)-refBytes:]
	e := eventAt(s.rows, TenantID(binary.BigEndian.Uint32(ref[8:])), binary.BigEndian.Uint64(ref))
	if e == nil {
		failOn(errRowMissing)
	}
	return e
}

// put stores an event in place of old. If that is nil, the event must be its tenant's newest.
func (s *eventStore) put(e, old *Event) {
	s.changes++
	if old == nil {
		s.chooseBlocks(e)
		s.rows.Set(providerIDKey(e), nil)
	} else {
		s.total(old, -1)
		if old.ProviderID != e.ProviderID { // see reroute
			s.rows.Delete(providerIDKey(old))
			s.rows.Set(providerIDKey(e), nil)
		}
	}
	switch {
	case len(e.Payload) > 0 && (old == nil || !bytes.Equal(e.Payload, old.Payload)):
		s.rows.Set(payloadKey(e), e.Payload)
	case e.PayloadBytes() == 0 && old != nil && old.PayloadBytes() > 0:
		s.rows.Delete(payloadKey(e))
	}
	tally := tallyOf(e)
	s.rows.Set(eventKey(e.Tenant, e.ID.Seq), eventRow(e, tally.group))
	s.retally(e, tally, tallyOf(old))
	s.requeue(e, old)
	s.total(e, 1)
	if e.Status == EventQueued {
		tree.Of(s.grown).ReplaceOrInsert(e.Source)
	}
}

// remove deletes an event.
func (s *eventStore) remove(e *Event) {
	s.rows.Delete(eventKey(e.Tenant, e.ID.Seq))
	s.rows.Delete(providerIDKey(e))
	if e.PayloadBytes() > 0 {
		s.rows.Delete(payloadKey(e))
	}
	s.retally(e, groupTally{}, tallyOf(e))
	s.requeue(nil, e)
	s.total(e, -1)
	s.pruneArrivals(e.Source, false)
}

// requeue replaces the rows that old has in queues by those of e. Either may be nil.
func (s *eventStore) requeue(e, old *Event) {
	keys := queueKeys(e)
	for _, key := range queueKeys(old) {
		if !slices.ContainsFunc(keys, func(k []byte) bool { return bytes.Equal(k, key) }) {
			s.queues.delete(key)
		}
	}
	for _, key := range keys {
		s.queues.set(store.Write{Key: key, Value: queueValue(key[0], e)})
	}
}

func (s *eventStore) total(e *Event, sign int) {
	s.countArrival(e, int64(sign))
	s.byStatus[e.Status] += sign
	t := s.tenants[e.Tenant]
	t.count += sign
	s.countAwaiting(e, &t, sign)
	bytes := int64(sign) * e.size()
	t.bytes += bytes
	switch {
	case e.Status.Settled():
		t.settledCount += sign
		t.settledBytes += bytes
	case e.Status == EventQueued:
		s.ofSource(e.Source, sourceTotals{queued: int64(sign), bytes: bytes, queuedBytes: bytes})
	case e.Status == EventFailed:
		s.ofSource(e.Source, sourceTotals{failed: int64(sign), bytes: bytes})
	default:
		s.ofSource(e.Source, sourceTotals{held: int64(sign), bytes: bytes})
	}
	s.rerank(e)
	if t == (eventTotals{}) {
		delete(s.tenants, e.Tenant)
		return
	}
	s.tenants[e.Tenant] = t
}

// ofSource adds to a source's totals.
func (s *eventStore) ofSource(id SourceID, more sourceTotals) {
	t := s.sources[id]
	t.queued += more.queued
	t.failed += more.failed
	t.held += more.held
	t.bytes += more.bytes
	t.queuedBytes += more.queuedBytes
	if t.queued == 0 {
		tree.Of(s.grown).Delete(id)
	}
	if t == (sourceTotals{}) {
		delete(s.sources, id)
		return
	}
	s.sources[id] = t
}

// waiting returns how many events of a source are not settled.
func (s *eventStore) waiting(id SourceID) int64 { return s.sources[id].count() }

// firstWaiting returns at most that many of those events.
func (s *eventStore) firstWaiting(id SourceID, most int) (ids []EventID) {
	collect := func(e *Event) bool {
		ids = append(ids, e.ID)
		return len(ids) < most
	}
	if s.each(queueOf(kindDue, id), collect) {
		s.each(queueOf(kindParked, id), collect)
	}
	return ids
}

// first returns the first event of a queue, or nil.
func (s *eventStore) first(id queueID) *Event { return s.referred(s.queues.first(id)) }

// each calls visit for the events of a queue. It stops when visit returns false, and then returns false, too.
func (s *eventStore) each(id queueID, visit func(*Event) bool) (more bool) {
	return s.queues.each(id, func(key, _ []byte) bool { return visit(s.referred(key)) })
}

// firstAtMs returns the time of the first event in a queue that is ordered by time. It reads no row.
func (s *eventStore) firstAtMs(id queueID) (atMs int64, ok bool) {
	key := s.queues.first(id)
	if key == nil {
		return 0, false
	}
	return int64(numberIn(key)), true
}

// due returns the events that are due, at most most(id) for each source that delivers.
func (s *eventStore) due(d *Directory, nowMs int64, most func(SourceID) int) (found []*Event) {
	s.queues.eachOfKind(kindDue, func(q *rowQueue) {
		if !d.delivers(SourceID(q.id)) {
			return
		}
		if left := most(SourceID(q.id)); left > 0 && nowMs >= 0 {
			s.queues.eachBefore(q, q.id.key(uint64(nowMs)+1), func(_, value []byte) bool {
				found = append(found, storedEvent(value))
				left--
				return left > 0
			})
		}
	})
	return found
}

// nextDueMs returns when the first queued event of a source that delivers is due.
func (s *eventStore) nextDueMs(d *Directory) (dueMs int64, ok bool) {
	s.queues.eachOfKind(kindDue, func(q *rowQueue) {
		if atMs := int64(numberIn(q.first())); d.delivers(SourceID(q.id)) && (!ok || atMs < dueMs) {
			dueMs, ok = atMs, true
		}
	})
	return dueMs, ok
}
