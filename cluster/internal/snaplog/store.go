package snaplog

import (
	"errors"
	"io"
	"log/slog"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/internal/snapstore"
)

// Meta is the position of a snapshot in raft's log. Its field Restored marks a snapshot that was made from an operator's
// backup; see restoredState.
type Meta snapstore.Meta

// Erasures remembers that the node's files may hold erased data.
type Erasures interface {
	// Note records an erasure in memory, and does not wait for the disk.
	Note()
	// Save writes the recorded erasures to the disk.
	Save()
}

// Store is the raft.SnapshotStore that raft gets. It wraps the files of package snapstore, and tracks how the snapshots
// affect the log. It has no mutex of its own: the fields that change while raft runs are atomic, or synchronize themselves.
type Store struct {
	inner        raft.SnapshotStore // the same as the field files, unless Intercept has wrapped it
	files        *snapstore.Store
	log          *slog.Logger
	restored     restoredState
	sent         sentSnapshots
	failures     snapshotFailures
	erasures     Erasures
	largestStore atomic.Int64  // the largest size of the row store since the newest snapshot, in bytes; see KeptOf
	needed       atomic.Uint64 // see SetNeeded
	// detaching is true while dropDetached deletes log entries. That deletion removes even the entries that the field
	// `needed` would keep.
	detaching atomic.Bool
	serving   atomic.Bool // see Serve
}

// New returns a Store that wraps `files`. The parameter `found` lists the snapshots that snapstore.Open has returned.
func New(files *snapstore.Store, found []snapstore.Meta, erasures Erasures, log *slog.Logger) *Store {
	s := &Store{inner: files, files: files, log: log, erasures: erasures}
	for _, meta := range found {
		s.restored.note(Meta(meta))
	}
	return s
}

// Intercept lets a test wrap the underlying snapshot store in order to inject faults. It must be called before raft uses the
// Store.
func (s *Store) Intercept(wrap func(raft.SnapshotStore) raft.SnapshotStore) { s.inner = wrap(s.inner) }

// Serve records that raft has started. From then on, raft opens a snapshot only in order to send it to a follower, or to
// install a snapshot that it has received. Either way, the node that installs the snapshot needs the log entries that follow
// it. So after Serve, Open protects those entries from compaction.
func (s *Store) Serve() { s.serving.Store(true) }

// Serving reports whether Serve was called.
func (s *Store) Serving() bool { return s.serving.Load() }

// List implements raft.SnapshotStore.
func (s *Store) List() ([]*raft.SnapshotMeta, error) { return s.inner.List() }

// Create implements raft.SnapshotStore.
func (s *Store) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.inner.Create(version, index, term, configuration, configurationIndex, trans)
	if err != nil {
		return nil, s.failures.note(err)
	}
	s.sent.age()
	// Save the recorded erasures before the snapshot is written. After a restart, the node does not replay the log entries
	// that the snapshot covers. So it would not find the erasures in those entries again.
	s.erasures.Save()
	meta := Meta{Index: index, Term: term, Configuration: configuration, ConfigurationIndex: configurationIndex}
	return &snapshotSink{SnapshotSink: sink, meta: meta, store: s}, nil
}

// Open implements raft.SnapshotStore.
func (s *Store) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, content, err := s.inner.Open(id)
	if err == nil && s.serving.Load() {
		s.sent.note(meta.Index)
	}
	return meta, content, err
}

// KeptOf estimates the size of the next portable snapshot, which is a snapshot with the whole state in one file. The
// parameter `size` is the size of the last one, and storeBytes is the current size of the row store, which holds results and
// events.
//
// KeptOf assumes that the snapshot shrinks by the same factor as the row store. That factor is storeBytes divided by the
// largest size that the row store has had since the last snapshot.
func (s *Store) KeptOf(size, storeBytes int64) int64 {
	largest := max(s.largestStore.Load(), storeBytes, 1)
	s.largestStore.Store(largest)
	if storeBytes == 0 { // the store has not been measured yet
		return size
	}
	return int64(float64(size) * float64(storeBytes) / float64(largest))
}

// Reap removes old snapshots that could not be removed earlier, because they were still open when a newer snapshot was
// completed.
func (s *Store) Reap() {
	defer s.restored.ending.Take()()
	s.reap()
}

// reap removes the snapshots that are no longer needed. It only logs an error, because raft must continue either way. The
// caller holds restoredState.ending.
func (s *Store) reap() {
	if err := s.files.Reap((*snapstore.Meta)(s.restored.committed.Load())); err != nil {
		s.log.Error("cannot remove old snapshots", "error", err)
	}
}

// snapshotSink writes a snapshot. The content comes from this node's state machine (Persister), from the leader, or from an
// operator's backup (Backup).
type snapshotSink struct {
	raft.SnapshotSink
	meta   Meta
	store  *Store
	ended  bool
	backup *Backup // the source of the content; nil unless it is a backup
}

// ReadFrom implements io.ReaderFrom. Raft uses it for all content that does not come from the state machine. It returns
// the number of bytes read.
func (s *snapshotSink) ReadFrom(r io.Reader) (int64, error) {
	// A node that installs this snapshot never applies the log entries that the snapshot covers, so it cannot know whether
	// they erased any data. If the snapshot is a checkpoint of the row store, its files may still hold such erased data. So
	// assume that there was an erasure.
	s.store.erasures.Note()
	s.store.erasures.Save()
	if b, ok := r.(*Backup); ok {
		err := s.rebase(b)
		return b.read, err
	}
	meta, read, err := s.store.files.Receive(s.SnapshotSink, r)
	s.meta.Restored = meta.Restored
	if !errors.Is(err, snapstore.ErrCut) {
		err = s.store.failures.note(err)
	}
	return read, err
}

// Close completes the snapshot, which becomes the node's newest. If the node already has a newer snapshot, Close cancels
// this one instead.
func (s *snapshotSink) Close() error {
	if s.ended { // raft closes the sink again after Persister has closed it
		return nil
	}
	defer s.store.restored.ending.Take()()
	return s.end()
}

// end is Close for a caller that holds restoredState.ending.
func (s *snapshotSink) end() error {
	restored := &s.store.restored
	if err := restored.admit(s.meta); err != nil {
		return errors.Join(err, s.Cancel())
	}
	if err := s.SnapshotSink.Close(); err != nil {
		return s.store.failures.note(err)
	}
	s.store.failures.reset()
	s.store.largestStore.Store(0)
	s.ended = true
	if s.backup != nil {
		restored.loading.Store(true)
		s.backup.installed.Store(true)
	}
	restored.note(s.meta)
	s.store.reap()
	return nil
}
