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
	transfer  io.Reader   // created by the first Read
	stalled   *time.Timer // closes the snapshot if the transfer stalls
	closers   []func()    // run in reverse order
	close     sync.Once
}

// Open implements raft.SnapshotStore. The reader is a *Snapshot. The size in the metadata is the size of the transfer, which
// is the stream that a leader sends to a follower. Open does not verify the content: that happens while it is read.
func (s *Store) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	opened, err := s.pin(id)
	if err != nil {
		return nil, nil, fmt.Errorf("open snapshot %s: %w", id, err)
	}
	outside, err := readOuterMeta(opened.path)
	if err == nil && (outside.Index != opened.Index || outside.Term != opened.Term) {
		err = errors.New("meta.json does not match state.bin")
	}
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("open snapshot %s: %w", id, err), opened.Close())
	}
	outside.Size = opened.transferSize(opened.stateSize)
	return &outside.SnapshotMeta, opened, nil
}

// pin opens a snapshot, and keeps Reap from removing it until it is closed.
func (s *Store) pin(id string) (_ *Snapshot, err error) {
	s.mu.Lock()
	s.open[id]++
	s.mu.Unlock()
	unpin := func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.open[id]--
		if s.open[id] == 0 {
			delete(s.open, id)
		}
	}

	opened := &Snapshot{store: s, path: filepath.Join(s.dir, id), closers: []func(){unpin}}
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
		if err == nil || all[0] == tried {
			return opened, err
		}
		// The snapshot may just have been replaced by a newer one, so list the snapshots again.
		tried = all[0]
	}
}

// PortableSize returns the size of the newest snapshot, if that snapshot is portable, which means that it has the whole
// state in one file.
func (s *Store) PortableSize() (size int64, ok bool) {
	// The error can be ignored here, because it is reported when the next snapshot is written.
	path, _ := Newest(s.dir)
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

// Verify checks the snapshot in the same way as a starting node checks its newest snapshot. That covers everything except
// the content of Pebble's table files.
func (s *Snapshot) Verify() error {
	_, err := s.store.check(s.path)
	return err
}

// Close releases the snapshot. Calling it more than once is safe.
func (s *Snapshot) Close() error {
	s.close.Do(func() {
		for i := len(s.closers) - 1; i >= 0; i-- {
			s.closers[i]()
		}
	})
	return nil
}

// IsCheckpoint reports whether the snapshot keeps its rows in separate files, outside of State.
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
		src = ahead
		s.closers = append(s.closers, func() { _ = ahead.Close() }) // it always returns nil
	}
	metered := s.store.meter("loading a snapshot", src, s.stateSize)
	s.closers = append(s.closers, metered.end)
	return metered, nil
}

// OpenRows creates a row store in the empty directory dir. If the snapshot is a checkpoint, the new store has the
// checkpoint's rows. If the snapshot is portable, the new store is empty.
func (s *Snapshot) OpenRows(dir string, o rowstore.Options) (*Rows, error) {
	if err := s.linkRows(dir); err != nil {
		return nil, errors.Join(fmt.Errorf("load the results and events of snapshot %s: %w", s.path, err), os.RemoveAll(dir))
	}
	rows, err := OpenRows(dir, o)
	if err == nil {
		rows.listed.Store(&s.files)
	}
	return rows, err
}

// linkRows checks the files of a checkpoint, and puts them into dir. It hard-links the tables if it can, and copies all other
// files.
func (s *Snapshot) linkRows(dir string) error {
	from := filepath.Join(s.path, rowsDir)
	if err := s.files.check(from); err != nil {
		return err
	}
	for _, f := range s.files {
		isTable := rowstore.Immutable(f.Name)
		if isTable && os.Link(filepath.Join(from, f.Name), filepath.Join(dir, f.Name)) == nil {
			continue
		}
		err := f.create(dir, func(dst *os.File) error {
			if err := f.copyFrom(from, dst); err != nil || !isTable {
				return err
			}
			// The next checkpoint may hard-link this table instead of copying it, so the table must be durable.
			return dst.Sync()
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// longestStall is how long a transfer may make no progress. Raft's own timeout is too long, because it grows with the
// snapshot's size, up to weeks. For all that time, a frozen follower would hold the snapshot open, and the sender could not
// free the table files of expired records.
const longestStall = 5 * time.Minute

// Read reads the snapshot in the format of a transfer. If the next call does not come within longestStall, the snapshot closes.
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
	// Do not restart the timer after the last byte, because the follower may then take any time to load the snapshot.
	if err == nil {
		s.stalled.Reset(longestStall)
	}
	return n, err
}

// send writes the transfer to dst. If the snapshot turns out to be damaged, send calls Store.Damage, because a leader would
// otherwise send the same damaged snapshot again and again.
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

// noteDamage calls Store.Damage if err, from reading the snapshot, shows that the snapshot is damaged.
func (s *Snapshot) noteDamage(err error) {
	if _, gone := os.Stat(s.path); gone != nil { // GiveUp has withdrawn the snapshot
		return
	}
	if errors.Is(err, snapshot.ErrCorrupt) || errors.Is(err, snapshot.ErrTruncated) || errors.Is(err, os.ErrNotExist) ||
		errors.Is(err, syscall.EIO) {
		s.store.Damage(fmt.Errorf("snapshot %s is damaged: %w; %s", s.path, err, damageAdvice))
	}
}
