package rowstore

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/syllecta/syllecta/fsm/store"
)

// Space describes the disk of a store.
type Space struct {
	Free, Total int64
	// Reserved is the part of Free that compactions must not use.
	Reserved int64
	// Full says that the node that uses the store refuses new work for lack of disk space. The store then rewrites tables
	// even if that frees only little space.
	Full bool
}

// errNoSpace aborts a compaction that lacks free space. No data is lost, because the compaction's inputs remain.
var errNoSpace = errors.New("not enough disk space for a compaction")

const (
	// compactionWrites is the category of the files that Pebble creates for a compaction.
	compactionWrites vfs.DiskWriteCategory = "pebble-compaction"
	// spaceCheckBytes is how much a compaction writes between two checks of the free space.
	spaceCheckBytes = 128 << 10
	// flushMemtables is the free space that compactions must leave for flushes, as a multiple of the size of a memtable.
	flushMemtables = 2
	// usualCompaction is about the size of the largest compactions, as a multiple of the size of a memtable.
	usualCompaction = 8
	// A compaction that lacked free space is tried again when more space is free, or after retryAfter.
	//
	// Pebble avoids the tables of a failed compaction for 30 seconds, which can delay the retry further. So for 2*retryAfter
	// after the failure, the store assumes that the compaction is still waiting for space.
	retryAfter = 30 * time.Second
)

// shortage describes the last compaction that lacked free space. mu guards all fields.
type shortage struct {
	mu    sync.Mutex
	at    time.Time
	bytes int64 // the total size of the compaction's input tables
	// keys is the key range of the input tables, with both ends included. DB.reclaim empties the field when it divides the
	// tables in that range.
	keys store.Range
	// interrupt makes DB.reclaim stop waiting for a compaction that it has requested. It may be nil.
	interrupt context.CancelFunc
}

func (d *DB) space() Space {
	if d.options.Space == nil {
		return Space{Free: math.MaxInt64}
	}
	return d.options.Space()
}

// compactionSpace returns how many bytes compactions may write. It may be negative.
func (d *DB) compactionSpace() int64 {
	s := d.space()
	return s.Free - s.Reserved - flushMemtables*int64(d.sizes.memtable)
}

// Cramped reports whether free space is so low that writes should be postponed if possible. That includes deletions, because
// a deletion takes additional space until it is compacted.
func (d *DB) Cramped() bool { return d.compactionSpace() < int64(d.sizes.memtable) }

// WorkingSpaceFor returns how much free space a store needs in addition to Space.Reserved, given its Options.MemoryBudget
// and the size of its disk. With less free space, [DB.Cramped] is true.
func WorkingSpaceFor(budget, diskBytes int64) int64 {
	o := Options{MemoryBudget: budget, Space: func() Space { return Space{Total: diskBytes} }}
	return (flushMemtables + 1) * int64(o.sizes().memtable)
}

// headroom returns the free space that compactions need in a store of that size.
func (d *DB) headroom(storeBytes int64) int64 {
	need := usualCompaction * int64(d.sizes.memtable)
	s := &d.shortage
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.at) < 2*retryAfter {
		need = max(need, s.bytes+flushMemtables*int64(d.sizes.memtable))
	}
	return min(need, storeBytes)
}

// compactionEnded is called when a compaction has ended. If that compaction lacked free space, it pauses all compactions,
// because Pebble would otherwise retry the failed one immediately.
func (d *DB) compactionEnded(info pebble.CompactionInfo) {
	defer d.backlog.signal()
	d.garbage.changed.Store(true)
	if !errors.Is(info.Err, errNoSpace) {
		return
	}
	d.compactions.pause()
	s := &d.shortage
	s.mu.Lock()
	defer s.mu.Unlock()
	s.bytes = 0
	s.keys = store.Range{}
	for _, level := range info.Input {
		for _, t := range level.Tables {
			s.bytes += int64(t.Size)
			s.keys = hull(s.keys, store.Range{From: t.Smallest.UserKey, To: t.Largest.UserKey})
		}
	}
	if time.Since(s.at) >= 2*retryAfter {
		d.options.Logger.Warn("compaction is waiting for free disk space", "inputBytes", s.bytes)
	}
	s.at = time.Now()
	if s.interrupt != nil {
		s.interrupt()
	}
}

// backgroundFailed marks the store as failed after an error of a flush or compaction. It ignores two errors, because Pebble
// retries after them: a compaction lacked free space, or a flush was cancelled by an excise (Pebble's removal of a key
// range).
func (d *DB) backgroundFailed(err error) {
	if !errors.Is(err, errNoSpace) && !errors.Is(err, pebble.ErrCancelledCompaction) {
		d.fail(err)
	}
}

// compactionFS is the file system to which compactions write their output. It keeps compactions from using Space.Reserved
// and the space that flushes need.
type compactionFS struct {
	vfs.FS
	db *DB
}

// Create implements vfs.FS.
func (f compactionFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if category != compactionWrites {
		return f.FS.Create(name, category)
	}
	created, err := f.FS.Create(name, category)
	if err != nil {
		return nil, orNoSpace(err)
	}
	return &compactionFile{File: created, db: f.db}, nil
}

// GetDiskUsage implements vfs.FS. The result limits the size of compactions, because Pebble adds more tables to a compaction
// only up to half of the available bytes.
func (f compactionFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	available := min(f.db.compactionSpace(), 2*usualCompaction*int64(f.db.sizes.memtable))
	return vfs.DiskUsage{AvailBytes: uint64(max(0, available))}, nil
}

// Unwrap implements vfs.FS.
func (f compactionFS) Unwrap() vfs.FS { return f.FS }

// orNoSpace turns the error of a full disk into errNoSpace. It does not wrap the original error. If it did, DB.write would
// recognise the full disk and call Options.FreeSpace, and the node would give up its reserved disk space just for a
// compaction.
func orNoSpace(err error) error {
	if outOfSpace(err) {
		return fmt.Errorf("%w: %s", errNoSpace, err.Error())
	}
	return err
}

type compactionFile struct {
	vfs.File
	db      *DB
	allowed int // bytes that may be written before the next check of the free space
}

// Write implements vfs.File.
func (f *compactionFile) Write(p []byte) (int, error) {
	f.allowed -= len(p)
	if f.allowed < 0 {
		if f.db.compactionSpace() < int64(len(p)) {
			return 0, errNoSpace
		}
		f.allowed = spaceCheckBytes
	}
	n, err := f.File.Write(p)
	return n, orNoSpace(err)
}

// Sync implements vfs.File. Some file systems notice only here that they are full.
func (f *compactionFile) Sync() error { return orNoSpace(f.File.Sync()) }

// SyncData implements vfs.File.
func (f *compactionFile) SyncData() error { return orNoSpace(f.File.SyncData()) }

// SyncTo implements vfs.File.
func (f *compactionFile) SyncTo(length int64) (fullSync bool, err error) {
	fullSync, err = f.File.SyncTo(length)
	return fullSync, orNoSpace(err)
}

// Close implements vfs.File.
func (f *compactionFile) Close() error { return orNoSpace(f.File.Close()) }
