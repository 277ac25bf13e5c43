package fsm

import (
	"encoding/binary"
	"math"

	"github.com/syllecta/syllecta/fsm/internal/tree"
	"github.com/syllecta/syllecta/fsm/store"
)

// eventSummaryRow has what the eventStore keeps in memory, so that a start reads no event.
var eventSummaryRow = []byte{store.KindSummary, 'e'}

// summarize passes each number of the totals through number, in the order of the row. So one function serves for both directions.
func (s *eventStore) summarize(d *Directory, number func(int64) int64) {
	for status := range s.byStatus {
		s.byStatus[status] = int(number(int64(s.byStatus[status])))
	}
	for _, tenant := range d.tenants {
		summarizeOf(s.tenants, tenant.ID, number, func(t eventTotals) eventTotals {
			t.count, t.bytes = int(number(int64(t.count))), number(t.bytes)
			t.settledCount, t.settledBytes = int(number(int64(t.settledCount))), number(t.settledBytes)
			if d.HasLevel(Level6) {
				t.awaitingCount = int(number(int64(t.awaitingCount)))
			}
			return t
		})
	}
	for id := range int64(d.lastSource) + 1 { // events outlast their sources
		summarizeOf(s.sources, SourceID(id), number, func(t sourceTotals) sourceTotals {
			return sourceTotals{queued: number(t.queued), failed: number(t.failed), held: number(t.held),
				bytes: number(t.bytes), queuedBytes: number(t.queuedBytes)}
		})
		summarizeOf(s.arrivals, SourceID(id), number, func(a Arrivals) Arrivals {
			return Arrivals{LastAtMs: number(a.LastAtMs), Mismatched: number(a.Mismatched), events: number(a.events),
				sourceGone: summarizeBool(a.sourceGone, number)}
		})
		if d.HasLevel(Level6) {
			summarizeOf(s.awaiting, SourceID(id), number, number)
			summarizeOf(s.lastTaken, SourceID(id), number, number)
		}
	}
}

// summarizeOf passes on whether a map has a key, and then its value.
func summarizeOf[K comparable, V any](m map[K]V, key K, number func(int64) int64, pass func(V) V) {
	if v, ok := m[key]; summarizeBool(ok, number) {
		m[key] = pass(v)
	}
}

func summarizeBool(v bool, number func(int64) int64) bool {
	if v {
		return number(1) != 0
	}
	return number(0) != 0
}

// save writes the summary: the totals, and the first key of each queue.
func (s *eventStore) save(d *Directory) {
	var b []byte
	s.summarize(d, func(n int64) int64 {
		b = binary.AppendVarint(b, n)
		return n
	})
	tree.Of(s.queues.byID).Ascend(func(q *rowQueue) bool {
		b = appendString(b, q.first())
		return true
	})
	s.rows.Set(eventSummaryRow, b)
}

// load reads what save has written with the same directory.
func (s *eventStore) load(dir *Directory) {
	row, _ := s.rows.Get(eventSummaryRow)
	d := decoder{b: row}
	s.summarize(dir, func(int64) int64 { return d.integer(math.MinInt64, math.MaxInt64, "total") })
	for len(d.b) > 0 {
		if first := d.kept(ownerEnd+refBytes, len(row), "queue"); d.err == nil {
			tree.Of(s.queues.byID).ReplaceOrInsert(&rowQueue{id: queueOfKey(first), rest: first})
		}
	}
	failOn(d.err)
}
