package snaplog

import (
	"errors"
	"maps"
	"sync"

	"github.com/hashicorp/raft"
)

// sentSnapshotLife is how many new snapshots may follow before the log behind a sent one is compacted. It begins again
// whenever the follower makes progress, see NoteSent.
const sentSnapshotLife = 4

// KeepLog returns logs with a compaction that leaves what followers need.
func (s *Store) KeepLog(logs raft.LogStore) raft.LogStore { return &keptLogs{logs, s} }

// SetNeeded keeps the log from an index on, because a member has not applied it yet. 0 leaves the decision to raft.
func (s *Store) SetNeeded(index uint64) { s.needed.Store(index) }

// NoteSent keeps the log from an index on, as if a snapshot at that index had just been sent to a follower.
func (s *Store) NoteSent(index uint64) { s.sent.note(index) }

// ForgetSent stops keeping the log for the snapshots that were sent.
func (s *Store) ForgetSent() { s.sent.forget() }

// Removable returns the last index that the sent snapshots let a compaction up to hi remove.
func (s *Store) Removable(hi uint64) uint64 { return s.sent.spare(hi) }

// keptLogs keeps the part of the log that followers need after the snapshots that they were sent.
type keptLogs struct {
	raft.LogStore
	snapshots *Store
}

// DeleteRange implements raft.LogStore. It limits only compaction, not the removal of overruled entries or openGap.
func (l *keptLogs) DeleteRange(lo, hi uint64) error {
	last, err := l.LastIndex()
	if err != nil || last == 0 { // raft also compacts a log that dropDetached has emptied
		return err
	}
	if hi < last && l.snapshots.restored.newest.Load() == nil {
		hi = l.snapshots.sent.spare(hi)
		if needed := l.snapshots.needed.Load(); needed > 0 && !l.snapshots.detaching.Load() {
			hi = min(hi, needed-1)
		}
		var entry raft.Log
		newest := l.snapshots.restored.last.Load() // it may yet be sent, so its own last entry stays
		if newest != nil && hi >= newest.Index && l.GetLog(newest.Index, &entry) == nil && entry.Term == newest.Term {
			hi = newest.Index - 1
		}
	}
	if hi < lo {
		return nil
	}
	return l.LogStore.DeleteRange(lo, hi)
}

// DropLogBefore compacts the log up to an entry that raft's newest snapshot covers. The caller must know that no member needs that part.
func (w *Watch) DropLogBefore(next uint64) error {
	restored := &w.snapshots.restored
	defer restored.ending.Take()() // as raft's own compaction does
	if last := restored.last.Load(); last == nil || last.Index < next || restored.newest.Load() != nil || restored.givenUp.Load() {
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

// sentSnapshots keep the log behind snapshots that were sent to followers. A follower continues from there. If that
// part were compacted, it would need the next snapshot, and under heavy writes one after the other without end.
type sentSnapshots struct {
	mu   sync.Mutex
	left map[uint64]int // by a snapshot's index, how many new snapshots may follow
}

// note adds a snapshot that was opened, to be sent or to be installed here, or the end of the log of a follower that catches up.
func (s *sentSnapshots) note(index uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.left == nil {
		s.left = make(map[uint64]int)
	}
	s.left[index] = sentSnapshotLife
}

// age counts a new snapshot.
func (s *sentSnapshots) age() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for index := range s.left {
		if s.left[index]--; s.left[index] < 0 {
			delete(s.left, index)
		}
	}
}

// forget ends the life of all sent snapshots.
func (s *sentSnapshots) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.left)
}

// forgetBefore ends the life of those before an index.
func (s *sentSnapshots) forgetBefore(index uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.left, func(sent uint64, _ int) bool { return sent < index })
}

// spare returns the last index that a compaction up to hi may remove. The last entry of a sent snapshot stays, too,
// because raft compares it with the follower's.
func (s *sentSnapshots) spare(hi uint64) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	for index := range s.left {
		hi = min(hi, index-1)
	}
	return hi
}
