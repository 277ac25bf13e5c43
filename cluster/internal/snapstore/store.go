// Package snapstore owns the directory of a node's snapshots.
//
// A snapshot is a directory named term-index-time, with raft's meta.json and with state.bin, a file of package snapshot. A
// portable snapshot has the whole state in state.bin. A checkpoint has results and events apart, in rows/, as the files of a
// rowstore, and state.bin lists those with their sizes and checksums. Tables are hard links to those of the live store.
//
// A portable snapshot travels to a follower as its state.bin. A checkpoint travels as transferMagic, the size of state.bin in
// eight bytes (little-endian), state.bin, and the files in the order of its listing.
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

// Store is a raft.SnapshotStore. It offers only the newest snapshot: after damage, an older one might need log entries that
// were removed.
type Store struct {
	// Full reports whether the last free space belongs to the log. A snapshot that does not fit must neither use that up nor
	// leave parts behind. Set it before the store is used.
	Full func() bool
	// Room returns an error if a transfer of that size does not fit on the disk. Set it before the store is used.
	Room func(bytes int64) error
	// Damage is told of a file that does not have its checksum. Set it before the store is used.
	Damage func(error)

	files *raft.FileSnapshotStore
	dir   string
	log   *slog.Logger
	moved atomic.Uint64
	task  atomic.Pointer[meter]

	linkless bool
	needed   atomic.Pointer[neededSnapshot] // nil without a snapshot; changes under mu

	mu   sync.Mutex
	open map[string]int // by name, how often a snapshot is open
}

// Open opens the snapshots of a data directory and removes unfinished ones. It returns those that are there, the newest last,
// or an error if the newest one is damaged; raft would only report that there is none.
func Open(dataDir string, log *slog.Logger, raftLog hclog.Logger) (*Store, []Meta, error) {
	files, err := raft.NewFileSnapshotStoreWithLogger(dataDir, math.MaxInt, raftLog) // see Reap
	if err != nil {
		return nil, nil, fmt.Errorf("open snapshots: %w", err)
	}
	s := &Store{
		Full: func() bool { return false }, Room: func(int64) error { return nil }, Damage: func(error) {},
		files: files, dir: filepath.Join(dataDir, Dir), log: log, open: make(map[string]int),
	}
	leftovers, _ := filepath.Glob(filepath.Join(s.dir, "*"+unfinished)) // nothing reads them, so they only take room
	for _, path := range leftovers {
		if err := os.RemoveAll(path); err != nil {
			log.Warn("cannot remove a temporary directory; delete it to free its disk space", "path", path, "error", err)
		}
	}
	if err := probeLinks(dataDir, s.dir); err != nil {
		s.linkless = true
		log.Warn("the data directory has no hard links, so each snapshot copies all results and events; move it to a file system "+
			"that has them, such as ext4 or XFS", "error", err)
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
		// Damage to an older one matters only if the node has to return to it, and is reported then.
		if h, _, err := peek(filepath.Join(s.dir, name)); err == nil && h.Index < newest.Index {
			found = append(found, h.Meta)
		}
	}
	return s, append(found, newest.Meta), nil
}

// Dir returns the directory of the snapshots.
func (s *Store) Dir() string { return s.dir }

// List implements raft.SnapshotStore: the newest snapshot alone.
func (s *Store) List() ([]*raft.SnapshotMeta, error) {
	all, err := s.files.List()
	return all[:min(1, len(all))], err
}

// Create implements raft.SnapshotStore. Write or Receive fills the sink.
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
	ended bool // raft's sink accepts a Close after the end, and does nothing
}

// Write implements raft.SnapshotSink.
func (s *sink) Write(p []byte) (int, error) { return roomWriter{s.SnapshotSink, s.store}.Write(p) }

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

// orDiscard removes the unfinished snapshot that raft's sink leaves behind when its last bytes cannot be written.
func (s *sink) orDiscard(err error) error {
	if err == nil {
		return nil
	}
	return errors.Join(err, s.store.discard(s.ID()))
}

// roomWriter fails while the disk is full.
type roomWriter struct {
	dst   io.Writer
	store *Store
}

func (w roomWriter) Write(p []byte) (int, error) {
	if w.store.Full() {
		return 0, ErrNoRoom
	}
	return w.dst.Write(p)
}
