package snapstore

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/syllecta/syllecta/cluster/logstore"
)

// neededSnapshot is the snapshot that the next start loads. The log before it may be gone.
type neededSnapshot struct {
	path        string
	own, files  listing // in path, and in its rowsDir; without checksums in own
	names, rows logstore.DirCheck
}

func newNeededSnapshot(path string) *neededSnapshot {
	h, size, _ := peek(path) // a missing state.bin shows in the check, and a damaged one to its next reader
	n := &neededSnapshot{path: path, own: listing{{Name: StateFile, Size: size}, {Name: metaFile, Size: 1}}, files: h.files}
	_ = n.check(true) // spares the next commit this work; a fault shows again
	return n
}

func (n *neededSnapshot) check(thorough bool) error {
	err := n.names.Run(n.path, thorough, func() error { return n.own.present(n.path) })
	if rows := filepath.Join(n.path, rowsDir); err == nil && n.files != nil {
		err = n.rows.Run(rows, thorough, func() error { return n.files.present(rows) })
	}
	return err
}

// present returns a logstore.ErrLost if a file is missing in dir, or shorter than listed.
func (l listing) present(dir string) error {
	for _, f := range l {
		path := filepath.Join(dir, f.Name)
		if info, err := os.Stat(path); err != nil || info.Size() < f.Size {
			return logstore.Lost(path, err)
		}
	}
	return nil
}

// need notes a complete snapshot, unless a newer one is needed.
func (s *Store) need(name string) {
	next := newNeededSnapshot(filepath.Join(s.dir, name))
	s.mu.Lock()
	defer s.mu.Unlock()
	if old := s.needed.Load(); old != nil {
		was, _ := Order(filepath.Base(old.path))
		if is, _ := Order(name); slices.Compare(is, was) < 0 {
			return
		}
	}
	s.needed.Store(next)
}

// CheckFiles implements logstore.FileChecker for the newest snapshot.
func (s *Store) CheckFiles(thorough bool) error {
	for {
		needed := s.needed.Load()
		if needed == nil {
			if _, err := os.Stat(s.dir); err != nil {
				return logstore.Lost(s.dir, err)
			}
			return nil
		}
		err := needed.check(thorough)
		if err == nil || s.needed.Load() == needed { // otherwise the store itself may have removed it
			return err
		}
	}
}
