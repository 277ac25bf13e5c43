package snapstore

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/syllecta/syllecta/cluster/logstore"
)

// neededSnapshot is the snapshot that the node will load at its next start. Its files must not disappear, because the log
// entries that it replaces may have been deleted.
type neededSnapshot struct {
	path        string
	own         listing           // the files directly in the directory `path`, without checksums
	files       listing           // the files in rowsDir; nil for a snapshot that has the whole state in state.bin
	names, rows logstore.DirCheck // `names` checks the directory `path`, and `rows` checks rowsDir
}

func newNeededSnapshot(path string) *neededSnapshot {
	// Ignore the error. If state.bin is missing, the method check reports that. If it is damaged, the next code that reads
	// it reports that.
	h, size, _ := peek(path)
	n := &neededSnapshot{
		path:  path,
		own:   listing{{Name: StateFile, Size: size}, {Name: metaFile, Size: 1}},
		files: h.files,
	}
	// CheckFiles is called after each write to the Raft log. Check the files now, so that the next write is spared this
	// work. If the check fails, that write reports the error.
	_ = n.check(true)
	return n
}

func (n *neededSnapshot) check(thorough bool) error {
	err := n.names.Run(n.path, thorough, func() error { return n.own.present(n.path) })
	if err != nil || n.files == nil {
		return err
	}
	rows := filepath.Join(n.path, rowsDir)
	return n.rows.Run(rows, thorough, func() error { return n.files.present(rows) })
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

// need records that the node's next start will load the named snapshot, which must be complete. It does nothing if a newer
// snapshot is already recorded.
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
		if err == nil || s.needed.Load() == needed {
			return err
		}
		// Another snapshot has become the needed one, so Reap or GiveUp may have removed these files. Check the new one.
	}
}
