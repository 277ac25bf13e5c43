package logstore

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"
)

// deadlineSlices is the number of equal time slices into which a deadline is divided. Each tick of a timer takes one slice
// from every running call. If the process or the machine freezes, the timer stops too, so a call loses at most one slice
// however long the freeze lasts. Thus only the time in which the process was running counts towards the deadline.
const deadlineSlices = 10

// Guard watches the calls to a store, and reports the calls that fail or hang. The process must end in both cases. After a
// failed write, the node cannot know what is on its disk, because the write may have reached the disk all the same. After a
// hang, ending the process lets another node lead, because raft would never replace a leader whose disk hangs.
type Guard struct {
	// Deadline is how long one disk operation may take. A hanging operation is reported at the latest when it has run for
	// 1.2 times the deadline.
	Deadline time.Duration
	// Fatal receives the error of a call that failed or hangs. The caller gets the error, too.
	Fatal func(error)
	// Observe receives the duration of each write of entries. It may be nil.
	Observe func(time.Duration)
	// ObserveState receives the duration of each write of a term or a vote. It may be nil.
	ObserveState func(time.Duration)
	// FreeSpace is called when a write finds the disk full, and the write is then repeated once. If FreeSpace is nil, no
	// write is repeated.
	FreeSpace func()
	// VerifyCommand checks the data of each command that is read. It may be nil.
	VerifyCommand func(data []byte) error
	// CheckFiles is called after each successful write, to check that the store's files were not deleted or replaced. If it
	// returns an error, the write fails. So a node never acknowledges an entry or grants a vote that would be missing after
	// a restart. CheckFiles may be nil.
	CheckFiles func() error
}

// Watch returns the given stores with a guard around them.
func (g Guard) Watch(logs raft.LogStore, stable raft.StableStore) (*Logs, *Stable) {
	w := &watch{guard: g}
	if store, ok := logs.(spaceFreer); ok {
		store.whenFull(g.FreeSpace)
		w.guard.FreeSpace = nil
	}
	if store, ok := logs.(stepwise); ok {
		store.watchOperations(w.operation)
	}
	return &Logs{w, logs}, &Stable{w, stable}
}

// spaceFreer is a store that handles a full disk itself: it calls freeSpace, and repeats the write. The guard must not
// repeat such a write again. whenFull must be called before the first write.
type spaceFreer interface{ whenFull(freeSpace func()) }

// RestNoter is a log store that must record its last index from time to time. At its next start, the store may find its last
// write incomplete. The recorded index then tells whether a crash interrupted that write, or whether the write had succeeded
// and its data was lost later.
//
// NoteRest records the index only while the log is at rest, which means that the log has not grown since the previous call.
// So NoteRest adds no disk writes to a busy log.
type RestNoter interface{ NoteRest() error }

// watch keeps the deadlines of the calls to one store. One timer serves all calls.
//
// mu guards the fields running, timer and armed, and each boltCommit in w.running. The field guard does not change after Watch.
// The stores take mu while they hold their own locks. To avoid a deadlock, code that holds mu therefore takes no other lock, and
// calls neither the store nor guard.Fatal.
//
// While any slot of w.running is in use, w.armed is true. w.running never shrinks, so a slot's index stays valid.
type watch struct {
	guard Guard

	mu sync.Mutex
	// running has one slot for each running call. The method begin assigns the slot, and the call keeps it until the call
	// ends.
	running []watchedCall
	timer   *time.Timer // runs tick; nil before the first call
	armed   bool        // a tick is pending
}

// watchedCall is a running call to the store. The zero value is a free slot.
type watchedCall struct {
	what   string // describes the call in an error, such as "write entries"; "" in a free slot
	slices int    // how many slices of the deadline are left

	operation bool        // this is one operation of a stepwise store, not a whole call
	commit    *boltCommit // nil unless the operation is a bbolt commit
}

// begin starts watching a call. When the call has returned, the caller must pass the returned slot to [watch.end].
func (w *watch) begin(what string) (slot int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	call := watchedCall{what: what, slices: deadlineSlices}
	if w.armed {
		call.slices++ // the current slice began before the call, so it does not count
	}
	slot = slices.Index(w.running, watchedCall{})
	if slot >= 0 {
		w.running[slot] = call
	} else {
		slot = len(w.running)
		w.running = append(w.running, call)
	}
	if w.armed {
		return slot
	}
	w.armed = true
	if w.timer == nil {
		w.timer = time.AfterFunc(w.guard.Deadline/deadlineSlices, w.tick)
	} else {
		w.timer.Reset(w.guard.Deadline / deadlineSlices)
	}
	return slot
}

// end stops watching a call, and returns the call's error. If that error is not nil, end also reports it to Guard.Fatal.
func (w *watch) end(slot int, err error) error {
	w.mu.Lock()
	what := w.running[slot].what
	w.running[slot] = watchedCall{}
	w.mu.Unlock()
	switch {
	case errors.Is(err, ErrLost):
		w.guard.Fatal(err)
	case err != nil:
		w.guard.Fatal(fmt.Errorf("the log store failed to %s, and the outcome is unknown: %w", what, err))
	}
	return err
}

// tick runs at the end of each time slice. It takes one slice from each running call, and reports a call as hanging when the
// call has no slices left. It restarts the timer unless all slots are free.
func (w *watch) tick() {
	w.mu.Lock()
	w.armed = false
	var hung string
	for i := range w.running {
		call := &w.running[i]
		if call.what == "" {
			continue
		}
		w.armed = true
		call.slices--
		if call.slices == 0 {
			hung = call.what
		}
		if c := call.commit; c != nil && !c.checking {
			c.checking = true
			go w.follow(i, c)
		}
	}
	if w.armed {
		w.timer.Reset(w.guard.Deadline / deadlineSlices)
	}
	w.mu.Unlock()
	if hung != "" {
		w.guard.Fatal(fmt.Errorf("the log store did not %s within %s: the disk is not responding, and the outcome is unknown",
			hung, w.guard.Deadline))
	}
}

// write runs and watches a write. If the disk is full, write frees some space and repeats the write once. Repeating is safe
// only after the errors that isFull recognises. For a store in bbolt, the reasons are these:
//   - A bbolt commit writes its pages to unused parts of the file, flushes them, overwrites one of two meta pages, and
//     flushes that page. Nothing of the commit is visible before the meta page is written.
//   - On a full disk, write(2) fails before the commit gets to the meta page. Writing a meta page needs no new space, because
//     both meta pages were allocated when the file was created.
//   - bbolt then returns to the last commit on disk. The next attempt writes and flushes all pages again.
//   - Writing or deleting an entry or a value twice has the same effect as doing it once.
//
// After a failed flush, the new meta page may be visible but not on disk, and bbolt would reuse pages that the old meta page
// still needs. So such a write is not repeated, and its outcome stays unknown.
func (w *watch) write(what string, do func() error) error {
	call := w.begin(what)
	err := do()
	if isFull(err) && w.guard.FreeSpace != nil {
		w.guard.FreeSpace()
		err = do()
	}
	if err == nil && w.guard.CheckFiles != nil {
		err = w.guard.CheckFiles()
	}
	return w.end(call, err)
}

// Logs is a raft.LogStore with a [Guard]. It gives each entry a checksum, and verifies each entry that it reads.
type Logs struct {
	*watch
	logs raft.LogStore
}

// FirstIndex implements raft.LogStore.
func (s *Logs) FirstIndex() (uint64, error) {
	call := s.begin("read its first index")
	index, err := s.logs.FirstIndex()
	return index, s.end(call, err)
}

// LastIndex implements raft.LogStore.
func (s *Logs) LastIndex() (uint64, error) {
	call := s.begin("read its last index")
	index, err := s.logs.LastIndex()
	return index, s.end(call, err)
}

// GetLog implements raft.LogStore. It verifies the entry.
func (s *Logs) GetLog(index uint64, log *raft.Log) error {
	call := s.begin("read an entry")
	err := s.logs.GetLog(index, log)
	if errors.Is(err, raft.ErrLogNotFound) {
		_ = s.end(call, nil)
		return err
	}
	if err == nil {
		err = verifyChecksum(index, log)
	}
	if err == nil && log.Type == raft.LogCommand && s.guard.VerifyCommand != nil {
		err = s.guard.VerifyCommand(log.Data)
	}
	if err != nil {
		err = fmt.Errorf("log entry %d: %w", index, err)
	}
	return s.end(call, err)
}

// StoreLog implements raft.LogStore.
func (s *Logs) StoreLog(log *raft.Log) error { return s.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore.
func (s *Logs) StoreLogs(logs []*raft.Log) error {
	summed := withChecksums(logs)
	start := time.Now()
	err := s.write("write entries", func() error { return s.logs.StoreLogs(summed) })
	if s.guard.Observe != nil {
		s.guard.Observe(time.Since(start))
	}
	return err
}

// NoteRest makes the store record the end of the log, if it is a [RestNoter].
func (s *Logs) NoteRest() error {
	store, ok := s.logs.(RestNoter)
	if !ok {
		return nil
	}
	return s.write("record the last log index", store.NoteRest)
}

// DeleteRange implements raft.LogStore.
func (s *Logs) DeleteRange(lo, hi uint64) error {
	if p, ok := s.logs.(piecemeal); ok {
		return s.deletePiecemeal(lo, hi, p.deletedAtOnce())
	}
	return s.delete(lo, hi)
}

func (s *Logs) delete(lo, hi uint64) error {
	return s.write("delete entries", func() error { return s.logs.DeleteRange(lo, hi) })
}

// Stable is a raft.StableStore with a [Guard].
type Stable struct {
	*watch
	stable raft.StableStore
}

func (s *Stable) writeState(do func() error) error {
	began := time.Now()
	err := s.write("write raft's state", do)
	if s.guard.ObserveState != nil {
		s.guard.ObserveState(time.Since(began))
	}
	return err
}

// Set implements raft.StableStore.
func (s *Stable) Set(key, value []byte) error {
	return s.writeState(func() error { return s.stable.Set(key, value) })
}

// Get implements raft.StableStore.
func (s *Stable) Get(key []byte) ([]byte, error) {
	call := s.begin("read raft's state")
	value, err := s.stable.Get(key)
	if absent(err) {
		_ = s.end(call, nil)
		return value, err
	}
	return value, s.end(call, err)
}

// SetUint64 implements raft.StableStore.
func (s *Stable) SetUint64(key []byte, value uint64) error {
	return s.writeState(func() error { return s.stable.SetUint64(key, value) })
}

// GetUint64 implements raft.StableStore.
func (s *Stable) GetUint64(key []byte) (uint64, error) {
	call := s.begin("read raft's state")
	value, err := s.stable.GetUint64(key)
	if absent(err) {
		_ = s.end(call, nil)
		return value, err
	}
	return value, s.end(call, err)
}

// deletePause is the pause between two pieces of a compaction. It lets waiting writes proceed.
const deletePause = 2 * time.Millisecond

// piecemeal is a store whose entries must be deleted in small pieces. Such a store blocks writes during a deletion, for a
// time that grows with the number of deleted entries.
type piecemeal interface {
	// deletedAtOnce is how many indexes are deleted in one write.
	deletedAtOnce() uint64
}

// deletePiecemeal deletes a range in pieces, each with its own deadline. The order of the pieces ensures that no piece
// leaves a gap in the log. Raft deletes entries in two cases:
//
//   - A compaction deletes the first entries, concurrently with raft's writes. The pieces go upwards from the first entry.
//   - Before its next write, raft deletes the last entries if they conflict with the leader's log. The pieces go downwards
//     from the last entry.
//
// A crash between two pieces only leaves a longer log, which raft shortens again.
func (s *Logs) deletePiecemeal(lo, hi, piece uint64) error {
	last, err := s.LastIndex()
	if err != nil {
		return err
	}
	if hi >= last {
		return s.deleteDown(lo, min(hi, last), piece)
	}
	return s.deleteUp(lo, hi, piece)
}

// deleteUp deletes from the first index upwards.
func (s *Logs) deleteUp(lo, hi, piece uint64) error {
	for {
		// Skip to the first entry, which may be far beyond lo if the log has a gap.
		first, err := s.FirstIndex()
		if err != nil {
			return err
		}
		lo = max(lo, first)
		if lo > hi {
			return nil
		}
		end := min(hi, lo+piece-1)
		if err := s.delete(lo, end); err != nil || end == hi {
			return err
		}
		lo = end + 1
		time.Sleep(deletePause)
	}
}

// deleteDown deletes from the last index downwards.
func (s *Logs) deleteDown(lo, hi, piece uint64) error {
	for lo <= hi {
		start := lo
		if hi-lo >= piece {
			start = hi - piece + 1
		}
		if err := s.delete(start, hi); err != nil || start == lo {
			return err
		}
		last, err := s.LastIndex()
		if err != nil {
			return err
		}
		hi = min(start-1, last)
	}
	return nil
}

// OutOfSpace reports whether the disk or the quota was full.
func OutOfSpace(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

// isFull reports whether a write failed on a full disk in a way that is safe to repeat, see watch.write. That holds for an
// error of write(2), but not for an error of fsync(2).
func isFull(err error) bool {
	var failed *fs.PathError
	return errors.As(err, &failed) && failed.Op == "write" && OutOfSpace(failed)
}
