package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/logstore"
)

// What raft (1.8.0) leaves open about restored states, and what is done about it here.
//
// Raft first replaces the state of the leader, and then that of the followers. The restored state is committed only when a
// majority has it. If the leader fails before, the others may elect a node without it and continue from the old state. Raft
// does not notice that some nodes still have the restored state: it would skip the new leader's entry at the snapshot's
// index as old.
//
// So a node remembers that its newest snapshot is a restored one. If a leader of a later term has an entry at its index, the
// restored state was never committed. The node then removes the snapshot, and its process ends. After the restart it
// continues from the snapshot before, with the log.
//
// No log has an entry at the index of a restored snapshot. This gap makes a leader send the snapshot. Two cases need help:
//   - A follower may have entries of a failed leader behind the gap. Raft would compare the next entries with its log only,
//     reject them, and receive the snapshot for ever (adjoin).
//   - A node may have an old entry in the gap. As leader it would send that entry instead of the snapshot (restoredWatch.openGap).
//
// One case stays open. The log before the gap stays, and may end with overruled entries (see dropDetached). A follower that
// lags may receive and apply them, until the restored snapshot replaces its state. Its stale reads may show them.

// restoredState is the newest snapshot if that is a restored one.
type restoredState struct {
	newest atomic.Pointer[raftMeta]
	last   atomic.Pointer[raftMeta] // the last snapshot, restored or not
	// installed receives each new snapshot; nil until the log is open.
	installed func(raftMeta)
}

// note receives each complete snapshot.
func (s *restoredState) note(meta raftMeta) {
	s.last.Store(&meta)
	switch newest := s.newest.Load(); {
	case meta.Restored:
		s.newest.Store(&meta)
	case newest != nil && meta.Index > newest.Index:
		s.newest.Store(nil) // this snapshot continues the restored one, so that was committed
	}
	if s.installed != nil {
		s.installed(meta)
	}
}

// overtaken reports whether a leader's entries prove that the restored state was never committed. A leader of a later
// term has everything that was committed. If it has an entry at the index of the restored snapshot, where the log must
// have a gap, the restored state is not part of it.
func (s *restoredState) overtaken(request *raft.AppendEntriesRequest) bool {
	newest := s.newest.Load()
	if newest == nil || request.Term <= newest.Term {
		return false
	}
	if request.PrevLogEntry == newest.Index && request.PrevLogTerm != newest.Term {
		return true
	}
	return slices.ContainsFunc(request.Entries, func(e *raft.Log) bool {
		return e.Index == newest.Index || e.Index < newest.Index && e.Term > newest.Term
	})
}

// adjoin changes a leader's entries so that raft accepts them directly after a snapshot. Raft would compare the entry
// before them with its log. But a restored snapshot has no entry there, and behind a snapshot from the leader, the log
// may hold only entries that another leader has overruled.
func (s *restoredState) adjoin(request *raft.AppendEntriesRequest, missing func(index uint64) bool) *raft.AppendEntriesRequest {
	for _, snapshot := range []*raftMeta{s.newest.Load(), s.last.Load()} {
		if snapshot == nil || request.PrevLogEntry != snapshot.Index || request.PrevLogTerm != snapshot.Term {
			continue
		}
		if snapshot.Restored || missing(snapshot.Index) {
			following := *request
			following.PrevLogEntry, following.PrevLogTerm = 0, 0
			return &following
		}
	}
	return request
}

var errOvertaken = errors.New("leadership moved during a restore, and the cluster continued without the backup; this node has " +
	"removed the restored state and follows the others after a restart")

// restoredWatch keeps the gap in the log at a restored snapshot, and stops this node if its state is a restored one
// that was never committed.
type restoredWatch struct {
	logs      raft.LogStore
	snapshots *snapshotStore
	failure   *failure
}

// watch stops this node if its state is a restored one that was never committed.
func (w *restoredWatch) watch(rpc *raft.RPC) error {
	request, ok := rpc.Command.(*raft.AppendEntriesRequest)
	if !ok {
		return nil
	}
	if !w.snapshots.restored.overtaken(request) {
		rpc.Command = w.snapshots.restored.adjoin(request, func(index uint64) bool {
			return errors.Is(w.logs.GetLog(index, new(raft.Log)), raft.ErrLogNotFound)
		})
		return nil
	}
	err := errOvertaken
	if cause := w.giveUp(); cause != nil {
		err = fmt.Errorf("a restore failed, and this node cannot remove its state: %w; "+
			"empty this node's data directory and let it join again under a new node id", cause)
	}
	w.failure.report(err)
	return err
}

// giveUp removes the restored snapshot and the entries after it. The entries go first: without the snapshot
// there would be a gap before them.
func (w *restoredWatch) giveUp() error {
	newest := w.snapshots.restored.newest.Load()
	last, err := w.logs.LastIndex()
	if err != nil {
		return err
	}
	if last >= newest.Index {
		if err := w.logs.DeleteRange(newest.Index, last); err != nil {
			return err
		}
	}
	return w.snapshots.giveUp(newest)
}

// giveUp removes a restored snapshot.
func (s *snapshotStore) giveUp(restored *raftMeta) error {
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		order, ok := snapshotOrder(e.Name())
		if !ok || order[0] != restored.Term || order[1] != restored.Index {
			continue
		}
		path := filepath.Join(s.dir, e.Name())
		if err := os.Rename(path, path+".tmp"); err != nil { // the next start removes it
			return err
		}
	}
	return logstore.SyncDir(s.dir)
}

// keptLogs keeps the part of the log that restored and sent snapshots need.
type keptLogs struct {
	raft.LogStore
	snapshots *snapshotStore
}

// DeleteRange implements raft.LogStore. It ignores compaction while the newest snapshot is a restored one: if the
// restore fails, the node returns to the snapshot before it and needs the log from there. It does remove the last
// entries, which another leader has overruled. Otherwise compaction keeps what followers need after the snapshots that
// they were sent.
func (l *keptLogs) DeleteRange(lo, hi uint64) error {
	last, err := l.LastIndex()
	if err != nil || last == 0 { // raft also compacts a log that dropDetached has emptied
		return err
	}
	restored, compacts := l.snapshots.restored.newest.Load(), hi < last
	if compacts && restored == nil {
		hi = l.snapshots.sent.spare(hi)
	}
	if compacts && restored != nil && lo < restored.Index || hi < lo {
		return nil
	}
	return l.LogStore.DeleteRange(lo, hi)
}

// openGap removes the entry that an earlier leader wrote at the index of a restored snapshot. An error ends the
// process; the next start tries again.
func (w *restoredWatch) openGap(restored raftMeta) error {
	var stale raft.Log
	err := w.logs.GetLog(restored.Index, &stale)
	if errors.Is(err, raft.ErrLogNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	return w.logs.DeleteRange(restored.Index, restored.Index)
}

// dropDetached removes the log up to a snapshot, unless it leads to that snapshot (Raft paper, figure 13). Such a log may end
// with overruled entries. Raft (1.8.0) keeps it when it receives a snapshot, and as leader it would send them as committed.
func (w *restoredWatch) dropDetached(snapshot raftMeta) error {
	var entry raft.Log
	err := w.logs.GetLog(snapshot.Index, &entry)
	if err != nil && !errors.Is(err, raft.ErrLogNotFound) || err == nil && entry.Term == snapshot.Term {
		return err
	}
	first, err := w.logs.FirstIndex()
	if err != nil || first == 0 || first > snapshot.Index {
		return err
	}
	last, err := w.logs.LastIndex()
	if err != nil {
		return err
	}
	w.snapshots.sent.forget() // no follower can continue with this log
	return w.logs.DeleteRange(first, min(last, snapshot.Index))
}

// fitLog removes the entries that a snapshot makes invalid.
func (w *restoredWatch) fitLog(snapshot raftMeta) error {
	switch {
	case snapshot.Restored:
		return w.openGap(snapshot)
	case w.snapshots.restored.newest.Load() != nil: // the restore may still fail, see keptLogs
		return nil
	default:
		return w.dropDetached(snapshot)
	}
}

// watchGap calls fitLog for the newest snapshot and for each later one.
func (w *restoredWatch) watchGap() error {
	r := &w.snapshots.restored
	r.installed = func(meta raftMeta) {
		if err := w.fitLog(meta); err != nil {
			w.failure.report(fmt.Errorf("remove the log entries that the snapshot at index %d replaces: %w", meta.Index, err))
		}
	}
	if last := r.last.Load(); last != nil {
		return w.fitLog(*last)
	}
	return nil
}
