package snapstore

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/internal/rowstore"
	"github.com/syllecta/syllecta/snapshot"
)

// Snapshot is an open snapshot, which stays on the disk until Close. Use either Read, or State and OpenRows.
type Snapshot struct {
	head
	store     *Store
	path      string
	stateSize int64
	transfer  io.Reader
	stalled   *time.Timer // of the transfer
	closers   []func()    // run in reverse order
	close     sync.Once
}

// Open implements raft.SnapshotStore. It returns a *Snapshot, and the size of its transfer. Whoever reads it verifies it.
func (s *Store) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	opened, err := s.pin(id)
	if err != nil {
		return nil, nil, fmt.Errorf("open snapshot %s: %w", id, err)
	}
	outside, err := readOuterMeta(opened.path)
	if err == nil && (outside.Index != opened.Index || outside.Term != opened.Term) {
		err = errors.New("meta.json does not describe state.bin")
	}
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("open snapshot %s: %w", id, err), opened.Close())
	}
	outside.Size = opened.transferSize(opened.stateSize)
	return &outside.SnapshotMeta, opened, nil
}

func (s *Store) pin(id string) (_ *Snapshot, err error) {
	s.mu.Lock()
	s.open[id]++
	s.mu.Unlock()
	opened := &Snapshot{store: s, path: filepath.Join(s.dir, id), closers: []func(){func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.open[id]--; s.open[id] == 0 {
			delete(s.open, id)
		}
	}}}
	if opened.head, opened.stateSize, err = peek(opened.path); err != nil {
		return nil, errors.Join(err, opened.Close())
	}
	return opened, nil
}

// pinNewest opens the newest snapshot. It returns nil if there is none.
func (s *Store) pinNewest() (*Snapshot, error) {
	for tried := ""; ; {
		all, err := names(s.dir)
		if len(all) == 0 {
			return nil, err
		}
		opened, err := s.pin(all[0])
		if err == nil || all[0] == tried { // otherwise a newer one may just have replaced it
			return opened, err
		}
		tried = all[0]
	}
}

// PortableSize returns the size of the newest snapshot, if that is a portable one.
func (s *Store) PortableSize() (size int64, ok bool) {
	path, _ := Newest(s.dir) // an error shows when the next snapshot is written
	info, err := os.Stat(filepath.Join(path, StateFile))
	if path == "" || err != nil || IsCheckpoint(path) {
		return 0, false
	}
	return info.Size(), true
}

// OpenIndexes returns the log indexes of the snapshots that are open.
func (s *Store) OpenIndexes() (indexes []uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name := range s.open {
		if order, ok := Order(name); ok {
			indexes = append(indexes, order[1])
		}
	}
	return indexes
}

// OpenPath opens the snapshot in a directory, and changes nothing there.
func OpenPath(path string) (*Snapshot, error) {
	s := &Store{dir: filepath.Dir(path), log: slog.New(slog.DiscardHandler), open: make(map[string]int), Damage: func(error) {}}
	return s.pin(filepath.Base(path))
}

// Verify does what a start does to the newest snapshot.
func (s *Snapshot) Verify() error {
	_, err := s.store.check(s.path)
	return err
}

// Close may be called again.
func (s *Snapshot) Close() error {
	s.close.Do(func() {
		for i := len(s.closers) - 1; i >= 0; i-- {
			s.closers[i]()
		}
	})
	return nil
}

// IsCheckpoint reports whether the rows are apart from State.
func (s *Snapshot) IsCheckpoint() bool { return s.files != nil }

// State returns the content of state.bin.
func (s *Snapshot) State() (io.Reader, error) {
	f, err := os.Open(filepath.Join(s.path, StateFile))
	if err != nil {
		return nil, err
	}
	var src io.Reader = f
	s.closers = append(s.closers, func() { _ = f.Close() }) // it was only read from
	if s.stateSize > readAheadBytes {
		ahead := readAhead(f)
		src, s.closers = ahead, append(s.closers, func() { _ = ahead.Close() }) // it has no error
	}
	metered := s.store.meter("loading a snapshot", src, s.stateSize)
	s.closers = append(s.closers, metered.end)
	return metered, nil
}

// OpenRows makes a store in the empty directory dir: with the rows of a checkpoint, or without any for a portable snapshot.
// It copies tables only if it cannot link them.
func (s *Snapshot) OpenRows(dir string, o rowstore.Options) (*Rows, error) {
	from := filepath.Join(s.path, rowsDir)
	err := s.files.check(from)
	for _, f := range s.files {
		if err == nil && (!rowstore.Immutable(f.Name) || os.Link(filepath.Join(from, f.Name), filepath.Join(dir, f.Name)) != nil) {
			err = f.create(dir, func(dst *os.File) error {
				if err := f.copyFrom(from, dst); err != nil || !rowstore.Immutable(f.Name) {
					return err
				}
				return dst.Sync() // the next checkpoint may link it
			})
		}
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("the rows of snapshot %s: %w", s.path, err), os.RemoveAll(dir))
	}
	rows, err := OpenRows(dir, o)
	if err == nil {
		rows.listed.Store(&s.files)
	}
	return rows, err
}

// longestStall is how long a transfer may stand still. Raft's own limit grows with the size, to weeks. All that time a frozen
// follower would keep the tables of expired records on the sender's disk.
const longestStall = 5 * time.Minute

// Read reads the snapshot in the form in which it travels. If the next call does not come within longestStall, the snapshot closes.
func (s *Snapshot) Read(p []byte) (int, error) {
	if s.transfer == nil {
		r, w := io.Pipe()
		sent := make(chan struct{})
		go func() {
			defer close(sent)
			w.CloseWithError(s.send(w))
		}()
		s.closers = append(s.closers, func() {
			r.Close()
			<-sent
		})
		s.transfer = s.store.Logged("sending a snapshot", r, s.transferSize(s.stateSize))
		s.stalled = time.AfterFunc(longestStall, func() { _ = s.Close() }) // it has no error
	}
	s.stalled.Stop()
	n, err := s.transfer.Read(p)
	if err == nil { // after the end, the follower loads it for as long as that takes
		s.stalled.Reset(longestStall)
	}
	return n, err
}

// send writes the transfer. It reports damage, because a leader would send the same snapshot again and again.
func (s *Snapshot) send(dst io.Writer) (err error) {
	defer func() { s.noteDamage(err) }()
	state, err := os.Open(filepath.Join(s.path, StateFile))
	if err != nil {
		return err
	}
	defer state.Close()
	if s.IsCheckpoint() {
		if _, err := dst.Write(transferHeader(s.stateSize)); err != nil {
			return err
		}
	}
	if _, err := verifyState(io.TeeReader(state, dst)); err != nil {
		return err
	}
	for _, f := range s.files {
		if err := f.copyFrom(filepath.Join(s.path, rowsDir), dst); err != nil {
			return err
		}
	}
	return nil
}

// noteDamage tells the store's owner if an error of reading the snapshot says that it is damaged.
func (s *Snapshot) noteDamage(err error) {
	if _, gone := os.Stat(s.path); gone != nil { // it was given up
		return
	}
	if errors.Is(err, snapshot.ErrCorrupt) || errors.Is(err, snapshot.ErrTruncated) || errors.Is(err, os.ErrNotExist) ||
		errors.Is(err, syscall.EIO) {
		s.store.Damage(fmt.Errorf("snapshot %s is damaged: %w; check the disk. While a majority of the other nodes is healthy, "+
			"empty this node's data directory and let it join again under a new node id. A cluster of one node needs its latest backup", s.path, err))
	}
}
