package logstore

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/segment"
)

const (
	// maxWALGap is how many indexes may be missing between two entries. Before a larger gap, the log is dropped: a node
	// that is so far behind has nothing in its log that a majority lacks.
	maxWALGap = 1 << 16
	// walGapType marks an entry that stands for a missing index. Raft does not use this type.
	walGapType raft.LogType = 0xff
)

// walStore is a log and stable store on raft-wal. It adds to raft-wal:
//   - It verifies the last segment when it opens the log, and repairs a write that a crash interrupted (walCheck).
//   - It repeats a write that found no space (walFile, walMeta). The guard cannot do that: raft-wal begins the next segment in
//     the background, and does not undo an index that it could not write.
//   - Indexes may be missing. raft-wal's log is contiguous, and raft would empty it when it installs a snapshot with a later
//     index. But a node needs the log before a restored snapshot if the restore fails (keptLogs). So walStore is no
//     raft.MonotonicLogStore. An entry of walGapType stands for each missing index, and GetLog does not find it.
//     walRecord.Missing lists the indexes that were deleted within the log.
type walStore struct {
	*wal.WAL
	meta  *walMeta
	files *walFiles
	names DirCheck

	shorten sync.Mutex // held while entries are deleted, or the end of the log is noted
	end     uint64     // the last entry when NoteRest was called last
}

// openWAL opens the log in a directory.
func openWAL(path string, o Options) (s *walStore, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("open %s: %w", path, err)
		}
	}()
	room := &roomForWrites{}
	meta, err := openWALMeta(path, o.ReadOnly, room)
	if err != nil {
		return nil, err
	}
	if s, err = openSegments(path, meta, room, o); err != nil {
		return nil, errors.Join(err, meta.Close())
	}
	return s, nil
}

// makeWAL creates an empty log, unless there is one. After a crash the log is complete or does not exist.
func makeWAL(path string, o Options) error {
	if there, err := exists(path); err != nil || there {
		return err
	}
	built := path + ".new"
	if err := buildWAL(built, o); err != nil {
		return err
	}
	return errors.Join(os.Rename(built, path), SyncDir(filepath.Dir(path)))
}

// buildWAL creates an empty log and replaces whatever is at path.
func buildWAL(path string, o Options) error {
	if err := errors.Join(os.RemoveAll(path), os.Mkdir(path, 0o700), makeWALMeta(path)); err != nil {
		return err
	}
	s, err := openWAL(path, o)
	if err != nil {
		return err
	}
	return s.Close()
}

func openSegments(path string, meta *walMeta, room *roomForWrites, o Options) (s *walStore, err error) {
	defer RefuseDamage(&err)()
	files := &walFiles{
		room: room, ops: &meta.ops, readOnly: o.ReadOnly, ends: make(map[string]int64), remover: segmentRemover{log: o.Logger},
	}
	if err := (&walCheck{path, meta, files, o.Logger}).run(); err != nil {
		return nil, err
	}
	w, err := wal.Open(path, wal.WithMetaStore(meta), wal.WithSegmentFiler(&walFiler{segment.NewFiler(path, files), files}),
		wal.WithSegmentSize(cmp.Or(o.SegmentBytes, DefaultSegmentBytes)), wal.WithLogger(o.Logger.Named("wal")))
	if err != nil {
		return nil, err
	}
	files.opened.Store(true)
	return &walStore{WAL: w, meta: meta, files: files}, nil
}

// IsMonotonic implements raft.MonotonicLogStore: this is none, although what it stands on is one.
func (s *walStore) IsMonotonic() bool { return false }

// whenFull implements spaceFreer.
func (s *walStore) whenFull(freeSpace func()) { s.files.room.make = freeSpace }

// watchOperations implements stepwise.
func (s *walStore) watchOperations(w watcher) { s.meta.ops.watchOperations(w) }

// CheckFiles implements FileChecker.
func (s *walStore) CheckFiles(thorough bool) error {
	segments := &s.files.segments
	if err := segments.check(segments.last.Load()); err != nil {
		return err
	}
	return s.names.Run(s.meta.dir, thorough, func() error { return cmp.Or(s.meta.file.check(), segments.checkAll()) })
}

// NoteRest implements RestNoter. A later write proves that the one before it is on disk. If the log does not grow, this
// note proves it.
func (s *walStore) NoteRest() error {
	s.shorten.Lock()
	defer s.shorten.Unlock()
	last, err := s.LastIndex()
	if err != nil || last == 0 || last != s.end {
		s.end = last
		return err
	}
	return s.meta.reached(last)
}

// Close records the last index, so that the next start notices a loss, and closes the log.
func (s *walStore) Close() error {
	s.shorten.Lock() // a closed raft-wal would never wake a deletion that waits for the next segment
	defer s.shorten.Unlock()
	last, err := s.LastIndex()
	if errors.Is(err, wal.ErrClosed) {
		return nil
	}
	if err == nil && !s.meta.readOnly {
		err = s.meta.reached(last)
	}
	err = errors.Join(err, s.WAL.Close())
	s.files.remover.close()
	return err
}

// GetLog implements raft.LogStore. raft-wal panics at some damaged entries, and it still finds compacted entries while
// their segment is the last one.
func (s *walStore) GetLog(index uint64, log *raft.Log) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("the data is damaged: %v", p)
		}
	}()
	first, err := s.FirstIndex()
	if err != nil {
		return err
	}
	if index < first {
		return raft.ErrLogNotFound // as it is: raft compares it
	}
	err = s.WAL.GetLog(index, log)
	if errors.Is(err, os.ErrClosed) {
		// Its segment was compacted away between raft-wal's look at what there is and the read. It looks anew.
		err = s.WAL.GetLog(index, log)
	}
	if err != nil {
		return err
	}
	if isWALGap(index, log) || s.meta.isMissing(index) {
		return raft.ErrLogNotFound
	}
	return nil
}

// StoreLog implements raft.LogStore.
func (s *walStore) StoreLog(log *raft.Log) error { return s.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore.
func (s *walStore) StoreLogs(logs []*raft.Log) error {
	last, err := s.LastIndex()
	if err != nil || len(logs) == 0 {
		return err
	}
	if first := logs[0].Index; last > 0 && first > last+1 {
		if logs, err = s.bridge(last, logs); err != nil {
			return err
		}
	}
	return s.WAL.StoreLogs(logs)
}

// bridge returns the entries, preceded by one gap entry for each missing index.
func (s *walStore) bridge(last uint64, logs []*raft.Log) ([]*raft.Log, error) {
	first := logs[0].Index
	if first-last-1 > maxWALGap {
		oldest, err := s.FirstIndex()
		if err != nil {
			return nil, err
		}
		return logs, s.truncate(oldest, last)
	}
	var bridged []*raft.Log
	for index := last + 1; index < first; index++ {
		bridged = append(bridged, walGap(index))
	}
	return append(bridged, logs...), nil
}

func walGap(index uint64) *raft.Log { return withChecksum(&raft.Log{Index: index, Type: walGapType}) }

// isWALGap reports whether an entry stands for a missing index. Its checksum excludes damage that only looks like one.
func isWALGap(index uint64, log *raft.Log) bool {
	if log.Type != walGapType {
		return false
	}
	gap := *log
	return verifyChecksum(index, &gap) == nil
}

// DeleteRange implements raft.LogStore. It also deletes adjacent gap entries, so that the log always begins and ends
// with a real entry.
func (s *walStore) DeleteRange(lo, hi uint64) error {
	first, err := s.FirstIndex()
	if err != nil {
		return err
	}
	last, err := s.LastIndex()
	if err != nil {
		return err
	}
	if first < lo && lo <= hi && hi < last {
		return s.meta.miss(indexRange{lo, hi})
	}
	for hi < last && lo <= first && hi >= first && s.missing(hi+1) {
		hi++
	}
	for lo > first && hi >= last && lo <= last && s.missing(lo-1) {
		lo--
	}
	return s.truncate(lo, hi)
}

// truncate deletes the first or the last entries.
func (s *walStore) truncate(lo, hi uint64) error {
	s.shorten.Lock()
	defer s.shorten.Unlock()
	return s.WAL.DeleteRange(lo, hi)
}

// missing reports whether the log has no entry at index.
func (s *walStore) missing(index uint64) bool {
	return errors.Is(s.GetLog(index, new(raft.Log)), raft.ErrLogNotFound)
}

// Get implements raft.StableStore.
func (s *walStore) Get(key []byte) ([]byte, error) {
	value, err := s.meta.GetStable(key)
	if err == nil && value == nil {
		err = raftboltdb.ErrKeyNotFound
	}
	return value, err
}

// Set implements raft.StableStore.
func (s *walStore) Set(key, value []byte) error { return s.meta.SetStable(key, value) }

// GetUint64 implements raft.StableStore.
func (s *walStore) GetUint64(key []byte) (uint64, error) {
	value, err := s.Get(key)
	if err != nil {
		return 0, err
	}
	if len(value) != 8 {
		return 0, fmt.Errorf("%q is no number", key)
	}
	return binary.BigEndian.Uint64(value), nil
}

// SetUint64 implements raft.StableStore.
func (s *walStore) SetUint64(key []byte, value uint64) error {
	return s.Set(key, binary.BigEndian.AppendUint64(nil, value))
}
