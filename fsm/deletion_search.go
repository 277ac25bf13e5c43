package fsm

import (
	"bytes"

	"github.com/syllecta/syllecta/fsm/store"
)

// maxSearchedRows limits how many rows, including deleted ones, the leader visits to find the items for one DeletionStep.
const maxSearchedRows = 16_384

// The stages of a search. Locks come first, because the holder of a lock can still save a result. Once a deleted tenant's
// locks are gone, no new result can appear behind the search.
const (
	searchLocks = iota
	searchFirstRecord
	searchRecords
	searchEvents
	searchEnded
)

// DeletionSearch is the leader's cursor in the search for the locks, records and events that a deletion removes. Every item
// before the cursor has either been proposed in a DeletionStep, or is not to be deleted. The zero value is the beginning. A
// new leader can start there, because the items that earlier leaders found are already deleted.
type DeletionSearch struct {
	epoch     uint64
	stage     int
	lock      LockCursor
	keptLocks int64
	records   store.NameWalk
	event     []byte // the key of the next event row to read
}

// PendingStep is the next step of a deletion, before the rows are read for it.
type PendingStep struct {
	deletion Deletion
	search   DeletionSearch
	step     DeletionStep
	rows     *store.View // nil if the step reads no rows
}

// NextStep continues the search for the items of a running deletion; ok is false if the deletion has ended. Like Snapshot,
// it must not run concurrently with any other call. The caller must call Find on the returned step, because Find releases
// the step's view of the rows.
func (m *Machine) NextStep(number int64, from DeletionSearch) (p PendingStep, ok bool) {
	at := m.deletions.runningAt(number)
	if at < 0 {
		return p, false
	}
	if from.epoch != m.epoch {
		from = DeletionSearch{epoch: m.epoch}
	}
	p = PendingStep{deletion: m.deletions.running[at], search: from, step: DeletionStep{Deletion: number, Epoch: m.epoch}}
	switch from.stage {
	case searchLocks:
		p.findLocks(m)
	case searchEnded:
		// The deletion of a tenant also replaces the audit log by a cleaned copy (see cleanAudit), and each step copies some
		// entries. So a step can be the last one only if it can copy all the remaining entries.
		uncopiedEntries := len(m.audit.entries) - len(m.cleanAudit.entries)
		p.step.Last = !p.deletion.Whole || uncopiedEntries <= auditEntriesPerStep
		p.step.KeptLocks = from.keptLocks
	default:
		p.rows = m.rows.Freeze()
	}
	return p, true
}

func (p *PendingStep) findLocks(m *Machine) {
	x := &p.deletion
	more := false
	p.search.lock, more = m.locks.Scan(x.Tenant, p.search.lock, func(l *store.Lock) bool {
		switch id, _ := l.ID(); {
		case !x.covers(id.Scope, id.Key):
		case !x.takes(l):
			if !l.Expired(m.clockMs) {
				p.search.keptLocks++
			}
		case len(p.step.Records) == MaxStepItems:
			return false
		default:
			p.step.Records = append(p.step.Records, RecordPosition{id.Scope, id.Key})
		}
		return true
	})
	if !more {
		p.search.stage = searchFirstRecord
	}
}

// Find returns the step, and the cursor at which the search continues once the step is applied. The step is nil if this part
// of the search has found nothing. Find may run concurrently with Apply. If the disk fails, it panics with a store.Failure.
func (p *PendingStep) Find() (step *DeletionStep, next DeletionSearch) {
	defer p.rows.Close()
	ended := p.rows == nil && p.search.stage == searchEnded
	switch {
	case p.rows == nil:
	case p.search.stage == searchEvents:
		p.findEvents()
	default:
		p.findRecords()
	}
	if ended || len(p.step.Records)+len(p.step.Events) > 0 {
		step = &p.step
	}
	return step, p.search
}

func (p *PendingStep) findRecords() {
	x := &p.deletion
	s := &p.search
	if s.stage == searchFirstRecord {
		s.stage = searchRecords
		s.records = store.NewNameWalk(p.rows, x.Tenant, x.Scope, x.Prefix)
	}
	s.records.Next(p.rows, maxSearchedRows, func(scope, key []byte, _ int64) bool {
		if len(p.step.Records) == MaxStepItems {
			return false
		}
		p.step.Records = append(p.step.Records, RecordPosition{string(scope), string(key)})
		return true
	})
	switch {
	case !s.records.Ended():
	case x.Whole:
		s.stage = searchEvents
		s.event = eventKey(x.Tenant, 0)
	default:
		s.stage = searchEnded
	}
}

func (p *PendingStep) findEvents() {
	s := &p.search
	end := eventKey(p.deletion.Tenant+1, 0)
	next := p.rows.Walk(s.event, end, maxSearchedRows, func(row, _ []byte) bool {
		if len(p.step.Events) == MaxStepItems {
			return false
		}
		p.step.Events = append(p.step.Events, numberIn(row))
		return true
	})
	s.event = bytes.Clone(next)
	if s.event == nil {
		s.stage = searchEnded
	}
}
