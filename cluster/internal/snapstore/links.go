package snapstore

import (
	"os"
	"path/filepath"

	"github.com/syllecta/syllecta/cluster/logstore"
)

// linkProbe is the name of the file by which a start tries a hard link.
const linkProbe = "link" + unfinished

// link is os.Link. Tests replace it.
var link = os.Link

// probeLinks returns why a file of the data directory cannot be linked among the snapshots, or nil. A full disk is no such reason.
func probeLinks(dataDir, dir string) error {
	from, to := filepath.Join(dataDir, linkProbe), filepath.Join(dir, linkProbe)
	defer os.Remove(from)
	defer os.Remove(to) // or else the next start does
	if os.WriteFile(from, nil, 0o600) != nil {
		return nil // the start meets that fault again, and reports it
	}
	if err := link(from, to); err != nil && !logstore.OutOfSpace(err) && !os.IsExist(err) {
		return err
	}
	return nil
}

// CanLink reports whether the file system has the hard links that checkpoints need. Without them a node writes portable snapshots.
// A checkpoint would have to copy all tables while commits wait.
func (s *Store) CanLink() bool { return !s.linkless }
