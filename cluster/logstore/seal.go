package logstore

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// Sealer is a log store that can remove the bytes of deleted entries from its files. The WAL is a Sealer. Bolt is not: it
// keeps the bytes in free pages until it reuses those pages.
type Sealer interface {
	// Seal prepares the removal of all files that have an entry up to the given index. It finds the oldest file whose
	// entries all come after that index, and returns that file's first index as `next`. The caller can then remove the older
	// files by deleting all entries before `next`. If no file begins after the given index yet, Seal returns 0, and the
	// store ends the current file with its next write.
	Seal(index uint64) (next uint64)
	// CheckGone returns an error while a file may still hold an entry up to the given index, even a deleted entry. Files are
	// removed in the background, so the error can persist for a while after the entries were deleted.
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

	// A segment's name begins with its first index in a fixed width, so names sort like indexes.
	firstAllowed := segment.FileName(types.SegmentInfo{BaseIndex: index + 1})
	for _, e := range entries {
		isSegment := filepath.Ext(e.Name()) == filepath.Ext(firstAllowed)
		if isSegment && e.Name() < firstAllowed {
			return fmt.Errorf("the old log segment %s still exists", e.Name())
		}
	}
	return nil
}
