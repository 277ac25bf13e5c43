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
	// maxWALGap is how many indexes may be missing between two entries. Such a gap arises when a node that is behind
	// installs a snapshot, and then appends the entries that follow the snapshot. If a write would leave a larger gap, the
	// store drops all entries before the gap. That is safe, because if a node is so far behind, a majority of the nodes also
	// has every entry of its log.
	maxWALGap = 1 << 16
	// walGapType marks an entry that stands for a missing index. Raft does not use this type.
	walGapType raft.LogType = 0xff
)

// walStore implements raft.LogStore and raft.StableStore on top of raft-wal. It adds three things to raft-wal:
//   - It verifies the last segment when it opens the log, and repairs a write that a crash interrupted (see walCheck).
//   - It retries a write that failed because the disk was full (see walFile and walMeta). [Guard] cannot retry such a write
//     from the outside, for two reasons: raft-wal begins the next segment in the background, and raft-wal does not roll back
//     after it has failed to write a segment's index.
//   - It allows missing indexes.
//
// Missing indexes are needed for snapshots. raft-wal's own log has no gaps, which raft calls "monotonic". Raft empties a
// monotonic log when it installs a snapshot with a later index. But if the restore of that snapshot fails, the node needs
// its earlier log entries (see package snaplog). So walStore reports that it is not monotonic.
//
// walStore keeps track of missing indexes in two ways. For each index that a write skipped, it stores a gap entry, which has
// the type walGapType. The indexes that were deleted from the middle of the log are listed in walRecord.Missing. For both
// kinds of missing index, GetLog returns raft.ErrLogNotFound.
//
// The lock order is truncateMu, raft-wal's write lock, walMeta.mu, watch.mu. Reads and plain appends do not take truncateMu.
type walStore struct {
	*wal.WAL
	meta  *walMeta
	files *walFiles
	names DirCheck

	// truncateMu guards lastSeen. truncate, NoteRest and Close hold it throughout, so the log cannot get shorter between
	// reading its last index and recording that index.
	truncateMu sync.Mutex
	lastSeen   uint64 // the last index at the previous call of NoteRest
}

// openWAL opens the log in a directory.
func openWAL(path string, o Options) (s *walStore, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("open %s: %w", path, err)
		}
	}()
	retrier := &spaceRetrier{}
	meta, err := openWALMeta(path, o.ReadOnly, retrier)
	if err != nil {
		return nil, err
	}
	if s, err = openSegments(path, meta, retrier, o); err != nil {
		return nil, errors.Join(err, meta.Close())
	}
	return s, nil
}

// makeWAL creates an empty log unless one exists. After a crash, the log is either complete or absent.
func makeWAL(path string, o Options) error {
	if found, err := exists(path); err != nil || found {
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

// openSegments checks and repairs the segments, and then lets raft-wal open them.
func openSegments(path string, meta *walMeta, retrier *spaceRetrier, o Options) (s *walStore, err error) {
	defer RefuseDamage(&err)()

	files := &walFiles{
		retrier:  retrier,
		ops:      &meta.ops,
		readOnly: o.ReadOnly,
		ends:     make(map[string]int64),
		remover:  segmentRemover{log: o.Logger},
	}
	check := &walCheck{path: path, meta: meta, files: files, log: o.Logger}
	if err := check.run(); err != nil {
		return nil, err
	}

	filer := &walFiler{Filer: segment.NewFiler(path, files), files: files}
	w, err := wal.Open(path,
		wal.WithMetaStore(meta),
		wal.WithSegmentFiler(filer),
		wal.WithSegmentSize(cmp.Or(o.SegmentBytes, DefaultSegmentBytes)),
		wal.WithLogger(o.Logger.Named("wal")))
	if err != nil {
		return nil, err
	}
	files.opened.Store(true)
	return &walStore{WAL: w, meta: meta, files: files}, nil
}

// IsMonotonic implements raft.MonotonicLogStore. It overrides the method of raft-wal, because walStore allows missing
// indexes.
func (s *walStore) IsMonotonic() bool { return false }

// whenFull implements spaceFreer.
func (s *walStore) whenFull(freeSpace func()) { s.files.retrier.freeSpace = freeSpace }

// watchOperations implements stepwise.
func (s *walStore) watchOperations(w watcher) { s.meta.ops.watchOperations(w) }

// CheckFiles implements FileChecker.
func (s *walStore) CheckFiles(thorough bool) error {
	segments := &s.files.segments
	if err := segments.check(segments.last.Load()); err != nil {
		return err
	}
	return s.names.Run(s.meta.dir, thorough, func() error {
		return cmp.Or(s.meta.file.check(), segments.checkAll())
	})
}

// NoteRest implements RestNoter. It records the last index if the log is at rest, which means that the last index has not
// changed since the previous call.
//
// At a start, the store must distinguish a write that a crash interrupted from a completed write that was damaged later. A
// write begins only after the previous one has reached the disk, so each write proves that the previous one was completed.
// The last write of a log at rest has no later write to prove that, so the recorded index serves as the proof.
func (s *walStore) NoteRest() error {
	s.truncateMu.Lock()
	defer s.truncateMu.Unlock()

	last, err := s.LastIndex()
	atRest := err == nil && last != 0 && last == s.lastSeen
	if !atRest {
		s.lastSeen = last
		return err
	}
	return s.meta.recordReached(last)
}

// Close records the last index and closes the log. With that index, the next start notices if entries were lost.
func (s *walStore) Close() error {
	// Wait until a running call of truncate has finished. That call may be waiting for raft-wal to begin the next segment,
	// and it would wait forever if raft-wal were closed first.
	s.truncateMu.Lock()
	defer s.truncateMu.Unlock()
	last, err := s.LastIndex()
	if errors.Is(err, wal.ErrClosed) {
		return nil
	}
	if err == nil && !s.meta.readOnly {
		err = s.meta.recordReached(last)
	}
	err = errors.Join(err, s.WAL.Close())
	s.files.remover.close()
	return err
}

// GetLog implements raft.LogStore. It works around two flaws of raft-wal:
//   - raft-wal panics on some damaged entries.
//   - raft-wal still returns entries that a compaction has deleted, as long as they are in the last segment.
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
		return raft.ErrLogNotFound // not wrapped, because raft compares the error with ==
	}
	err = s.WAL.GetLog(index, log)
	if errors.Is(err, os.ErrClosed) {
		// A compaction closed the segment after raft-wal had chosen it for the read. The second call uses the new list of
		// segments.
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

// bridge fills the gap between the stored log, which ends at the index `last`, and the new entries in `logs`. It returns one
// gap entry for each missing index, followed by the new entries. If the gap exceeds maxWALGap, it empties the stored log
// instead, and returns only the new entries.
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

// isWALGap reports whether an entry stands for a missing index. It verifies the checksum, so that a damaged entry cannot
// pass as a gap.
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

	inMiddle := first < lo && lo <= hi && hi < last
	if inMiddle {
		return s.meta.recordMissing(indexRange{lo, hi})
	}

	if lo <= first && first <= hi { // the range includes the first entry
		for hi < last && s.missing(hi+1) {
			hi++
		}
	}
	if lo <= last && last <= hi { // the range includes the last entry
		for lo > first && s.missing(lo-1) {
			lo--
		}
	}
	return s.truncate(lo, hi)
}

// truncate deletes the entries from lo to hi. That range must be at the start or at the end of the log.
func (s *walStore) truncate(lo, hi uint64) error {
	s.truncateMu.Lock()
	defer s.truncateMu.Unlock()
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
		return 0, fmt.Errorf("%q is not a number", key)
	}
	return binary.BigEndian.Uint64(value), nil
}

// SetUint64 implements raft.StableStore.
func (s *walStore) SetUint64(key []byte, value uint64) error {
	return s.Set(key, binary.BigEndian.AppendUint64(nil, value))
}
