package cluster

import (
	"sync"
	"sync/atomic"

	"github.com/syllecta/syllecta/cluster/internal/propose"
	"github.com/syllecta/syllecta/cluster/internal/rowstore"
	"github.com/syllecta/syllecta/cluster/internal/snapstore"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/fsm/store"
)

// An entry reads its records in advance from minWarmed records on. Up to maxWarmers goroutines read those of an entry or a request.
// A disk answers that many reads in about the time of one.
const minWarmed, maxWarmers = 4, 16

// readSlots bounds the records that requests read from the disk at once. The store holds a record about twice while it reads it,
// and nobody knows the size before.
type readSlots chan struct{}

// A node has one slot for each budgetPerSlot of its memory budget.
const budgetPerSlot, minReadSlots, maxReadSlots = 32 * fsm.MaxBodyBytes, 4, 64

func newReadSlots(budget int64) readSlots {
	if budget <= 0 {
		return make(readSlots, maxReadSlots)
	}
	return make(readSlots, min(max(budget/budgetPerSlot, minReadSlots), maxReadSlots))
}

// take waits for a slot. The caller must not hold the state's lock.
func (r readSlots) take() { r <- struct{}{} }

func (r readSlots) free() { <-r }

// warm reads the rows that an entry needs, so that it holds the write lock without waiting for the disk. It takes no slots,
// because an entry must not wait for requests.
func (s *State) warm(m *fsm.Machine, entry []byte) {
	if ids := m.Lookups(entry); len(ids) >= minWarmed {
		readAll(ids, min(cap(s.slots), len(ids)/2), m.Warm) // the leader has most of them in memory
	}
}

// preread reads the records that calls ask for without the lock. Under it, each entry would wait for the disk, too. It returns
// the size of the large results among them.
func (s *State) preread(calls []Call) (largeBytes int) {
	var keyRows [][]byte
	s.read(func(m *fsm.Machine) {
		for _, c := range calls {
			switch c.Command.(type) {
			case fsm.Claim, fsm.Complete:
				if row := m.FirstRow(propose.RecordOf(c.Command)); row != nil {
					keyRows = append(keyRows, row)
				}
			}
		}
	})
	return s.prereadRows(keyRows)
}

// prereadRecord is preread for one record.
func (s *State) prereadRecord(id fsm.RecordID) {
	var row []byte
	if s.read(func(m *fsm.Machine) { row = m.FirstRow(id) }); row != nil {
		s.prereadRows([][]byte{row})
	}
}

func (s *State) prereadRows(keyRows [][]byte) (largeBytes int) {
	rows := s.rows.Load()
	if rows == nil || len(keyRows) == 0 {
		return 0
	}
	nowMs, cold, recent := s.clock.nowMs(), keyRows[:0], &recentOnly{db: rows.DB}
	defer store.Catch(new(error)) // see readAll
	for _, row := range keyRows {
		recent.missed = false
		if largeBytes += store.Preread(recent, row, nowMs); recent.missed {
			cold = append(cold, row)
		}
	}
	if len(cold) == 0 {
		return largeBytes
	}
	// Each record gets its own goroutine, because the other operations of a batch wait for the last read.
	var coldBytes atomic.Int64
	readAll(cold, cap(s.slots)-len(s.slots), func(row []byte) (err error) {
		defer store.Catch(&err)
		s.slots.take()
		defer s.slots.free()
		coldBytes.Add(int64(store.Preread(rows.DB, row, nowMs)))
		return nil
	})
	return largeBytes + int(coldBytes.Load())
}

// recentOnly reads the rows that a store has in memory, and notes if another one was wanted.
type recentOnly struct {
	db     snapstore.DB
	missed bool
}

// Peek implements [store.Peeker].
func (r *recentOnly) Peek(key []byte, n int) (value []byte, ok bool) {
	value, ok, known := r.db.PeekRecent(key, n)
	if !known {
		r.missed = true
		return nil, false
	}
	return value, ok
}

// Load fills in the content that Claim, Propose, Read and ReadStale omit from a large record. No entry waits for it. It returns
// false if this node no longer has the record, or cannot read it. The caller must then ask for the record again.
func (s *State) Load(rec *fsm.Record) (ok bool) {
	if rec.Omitted == nil || s.loadCommitted(rec) {
		return true
	}
	// While a checkpoint is written, new rows stay in the machine.
	return s.read(func(m *fsm.Machine) { ok = m.Load(rec) }) == nil && ok
}

func (s *State) loadCommitted(rec *fsm.Record) bool {
	rows := s.rows.Load()
	if rows == nil {
		return false
	}
	defer s.catch(new(error))
	if _, body := rec.Sizes(); body > rowstore.WholeRowBytes {
		s.slots.take()
		defer s.slots.free()
	}
	return rec.Load(rows.DB)
}

// readAll reads on up to most goroutines. It drops the errors of read: a store that has failed fails again when its answer counts.
func readAll[T any](all []T, most int, read func(T) error) {
	var next atomic.Int64
	work := func() {
		for i := next.Add(1); i <= int64(len(all)) && read(all[i-1]) == nil; i = next.Add(1) {
		}
	}
	var others sync.WaitGroup
	for range min(most, maxWarmers, len(all)) - 1 {
		others.Go(work)
	}
	work()
	others.Wait()
}
