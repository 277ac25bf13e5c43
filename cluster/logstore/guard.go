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

// deadlineSlices is into how many timers a deadline is divided. While the process or the machine is frozen, at most one
// slice passes, however long that takes. So only time in which the process ran counts against the disk.
const deadlineSlices = 10

// Guard watches the calls to a store. A write that fails may have happened all the same, and raft would keep a leader
// whose disk hangs for ever. So after either of them the process must end.
type Guard struct {
	// Deadline is how long one operation of the disk may take. One that hangs is reported up to a fifth later.
	Deadline time.Duration
	// Fatal receives the error of a call that failed or hangs. The caller gets the error, too.
	Fatal func(error)
	// Observe receives how long each write of entries took; nil ignores it.
	Observe func(time.Duration)
	// FreeSpace is called when a write finds no space, which is then repeated once; nil repeats nothing.
	FreeSpace func()
	// VerifyCommand checks the data of a command that was read; nil accepts all.
	VerifyCommand func(data []byte) error
	// CheckFiles is called after each write, which fails with its error; nil checks nothing. So a node neither acknowledges an entry
	// nor grants a vote that its next start would not find.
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

// spaceFreer is a store that frees space and repeats a write itself when it finds none. Its caller must not repeat such a
// write. whenFull must be called before the first write.
type spaceFreer interface{ whenFull(freeSpace func()) }

// RestNoter is a log store that must record the end of the log from time to time. Without that record it cannot tell a
// lost last write from one that a crash interrupted. It records only while the log does not grow, so a busy log pays
// nothing.
type RestNoter interface{ NoteRest() error }

// watch watches the calls to one store.
type watch struct {
	guard Guard

	mu      sync.Mutex
	running []watchedCall // a call has the place that begin gave it until it ends
	timer   *time.Timer   // of all calls; made by the first
	armed   bool
}

// watchedCall is a running call to the store, or a free slot.
type watchedCall struct {
	what   string // "" is a free place
	slices int    // of the deadline that are left

	operation bool        // it is one operation of a stepwise store, not a whole call
	commit    *boltCommit // nil for other operations
}

// begin starts watching a call. The caller passes the returned slot to end.
func (w *watch) begin(what string) (place int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	call := watchedCall{what: what, slices: deadlineSlices}
	if w.armed {
		call.slices++ // the one that has begun already does not count
	}
	if place = slices.Index(w.running, watchedCall{}); place >= 0 {
		w.running[place] = call
	} else {
		place = len(w.running)
		w.running = append(w.running, call)
	}
	if w.armed {
		return place
	}
	w.armed = true
	if w.timer == nil {
		w.timer = time.AfterFunc(w.guard.Deadline/deadlineSlices, w.tick)
	} else {
		w.timer.Reset(w.guard.Deadline / deadlineSlices)
	}
	return place
}

// end stops watching a call. It reports the call's error and returns it.
func (w *watch) end(place int, err error) error {
	w.mu.Lock()
	what := w.running[place].what
	w.running[place] = watchedCall{}
	w.mu.Unlock()
	switch {
	case errors.Is(err, ErrLost):
		w.guard.Fatal(err)
	case err != nil:
		w.guard.Fatal(fmt.Errorf("the log store failed to %s, and the outcome is unknown: %w", what, err))
	}
	return err
}

// tick runs at the end of each slice while calls are running.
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
		if call.slices--; call.slices == 0 {
			hung = call.what
		}
		if c := call.commit; c != nil && !c.looking {
			c.looking = true
			go w.follow(i, c)
		}
	}
	if w.armed {
		w.timer.Reset(w.guard.Deadline / deadlineSlices)
	}
	w.mu.Unlock()
	if hung != "" {
		w.guard.Fatal(fmt.Errorf("the log store did not %s within %s: the disk hangs, and the outcome is unknown",
			hung, w.guard.Deadline))
	}
}

// write watches a write. If the write finds no space, write frees some and repeats it once. That is safe after the errors
// that isFull recognises, and after no others:
//   - A bbolt commit writes its pages to unused places, flushes them, overwrites one of two meta pages, and flushes that.
//     Nothing of the commit is visible before the meta page.
//   - Without space, write(2) fails for one of the other pages. The meta pages have had their space since the file was
//     created.
//   - bbolt then returns to the last commit on disk. The next try writes and flushes all pages again.
//   - Writing an entry or a value twice, or deleting it twice, has the same effect as once.
//
// After a failed flush, the new meta page may be visible but not on disk, and bbolt would reuse pages that the old one still
// needs. So that outcome stays unknown.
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
	return s.write("note how far the log has got", store.NoteRest)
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

// Set implements raft.StableStore.
func (s *Stable) Set(key, value []byte) error {
	return s.write("write raft's state", func() error { return s.stable.Set(key, value) })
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
	return s.write("write raft's state", func() error { return s.stable.SetUint64(key, value) })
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

// piecemeal is a store that blocks writes during a deletion, the longer the more it deletes.
type piecemeal interface {
	// deletedAtOnce is how many indexes are deleted in one write.
	deletedAtOnce() uint64
}

// deletePiecemeal deletes a range in pieces and watches each of them. Raft deletes the first entries while it continues
// to write, and overruled last entries before it does. The log has no gap after any piece. So a crash only leaves a
// longer log, which is compacted or overruled again.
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
		// Nothing lies before the first entry, which may be far behind the one before that.
		first, err := s.FirstIndex()
		if err != nil {
			return err
		}
		if lo = max(lo, first); lo > hi {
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

// isFull reports whether a write found no space in a way that allows repeating it, see watch.write. An error of
// write(2) does; an error of fsync(2) does not.
func isFull(err error) bool {
	var failed *fs.PathError
	return errors.As(err, &failed) && failed.Op == "write" && OutOfSpace(failed)
}
