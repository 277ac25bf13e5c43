package fsm

import (
	"bytes"

	"github.com/syllecta/syllecta/fsm/internal/tree"
	"github.com/syllecta/syllecta/fsm/store"
)

// DuePosition is a place in the queue of a source, which is ordered by NextAtMs and then by Seq.
type DuePosition struct {
	AtMs int64
	Seq  uint64
}

// Before reports whether p comes earlier in a queue than q.
func (p DuePosition) Before(q DuePosition) bool {
	return p.AtMs < q.AtMs || p.AtMs == q.AtMs && p.Seq < q.Seq
}

// DuePosition returns the place of a queued event.
func (e *Event) DuePosition() DuePosition { return DuePosition{e.NextAtMs, e.ID.Seq} }

// DueLog holds the queued events of one source as of one log index. It may be read while Apply runs.
type DueLog struct {
	// ClockMs is the machine's clock. No later entry queues an event for an earlier time.
	ClockMs int64

	rows  *store.View // nil if the queue is empty
	queue queueID
	first []byte
}

// DueLog captures the queue of a source. Like Snapshot, it must not run beside anything else, and the caller must close it.
func (m *Machine) DueLog(id SourceID) DueLog {
	l := DueLog{ClockMs: m.clockMs, queue: queueOf(kindDue, id)}
	if l.first = m.events.queues.first(l.queue); l.first != nil {
		l.rows = m.rows.Freeze()
	}
	return l
}

// Close lets the disk forget what only the log needs. The zero DueLog may be closed, too.
func (l DueLog) Close() { l.rows.Close() }

// Scan calls visit for the events at from and behind it, also those that are not due yet, until it returns false. The events
// are like those of DueEvents.
func (l DueLog) Scan(from DuePosition, visit func(*Event) bool) {
	if l.rows == nil {
		return
	}
	start := l.queue.key(uint64(from.AtMs), from.Seq)
	if bytes.Compare(start, l.first) < 0 { // a disk is slow to pass the deleted rows before the first
		start = l.first
	}
	l.rows.Scan(start, (l.queue + 1).key(), false, func(_, value []byte) bool { return visit(storedEvent(value)) })
}

// TakeGrownQueues returns the sources for which an event was queued since the last call, or with all every source that has queued
// events. It changes nothing that is replicated. One call at a time may run beside other reads.
func (m *Machine) TakeGrownQueues(all bool) (ids []SourceID) {
	if all {
		m.events.queues.eachOfKind(kindDue, func(q *rowQueue) { ids = append(ids, SourceID(q.id)) })
	} else {
		tree.Of(m.events.grown).Ascend(func(id SourceID) bool { ids = append(ids, id); return true })
	}
	tree.Of(m.events.grown).Clear(true)
	return ids
}

// Delivers reports whether a source's events are being delivered: it exists and is enabled, and nothing holds its events.
func (d *Directory) Delivers(id SourceID) bool { return d.delivers(id) }
