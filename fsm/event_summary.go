package fsm

import (
	"encoding/binary"
	"math"

	"github.com/syllecta/syllecta/fsm/internal/tree"
	"github.com/syllecta/syllecta/fsm/store"
)

// eventSummaryRow is the key of the summary row. That row is a saved copy of the state that the eventStore keeps in memory,
// so that a starting node need not read all events to rebuild this state.
var eventSummaryRow = []byte{store.KindSummary, 'e'}

// summarize visits each number of the totals, in the order in which the summary row stores them. It passes each to the
// function `number`, and replaces it by the returned value.
//
// So summarize defines the format for both writing and reading. The method save passes a function that encodes its argument
// and returns it unchanged. The method load passes a function that returns the next decoded value.
func (s *eventStore) summarize(d *Directory, number func(int64) int64) {
	for status := range s.byStatus {
		s.byStatus[status] = int(number(int64(s.byStatus[status])))
	}
	for _, tenant := range d.tenants {
		summarizeOf(s.tenants, tenant.ID, number, func(t eventTotals) eventTotals {
			t.count = int(number(int64(t.count)))
			t.bytes = number(t.bytes)
			t.settledCount = int(number(int64(t.settledCount)))
			t.settledBytes = number(t.settledBytes)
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

// summarizeOf handles one entry of a map for summarize. It first visits a flag that says whether the key is present. If so,
// it calls the function `pass`, which visits the numbers in the entry's value.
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

// load reads the summary. dir must equal the directory that save was given.
func (s *eventStore) load(dir *Directory) {
	row, _ := s.rows.Get(eventSummaryRow)
	d := decoder{b: row}
	s.summarize(dir, func(int64) int64 { return d.integer(math.MinInt64, math.MaxInt64, "total") })
	for len(d.b) > 0 {
		first := d.kept(ownerEnd+refBytes, len(row), "queue")
		if d.err == nil {
			tree.Of(s.queues.byID).ReplaceOrInsert(&rowQueue{id: queueOfKey(first), rest: first})
		}
	}
	failOn(d.err)
}
