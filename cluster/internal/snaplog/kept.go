package snaplog

import (
	"errors"
	"maps"
	"sync"

	"github.com/hashicorp/raft"
)

// sentSnapshotLife limits how long the log is kept for a follower that was sent a snapshot. The follower needs the log
// entries after that snapshot, so a compaction leaves them in place until more than sentSnapshotLife newer snapshots have
// been taken. The count starts again whenever the follower makes progress, see NoteSent.
const sentSnapshotLife = 4

// KeepLog wraps logs, so that a compaction keeps the entries that followers need.
func (s *Store) KeepLog(logs raft.LogStore) raft.LogStore { return &keptLogs{logs, s} }

// SetNeeded keeps the log entries at and after index, because a member has not applied them yet. An index of 0 leaves the
// decision to raft.
func (s *Store) SetNeeded(index uint64) { s.needed.Store(index) }

// NoteSent keeps the log entries at and after index, as if a snapshot at that index had just been sent to a follower.
func (s *Store) NoteSent(index uint64) { s.sent.note(index) }

// ForgetSent stops keeping the log for the snapshots that were sent.
func (s *Store) ForgetSent() { s.sent.forget() }

// Removable returns the last index that a compaction up to hi may remove, considering only the sent snapshots.
func (s *Store) Removable(hi uint64) uint64 { return s.sent.removable(hi) }

// keptLogs is a log store that protects entries from compaction: those that a follower needs next, after it was sent a
// snapshot.
type keptLogs struct {
	raft.LogStore
	snapshots *Store
}

// DeleteRange implements raft.LogStore. It limits the range only for a compaction. It does not limit the removal of
// overruled entries (uncommitted entries that a later leader replaces), or a removal by Watch.openGap.
func (l *keptLogs) DeleteRange(lo, hi uint64) error {
	last, err := l.LastIndex()
	// The log may be empty: Watch.dropDetached can remove all entries after a snapshot is installed, and raft still compacts.
	if err != nil || last == 0 {
		return err
	}
	isCompaction := hi < last && l.snapshots.restored.newest.Load() == nil
	if isCompaction {
		hi = l.limitCompaction(hi)
	}
	if hi < lo {
		return nil
	}
	return l.LogStore.DeleteRange(lo, hi)
}

// limitCompaction returns the last index that a compaction up to hi may remove.
func (l *keptLogs) limitCompaction(hi uint64) uint64 {
	hi = l.snapshots.sent.removable(hi)
	if needed := l.snapshots.needed.Load(); needed > 0 && !l.snapshots.detaching.Load() {
		hi = min(hi, needed-1)
	}

	// The newest snapshot may still be sent to a follower. Raft then compares the log entry at the snapshot's index with the
	// follower's, so that entry stays.
	newest := l.snapshots.restored.last.Load()
	if newest == nil || hi < newest.Index {
		return hi
	}
	var entry raft.Log
	if l.GetLog(newest.Index, &entry) == nil && entry.Term == newest.Term {
		return newest.Index - 1
	}
	return hi
}

// DropLogBefore removes the entries before the index `next`. Raft's newest snapshot must cover that index. The caller must
// know that no member needs these entries.
func (w *Watch) DropLogBefore(next uint64) error {
	restored := &w.snapshots.restored
	defer restored.ending.Take()() // raft's own compaction holds this mutex, too
	last := restored.last.Load()
	covered := last != nil && last.Index >= next
	if !covered || restored.newest.Load() != nil || restored.givenUp.Load() {
		return errors.New("another snapshot has replaced the state")
	}
	first, err := w.logs.FirstIndex()
	if err != nil || first == 0 || first >= next {
		return err
	}
	w.snapshots.sent.forgetBefore(next)
	if needed := w.snapshots.needed.Load(); needed > 0 && needed < next {
		w.snapshots.needed.Store(next)
	}
	return w.logs.DeleteRange(first, next-1)
}

// sentSnapshots remembers the snapshots that were sent to followers, so that the log after them is kept. A follower
// continues with that part of the log. If that part were compacted, the follower would need the next snapshot, and under
// heavy writes it would never catch up. mu guards the field left.
type sentSnapshots struct {
	mu sync.Mutex
	// left maps the index of a sent snapshot to the number of new snapshots that may be taken before it is forgotten.
	left map[uint64]int
}

// note keeps the log entries at and after index. The index is either that of a snapshot that was opened (in order to send
// it, or to install it on this node), or the last index of a follower that is catching up.
func (s *sentSnapshots) note(index uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.left == nil {
		s.left = make(map[uint64]int)
	}
	s.left[index] = sentSnapshotLife
}

// age records that a new snapshot was taken, and forgets the sent snapshots that have outlived sentSnapshotLife.
func (s *sentSnapshots) age() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for index := range s.left {
		s.left[index]--
		if s.left[index] < 0 {
			delete(s.left, index)
		}
	}
}

// forget forgets all sent snapshots.
func (s *sentSnapshots) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.left)
}

// forgetBefore forgets the sent snapshots before an index.
func (s *sentSnapshots) forgetBefore(index uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.left, func(sent uint64, _ int) bool { return sent < index })
}

// removable returns the last index that a compaction up to hi may remove. The last entry of a sent snapshot stays, too,
// because raft compares it with the follower's.
func (s *sentSnapshots) removable(hi uint64) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	for index := range s.left {
		hi = min(hi, index-1)
	}
	return hi
}
