package logstore

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

// segmentFile is an open segment file of the log. After each successful write, the method wrote updates the field `end`
// atomically. So checkEnd, which reads that field, may run concurrently with writes.
type segmentFile struct {
	namedFile
	ops *operations
	set *openSegmentFiles          // the set that tracks this file
	end atomic.Pointer[segmentEnd] // nil before the first write
}

// segmentEnd has the last bytes that were written to a segment, and their offset. The bytes are a commit frame with its checksum,
// so an older copy of the segment lacks them. A segmentEnd is immutable.
type segmentEnd struct {
	at    int64
	bytes [8]byte
}

// ReadAt implements io.ReaderAt.
func (f *segmentFile) ReadAt(p []byte, at int64) (n int, err error) {
	err = f.ops.do("read a segment", func() error {
		n, err = f.File.ReadAt(p, at)
		return err
	})
	return n, err
}

// Close implements io.Closer.
func (f *segmentFile) Close() error {
	f.set.forget(func(other *segmentFile) bool { return other == f })
	return f.File.Close()
}

// wrote must be called after p was written at the offset `at`. It remembers the last bytes of p and their offset, so that
// checkEnd can compare them with the file.
func (f *segmentFile) wrote(p []byte, at int64) {
	var end segmentEnd
	skipped := len(p) - len(end.bytes)
	if skipped < 0 {
		return
	}
	end.at = at + int64(skipped)
	end.bytes = [8]byte(p[skipped:])
	f.end.Store(&end)
	f.set.last.Store(f)
}

// checkEnd returns an ErrLost if the segment was emptied or overwritten in place. It detects that by reading back the last
// bytes that were written. Before the first write there are no such bytes, so it checks the file's name and size instead.
func (f *segmentFile) checkEnd() error {
	end := f.end.Load()
	if end == nil {
		return f.checkName()
	}
	var found [8]byte
	if _, err := f.File.ReadAt(found[:], end.at); err != nil || found != end.bytes {
		return Lost(f.Name(), err)
	}
	return nil
}

// openSegmentFiles is the set of the log's segments, all of which raft-wal keeps open.
//
// mu guards the map `all`, and is not held during disk access. So the log may close or delete a segment while that segment's
// file is being checked, which makes the check fail. The log always takes the segment out of the map first. A failed check
// therefore means that the file was lost only if the segment is still in the map afterwards.
type openSegmentFiles struct {
	mu  sync.Mutex
	all map[*segmentFile]bool
	// last is the segment that got the most recent write. It may no longer be in the map `all`.
	last atomic.Pointer[segmentFile]
}

func (s *openSegmentFiles) open(path string, flag int, ops *operations) (*segmentFile, error) {
	named, err := openNamed(path, flag)
	if err != nil {
		return nil, err
	}
	f := &segmentFile{namedFile: named, ops: ops, set: s}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all == nil {
		s.all = make(map[*segmentFile]bool)
	}
	s.all[f] = true
	return f, nil
}

// forget removes from the set each segment for which the function `gone` returns true. Those segments are no longer checked.
func (s *openSegmentFiles) forget(gone func(*segmentFile) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.all, func(f *segmentFile, _ bool) bool { return gone(f) })
}

// check returns an ErrLost if f is still part of the log, but its file was deleted, replaced or overwritten. f may be nil.
func (s *openSegmentFiles) check(f *segmentFile) error {
	if f == nil {
		return nil
	}
	err := f.checkName()
	if err == nil {
		err = f.checkEnd()
	}
	if err == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.all[f] {
		return nil // the log itself has closed or deleted the segment
	}
	return err
}

func (s *openSegmentFiles) checkAll() error {
	s.mu.Lock()
	all := slices.Collect(maps.Keys(s.all))
	s.mu.Unlock()
	for _, f := range all {
		if err := s.check(f); err != nil {
			return err
		}
	}
	return nil
}
