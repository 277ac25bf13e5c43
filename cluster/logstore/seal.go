package logstore

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// Sealer is a log store that can remove the bytes of deleted entries from its files. The WAL is one. Bolt keeps them in free pages
// until it uses those again.
type Sealer interface {
	// Seal returns the first index of a file that begins behind index. A deletion of the entries before next then removes every
	// file with an entry up to index. If there is no such file, next is 0, and the next write ends the current file.
	Seal(index uint64) (next uint64)
	// CheckGone returns an error while a file may have an entry up to index, even a deleted one. Files are removed in the background.
	CheckGone(index uint64) error
}

// Seal implements Sealer.
func (s *walStore) Seal(index uint64) (next uint64) {
	s.meta.mu.Lock()
	defer s.meta.mu.Unlock()
	for _, info := range s.meta.record.Segments {
		if info.BaseIndex > index {
			return info.BaseIndex
		}
	}
	s.files.sealUpTo.Store(index)
	return 0
}

// CheckGone implements Sealer.
func (s *walStore) CheckGone(index uint64) error {
	entries, err := os.ReadDir(s.meta.dir)
	if err != nil {
		return fmt.Errorf("list the segments of the log: %w", err)
	}
	// Names begin with the first index in a fixed width.
	behind := segment.FileName(types.SegmentInfo{BaseIndex: index + 1})
	for _, e := range entries {
		if filepath.Ext(e.Name()) == filepath.Ext(behind) && e.Name() < behind {
			return fmt.Errorf("the old segment %s of the log is still there", e.Name())
		}
	}
	return nil
}
