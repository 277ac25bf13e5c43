// Package snapstore owns the directory of a node's snapshots.
//
// A snapshot is a directory named term-index-time. It contains raft's meta.json, and the file state.bin, whose format is defined
// by package snapshot. There are two kinds of snapshot:
//
//   - A portable snapshot has the whole state in state.bin.
//   - A checkpoint keeps results and events separately in rows/, as the files of a rowstore. Its state.bin lists these files with
//     their sizes and checksums. The table files in rows/ are hard links to the table files of the running node's rowstore.
//
// A transfer is the stream in which a leader sends a snapshot to a follower. For a portable snapshot, the stream is just state.bin.
// For a checkpoint, it consists of transferMagic, the size of state.bin in eight bytes (little-endian), state.bin itself, and then
// the files in the order in which state.bin lists them.
package snapstore

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// ErrNoRoom means that a snapshot was not written, because the disk is full.
var ErrNoRoom = errors.New("the remaining disk space is reserved for the log")

// Store is a raft.SnapshotStore. It offers only the newest snapshot. Raft would otherwise fall back from a damaged snapshot to
// an older one, which might need log entries that were removed.
//
// Set the fields Full, Room and Damage before the store is used. Afterwards the store is safe for concurrent use. mu guards the
// field `open`. It is also held to change the field `needed`, which may be read without mu. Reap holds mu while it chooses and
// renames snapshots, so it never removes a snapshot that is open or that the next start needs.
type Store struct {
	// Full reports whether the remaining free space is reserved for the log. A snapshot that does not fit must neither use
	// that space nor leave partial files behind.
	Full func() bool
	// Room returns an error if a transfer of that size does not fit on the disk.
	Room func(bytes int64) error
	// Damage is called when a file turns out to be damaged, for example by its checksum.
	Damage func(error)

	files    *raft.FileSnapshotStore
	dir      string
	log      *slog.Logger
	linkless bool                  // the file system has no hard links
	moved    atomic.Uint64         // see Moved
	task     atomic.Pointer[meter] // see Task

	mu     sync.Mutex
	needed atomic.Pointer[neededSnapshot] // the snapshot that the next start will load; nil if there is none
	open   map[string]int                 // how many times each snapshot is open, by name
}

// Open opens the snapshots of a data directory and removes unfinished snapshots. It returns the metadata of the complete
// snapshots, the newest last. It returns an error if the newest snapshot is damaged, whereas raft would only report that
// there is no snapshot.
func Open(dataDir string, log *slog.Logger, raftLog hclog.Logger) (*Store, []Meta, error) {
	// Raft's store would remove the snapshots above a given number. math.MaxInt makes it keep them all, so that only Reap
	// removes old snapshots.
	files, err := raft.NewFileSnapshotStoreWithLogger(dataDir, math.MaxInt, raftLog)
	if err != nil {
		return nil, nil, fmt.Errorf("open snapshots: %w", err)
	}
	s := &Store{
		Full:   func() bool { return false },
		Room:   func(int64) error { return nil },
		Damage: func(error) {},
		files:  files,
		dir:    filepath.Join(dataDir, Dir),
		log:    log,
		open:   make(map[string]int),
	}

	// Leftovers are never read, and only take disk space, so an error does not stop the start.
	leftovers, _ := filepath.Glob(filepath.Join(s.dir, "*"+unfinished))
	for _, path := range leftovers {
		if err := os.RemoveAll(path); err != nil {
			log.Warn("cannot remove a temporary directory; delete it to free its disk space", "path", path, "error", err)
		}
	}
	if err := probeLinks(dataDir, s.dir); err != nil {
		s.linkless = true
		log.Warn("the data directory does not support hard links, so each snapshot copies all results and events; "+
			"move it to a file system that does, such as ext4 or XFS", "error", err)
	}
	all, err := names(s.dir)
	if len(all) == 0 {
		return s, nil, err
	}

	path := filepath.Join(s.dir, all[0])
	newest, err := s.check(path)
	if err != nil {
		return nil, nil, Damaged(path, err)
	}
	s.need(all[0])
	var found []Meta
	for _, name := range slices.Backward(all) {
		// Damage to an older snapshot matters only if the node has to return to that snapshot, and is reported then.
		if h, _, err := peek(filepath.Join(s.dir, name)); err == nil && h.Index < newest.Index {
			found = append(found, h.Meta)
		}
	}
	return s, append(found, newest.Meta), nil
}

// Dir returns the directory of the snapshots.
func (s *Store) Dir() string { return s.dir }

// List implements raft.SnapshotStore. It returns only the newest snapshot.
func (s *Store) List() ([]*raft.SnapshotMeta, error) {
	all, err := s.files.List()
	return all[:min(1, len(all))], err
}

// Create implements raft.SnapshotStore. The caller fills the returned sink with the method Write or Receive.
func (s *Store) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	if s.Full() {
		return nil, ErrNoRoom
	}
	files, err := s.files.Create(version, index, term, configuration, configurationIndex, trans)
	if err != nil {
		return nil, errors.Join(err, s.discard(fmt.Sprintf("%d-%d-*", term, index)))
	}
	return &sink{SnapshotSink: files, store: s}, nil
}

// discard deletes the unfinished snapshots that match pattern. It truncates their files first, because raft may keep
// them open.
func (s *Store) discard(pattern string) error {
	paths, err := filepath.Glob(filepath.Join(s.dir, pattern+unfinished))
	for _, path := range paths {
		_ = os.Truncate(filepath.Join(path, StateFile), 0) // may not exist, and is removed anyway
		err = errors.Join(err, os.RemoveAll(path))
	}
	return err
}

// pathOf returns the directory into which a sink writes.
func (s *Store) pathOf(sink raft.SnapshotSink) string {
	return filepath.Join(s.dir, sink.ID()+unfinished)
}

type sink struct {
	raft.SnapshotSink
	store *Store
	// ended says that Close or Cancel was called. Raft's sink accepts a further Close and does nothing, so the success of
	// such a Close does not mean that a snapshot was completed.
	ended bool
}

// Write implements raft.SnapshotSink.
func (s *sink) Write(p []byte) (int, error) {
	return spaceCheckWriter{s.SnapshotSink, s.store}.Write(p)
}

// Close implements raft.SnapshotSink.
func (s *sink) Close() error {
	err := s.orDiscard(s.SnapshotSink.Close())
	if err == nil && !s.ended {
		s.store.need(s.ID())
	}
	s.ended = true
	return err
}

// Cancel implements raft.SnapshotSink.
func (s *sink) Cancel() error {
	s.ended = true
	return s.orDiscard(s.SnapshotSink.Cancel())
}

// orDiscard removes the unfinished snapshot if err is not nil. Raft's sink leaves that snapshot behind when it cannot write
// the last bytes.
func (s *sink) orDiscard(err error) error {
	if err == nil {
		return nil
	}
	return errors.Join(err, s.store.discard(s.ID()))
}

// spaceCheckWriter is a writer that returns ErrNoRoom while the disk is full.
type spaceCheckWriter struct {
	dst   io.Writer
	store *Store
}

func (w spaceCheckWriter) Write(p []byte) (int, error) {
	if w.store.Full() {
		return 0, ErrNoRoom
	}
	return w.dst.Write(p)
}
