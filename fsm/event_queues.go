package fsm

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/syllecta/syllecta/fsm/internal/tree"
	"github.com/syllecta/syllecta/fsm/store"
)

// queueID identifies a queue by its kind and by its owner, which is a source or a tenant. The key of each row in the queue
// begins with that kind and that owner.
type queueID uint64

func queueOf[T SourceID | TenantID](kind byte, owner T) queueID {
	return queueID(kind)<<32 | queueID(owner)
}

func queueOfKey(key []byte) queueID {
	return queueOf(key[0], SourceID(binary.BigEndian.Uint32(key[1:])))
}

// key returns a row key that consists of the queue's prefix and the given numbers.
func (id queueID) key(numbers ...uint64) []byte { return rowKey(byte(id>>32), uint32(id), numbers...) }

// A queue keeps at most maxHeadRows rows in memory. When fewer than minHeadRows are left, it reads from the disk until it
// has filledHeadRows.
const (
	minHeadRows    = 8
	filledHeadRows = 24
	maxHeadRows    = 32
)

// rowQueue is an index on disk whose rows are mostly deleted from the front. Skipping deleted rows on disk is slow, so the
// queue also keeps its first rows in memory, and uses the disk only for the rows that follow them. Rows that are deleted
// elsewhere in the queue leave gaps, which store.SparseRows remembers.
//
// The field `head` is sorted, and holds exactly those rows of the queue whose keys sort before the field `rest`. `head` is
// empty only after a checkpoint was loaded. A checkpoint is a snapshot whose rows are in separate files on disk.
type rowQueue struct {
	id   queueID
	head []store.Write
	rest []byte // the key at which reading from disk continues; nil if head has all rows
}

// rowQueues holds the queues that are not empty. Only the methods `set`, `delete` and `fill` change anything.
type rowQueues struct {
	rows *store.SparseRows
	byID tree.Handle[*rowQueue]
}

// treeDegree is the degree that google/btree's own benchmarks recommend.
const treeDegree = 32

func newRowQueues(rows *store.Rows) rowQueues {
	sparse := store.NewSparseRows(rows, store.Range{From: []byte{kindDue}, To: []byte{queueKindsEnd}})
	return rowQueues{sparse, tree.New(treeDegree, func(a, b *rowQueue) bool { return a.id < b.id })}
}

func (q *rowQueue) find(key []byte) (at int, found bool) {
	return slices.BinarySearchFunc(q.head, key, func(w store.Write, key []byte) int { return bytes.Compare(w.Key, key) })
}

func (s rowQueues) set(w store.Write) {
	s.rows.Set(w.Key, w.Value)
	pivot := &rowQueue{id: queueOfKey(w.Key)}
	q, ok := tree.Of(s.byID).Get(pivot)
	if !ok {
		q = pivot
		tree.Of(s.byID).ReplaceOrInsert(q)
	}
	switch at, found := q.find(w.Key); {
	case found:
		q.head[at] = w
	case q.rest == nil || bytes.Compare(w.Key, q.rest) < 0:
		q.head = slices.Insert(q.head, at, w)
		if len(q.head) > maxHeadRows {
			q.rest = q.head[maxHeadRows].Key
			q.head = q.head[:maxHeadRows]
		}
	}
}

// delete removes a row that exists.
func (s rowQueues) delete(key []byte) {
	s.rows.Delete(key)
	q, _ := tree.Of(s.byID).Get(&rowQueue{id: queueOfKey(key)})
	if at, found := q.find(key); found {
		q.head = slices.Delete(q.head, at, at+1)
	}
	s.fill(q)
}

// fill reads more rows from the disk if q.head has fewer than minHeadRows. If the queue is empty, fill removes it from s.
func (s rowQueues) fill(q *rowQueue) {
	if from := q.rest; from != nil && len(q.head) < minHeadRows {
		q.rest = nil
		s.rows.Scan(from, (q.id + 1).key(), func(key, value []byte) bool {
			if len(q.head) == filledHeadRows {
				q.rest = bytes.Clone(key)
				return false
			}
			q.head = append(q.head, store.Write{Key: bytes.Clone(key), Value: bytes.Clone(value)})
			return true
		})
	}
	if len(q.head) == 0 {
		tree.Of(s.byID).Delete(q)
	}
}

// each calls visit for the rows of a queue. It stops when visit returns false, and then returns false, too.
func (s rowQueues) each(id queueID, visit func(key, value []byte) bool) (more bool) {
	q, ok := tree.Of(s.byID).Get(&rowQueue{id: id})
	return !ok || s.eachBefore(q, (id+1).key(), visit)
}

// eachBefore is like the method `each`, but visits only the keys that sort before the parameter `to`.
func (s rowQueues) eachBefore(q *rowQueue, to []byte, visit func(key, value []byte) bool) (more bool) {
	for _, w := range q.head {
		if bytes.Compare(w.Key, to) >= 0 {
			return true
		}
		if !visit(w.Key, w.Value) {
			return false
		}
	}
	more = true
	if q.rest != nil && bytes.Compare(q.rest, to) < 0 {
		s.rows.Scan(q.rest, to, func(key, value []byte) bool {
			more = visit(key, value)
			return more
		})
	}
	return more
}

// first returns the key of a queue's first row, or nil. It reads no row.
func (s rowQueues) first(id queueID) []byte {
	if q, ok := tree.Of(s.byID).Get(&rowQueue{id: id}); ok {
		return q.first()
	}
	return nil
}

// first returns the key of the queue's first row. That row is normally in q.head, which the method `fill` keeps from
// becoming empty. Only after a checkpoint was loaded is q.head empty, and then q.rest is the first key.
func (q *rowQueue) first() []byte {
	if len(q.head) == 0 {
		return q.rest
	}
	return q.head[0].Key
}

// eachOfKind calls visit for each queue of the given kind, in the order of their owners' ids.
func (s rowQueues) eachOfKind(kind byte, visit func(*rowQueue)) {
	from := &rowQueue{id: queueOf(kind, SourceID(0))}
	to := &rowQueue{id: queueOf(kind+1, SourceID(0))}
	tree.Of(s.byID).AscendRange(from, to, func(q *rowQueue) bool {
		visit(q)
		return true
	})
}

// DuePosition is a position in the queue of a source, which is ordered by NextAtMs and then by Seq.
type DuePosition struct {
	AtMs int64
	Seq  uint64
}

// Before reports whether p comes earlier in a queue than q.
func (p DuePosition) Before(q DuePosition) bool {
	if p.AtMs != q.AtMs {
		return p.AtMs < q.AtMs
	}
	return p.Seq < q.Seq
}

// DuePosition returns the position of a queued event.
func (e *Event) DuePosition() DuePosition { return DuePosition{e.NextAtMs, e.ID.Seq} }

// DueLog holds the queued events of one source as of one log index. It may be read while Apply runs.
type DueLog struct {
	// ClockMs is the state machine's clock at that log index. If a later log entry queues an event, that event is not due
	// before ClockMs.
	ClockMs int64

	rows  *store.View // nil if the queue is empty
	queue queueID
	first []byte
}

// DueLog captures the queue of a source. Like Snapshot, it must not run concurrently with any other call. The caller must
// close the log.
func (m *Machine) DueLog(id SourceID) DueLog {
	l := DueLog{ClockMs: m.clockMs, queue: queueOf(kindDue, id)}
	l.first = m.events.queues.first(l.queue)
	if l.first != nil {
		l.rows = m.rows.Freeze()
	}
	return l
}

// Close releases the log's view of the rows. The zero DueLog may be closed, too.
func (l DueLog) Close() { l.rows.Close() }

// Scan calls visit for each event at or after the given position, until visit returns false. That includes events that are
// not due yet. As with [Machine.DueEvents], the events have no payload. Of their delivery attempts they have only the last
// one, without the response body.
func (l DueLog) Scan(from DuePosition, visit func(*Event) bool) {
	if l.rows == nil {
		return
	}
	l.rows.Scan(l.startAt(from), (l.queue + 1).key(), false, func(_, value []byte) bool { return visit(storedEvent(value)) })
}

// ScanBackwards is like Scan, but starts with the last event that is due at dueMs, and ends at the given position.
func (l DueLog) ScanBackwards(dueMs int64, to DuePosition, visit func(*Event) bool) {
	if l.rows == nil {
		return
	}
	start := l.startAt(to)
	end := l.queue.key(uint64(dueMs+1), 0)
	if bytes.Compare(start, end) < 0 {
		l.rows.Scan(start, end, true, func(_, value []byte) bool { return visit(storedEvent(value)) })
	}
}

// startAt returns the key of a position, but no key before the first live row, because the disk is slow to skip deleted rows.
func (l DueLog) startAt(p DuePosition) []byte {
	start := l.queue.key(uint64(p.AtMs), p.Seq)
	if bytes.Compare(start, l.first) < 0 {
		return l.first
	}
	return start
}

// TakeGrownQueues returns the sources for which an event was queued since the last call. If the parameter `all` is true, it
// returns every source that has queued events. It changes no replicated state. It may run concurrently with reads, but two
// calls of it must not overlap.
func (m *Machine) TakeGrownQueues(all bool) (ids []SourceID) {
	if all {
		m.events.queues.eachOfKind(kindDue, func(q *rowQueue) { ids = append(ids, SourceID(q.id)) })
	} else {
		tree.Of(m.events.grown).Ascend(func(id SourceID) bool {
			ids = append(ids, id)
			return true
		})
	}
	tree.Of(m.events.grown).Clear(true)
	return ids
}

// Delivers reports whether a source's events are being delivered. That is so if the source exists and is enabled, its tenant
// is not suspended, and deliveries are not held for the whole cluster.
func (d *Directory) Delivers(id SourceID) bool { return d.delivers(id) }
