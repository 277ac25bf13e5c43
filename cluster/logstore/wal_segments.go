package logstore

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

// segmentFile is an open segment.
type segmentFile struct {
	namedFile
	ops *operations
	of  *openSegmentFiles
	end atomic.Pointer[segmentEnd] // nil before the first write
}

// segmentEnd is the last bytes that were written to a segment: the checksum of a commit. An older copy of the segment lacks them.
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
	f.of.forget(func(other *segmentFile) bool { return other == f })
	return f.File.Close()
}

// wrote notes a write of p at an offset.
func (f *segmentFile) wrote(p []byte, at int64) {
	var end segmentEnd
	if skipped := len(p) - len(end.bytes); skipped >= 0 {
		end.at, end.bytes = at+int64(skipped), [8]byte(p[skipped:])
		f.end.Store(&end)
		f.of.last.Store(f)
	}
}

// checkEnd finds a segment that was emptied or overwritten in place. Before the first write, only its size can show that.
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

// openSegmentFiles are the segments of the log. raft-wal keeps all of them open.
type openSegmentFiles struct {
	mu   sync.Mutex
	all  map[*segmentFile]bool
	last atomic.Pointer[segmentFile] // that was written to
}

func (s *openSegmentFiles) open(path string, flag int, ops *operations) (*segmentFile, error) {
	named, err := openNamed(path, flag)
	if err != nil {
		return nil, err
	}
	f := &segmentFile{namedFile: named, ops: ops, of: s}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all == nil {
		s.all = make(map[*segmentFile]bool)
	}
	s.all[f] = true
	return f, nil
}

// forget ends the checks of the segments that are gone.
func (s *openSegmentFiles) forget(gone func(*segmentFile) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.all, func(f *segmentFile, _ bool) bool { return gone(f) })
}

// check returns an ErrLost unless the next start would find a segment, or needs it no longer. f may be nil.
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
		return nil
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
