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

const (
	// minWarmed is how many records, or events, a log entry must look up before the method `warm` reads them in advance.
	minWarmed = 4
	// maxWarmers is how many goroutines read the records of one entry or request. A disk serves that many reads in about
	// the time of one.
	maxWarmers = 16
)

// readSlots is a semaphore that limits how many records are read from the disk at once on behalf of requests. The limit
// protects memory: while the store reads a record, it needs about twice the record's size, and that size is unknown in
// advance.
type readSlots chan struct{}

// A node has one slot for each budgetPerSlot bytes of its memory budget, but at least minReadSlots and at most maxReadSlots.
const (
	budgetPerSlot = 32 * fsm.MaxBodyBytes
	minReadSlots  = 4
	maxReadSlots  = 64
)

func newReadSlots(budget int64) readSlots {
	if budget <= 0 {
		return make(readSlots, maxReadSlots)
	}
	return make(readSlots, min(max(budget/budgetPerSlot, minReadSlots), maxReadSlots))
}

// take waits for a slot. The caller must not hold the state's lock.
func (r readSlots) take() { r <- struct{}{} }

func (r readSlots) free() { <-r }

// warm reads the rows that a log entry needs before the entry is applied, so that the node does not wait for the disk while
// it holds the state's write lock. warm takes no slots, because applying an entry must not wait for requests.
func (s *State) warm(m *fsm.Machine, entry []byte) {
	warmAll(m.Lookups(entry), cap(s.slots), m.Warm)
	warmAll(m.EventLookups(entry), cap(s.slots), fsm.EventLookup.Warm)
}

// warmAll is like readAll, but reads nothing if there are fewer than minWarmed lookups.
func warmAll[T any](lookups []T, most int, read func(T) error) {
	if len(lookups) >= minWarmed {
		// Start at most one goroutine for every two lookups. On the leader, most of their rows are in memory already.
		readAll(lookups, min(most, len(lookups)/2), read)
	}
}

// preread loads the records of the calls from disk without holding the state's lock. If they were read under that lock, log
// entries could not be applied until the disk has responded. preread returns the total size of the large saved results in
// these records.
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
	s.read(func(m *fsm.Machine) { row = m.FirstRow(id) })
	if row != nil {
		s.prereadRows([][]byte{row})
	}
}

func (s *State) prereadRows(keyRows [][]byte) (largeBytes int) {
	rows := s.rows.Load()
	if rows == nil || len(keyRows) == 0 {
		return 0
	}
	nowMs := s.clock.nowMs()
	cold := keyRows[:0]
	recent := &recentOnly{db: rows.DB}
	defer store.Catch(new(error)) // see readAll
	for _, row := range keyRows {
		recent.missed = false
		largeBytes += store.Preread(recent, row, nowMs)
		if recent.missed {
			cold = append(cold, row)
		}
	}
	if len(cold) == 0 {
		return largeBytes
	}
	// Read the records concurrently, because no operation of a batch can proceed until all of the batch's records have been
	// read.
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

// recentOnly reads only the rows that a store has in memory. It sets the field `missed` if a read would need the disk.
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

// Load fills in the content that Claim, Propose, Read and ReadStale omit from a large record. The node keeps applying log
// entries while Load reads from the disk. Load returns false if this node no longer has the record, or cannot read it. The
// caller must then ask for the record again.
func (s *State) Load(rec *fsm.Record) (ok bool) {
	if rec.Omitted == nil || s.loadCommitted(rec) {
		return true
	}
	// The record may not be in the store yet, because the state machine keeps new rows in memory while a checkpoint is
	// written.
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

// readAll calls the function `read` for each of the given items. The parameter `most` limits the number of goroutines. A
// goroutine stops at its first error. readAll discards the errors, because it only reads in advance: a store that has failed
// will fail again when the record is really needed.
func readAll[T any](all []T, most int, read func(T) error) {
	var next atomic.Int64
	work := func() {
		for {
			i := next.Add(1) - 1
			if i >= int64(len(all)) || read(all[i]) != nil {
				return
			}
		}
	}
	var others sync.WaitGroup
	for range min(most, maxWarmers, len(all)) - 1 {
		others.Go(work)
	}
	work()
	others.Wait()
}
