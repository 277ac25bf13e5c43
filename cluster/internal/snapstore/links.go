package snapstore

import (
	"os"
	"path/filepath"

	"github.com/syllecta/syllecta/cluster/logstore"
)

// linkProbe is the name of the file with which a starting node tests for hard links.
const linkProbe = "link" + unfinished

// link is os.Link. Tests replace it.
var link = os.Link

// probeLinks tries to hard-link a file from dataDir into dir. It returns an error if that fails, unless the reason is that
// the disk is full or that the link exists already.
func probeLinks(dataDir, dir string) error {
	from := filepath.Join(dataDir, linkProbe)
	to := filepath.Join(dir, linkProbe)
	defer os.Remove(from)
	defer os.Remove(to) // if this fails, the next start removes the file
	if os.WriteFile(from, nil, 0o600) != nil {
		return nil // a later step of the node's start runs into the same error, and reports it
	}
	if err := link(from, to); err != nil && !logstore.OutOfSpace(err) && !os.IsExist(err) {
		return err
	}
	return nil
}

// CanLink reports whether the file system supports hard links. A checkpoint needs them, because it is a snapshot that links
// to the table files of the live store. Without links it would have to copy all tables while commits wait. So the node then
// writes portable snapshots instead, which have the whole state in one file.
func (s *Store) CanLink() bool { return !s.linkless }
