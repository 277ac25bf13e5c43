package snaplog

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// openGap makes sure that the log has a gap at the index of a restored snapshot, which is a snapshot that was made from an
// operator's backup. If an earlier leader has written an entry at that index, openGap removes it. An error ends the process,
// and the next start tries again.
func (w *Watch) openGap(restored Meta) error {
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

// dropDetached removes the log entries up to a snapshot's index, unless the log contains the snapshot's last entry (Raft
// paper, figure 13). A log without that entry may end with overruled entries: entries that were never committed, and that a
// later leader has replaced. Raft (1.8.0) keeps such a log when it receives a snapshot. If the node later became leader, it
// would send those entries as if they were committed.
//
// If the log does contain the snapshot's last entry, dropDetached removes only the entries up to the gap that an earlier
// restore has left (see openGap).
func (w *Watch) dropDetached(snapshot Meta) error {
	var entry raft.Log
	err := w.logs.GetLog(snapshot.Index, &entry)
	if err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	end := snapshot.Index
	if err == nil && entry.Term == snapshot.Term {
		end = w.snapshots.restored.gap.Load()
	}
	first, err := w.logs.FirstIndex()
	if err != nil || first == 0 || first > end {
		return err
	}
	last, err := w.logs.LastIndex()
	if err != nil {
		return err
	}
	// Stop keeping log entries for the followers that were sent a snapshot. No follower can catch up from this log, whose
	// entries are about to be removed.
	w.snapshots.sent.forget()
	w.snapshots.detaching.Store(true)
	defer w.snapshots.detaching.Store(false)
	return w.logs.DeleteRange(first, min(last, end))
}

// fitLog removes the entries that a snapshot makes invalid.
func (w *Watch) fitLog(snapshot Meta) error {
	switch {
	case snapshot.Restored:
		return w.openGap(snapshot)
	case w.snapshots.restored.newest.Load() != nil:
		// A backup has been restored, and that restore may still fail. The node would then need its log (see sealedLog).
		return nil
	default:
		return w.dropDetached(snapshot)
	}
}

// Start calls fitLog for the newest snapshot, and arranges for fitLog to be called for each later snapshot. Start must be
// called before raft starts.
func (w *Watch) Start() error {
	r := &w.snapshots.restored
	r.installed = func(meta Meta) {
		if err := w.fitLog(meta); err != nil {
			w.fatal(fmt.Errorf("remove the log entries that the snapshot at index %d replaces: %w", meta.Index, err))
		}
	}
	if last := r.last.Load(); last != nil {
		return w.fitLog(*last)
	}
	return nil
}
