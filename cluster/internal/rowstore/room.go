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
	// Reserved is the part of Free that compactions must leave to others.
	Reserved int64
	// Full says that the owner refuses new work. The store then rewrites tables for a small gain, too.
	Full bool
}

// errNoRoom ends a compaction. Nothing is lost by that, because its inputs stay.
var errNoRoom = errors.New("no room for a compaction")

const (
	// compactionWrites is the category of the files that Pebble creates for a compaction.
	compactionWrites vfs.DiskWriteCategory = "pebble-compaction"
	// roomCheckBytes is how much a compaction writes between two looks at the free space.
	roomCheckBytes = 128 << 10
	// flushMemtables is the free space, in memtables, that compactions leave for flushes.
	flushMemtables = 2
	// usualCompaction is about the size of the largest compactions, in memtables.
	usualCompaction = 8
	// A compaction without room is tried again when there is more room, and otherwise after retryAfter. It counts as waiting for
	// twice that long, because Pebble avoids the tables of a failed compaction for 30 seconds.
	retryAfter = 30 * time.Second
)

// shortage is the last compaction that found no room.
type shortage struct {
	mu    sync.Mutex
	at    time.Time
	bytes int64       // of its inputs
	keys  store.Range // of its inputs, both ends included; empty once reclaim has cut them
	// interrupt ends the wait for a compaction that reclaim has asked for. It may be nil.
	interrupt context.CancelFunc
}

func (d *DB) space() Space {
	if d.options.Space == nil {
		return Space{Free: math.MaxInt64}
	}
	return d.options.Space()
}

// room returns how many bytes compactions may write.
func (d *DB) room() int64 {
	s := d.space()
	return s.Free - s.Reserved - flushMemtables*int64(d.sizes.memtable)
}

// Cramped reports whether writes that can wait should do so. Deletions take space, too, until they are compacted.
func (d *DB) Cramped() bool { return d.room() < int64(d.sizes.memtable) }

// WorkingSpaceFor returns the free space, beside the reserved part, below which a store with that MemoryBudget is cramped.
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

// compactionEnded pauses all compactions if this one found no room. Pebble would repeat it at once.
func (d *DB) compactionEnded(info pebble.CompactionInfo) {
	defer d.backlog.signal()
	d.garbage.changed.Store(true)
	if !errors.Is(info.Err, errNoRoom) {
		return
	}
	d.compactions.pause()
	s := &d.shortage
	s.mu.Lock()
	defer s.mu.Unlock()
	s.bytes, s.keys = 0, store.Range{}
	for _, level := range info.Input {
		for _, t := range level.Tables {
			s.bytes += int64(t.Size)
			s.keys = hull(s.keys, store.Range{From: t.Smallest.UserKey, To: t.Largest.UserKey})
		}
	}
	if time.Since(s.at) >= 2*retryAfter {
		d.options.Logger.Warn("a compaction found no room on the disk, and waits for more", "inputBytes", s.bytes)
	}
	if s.at = time.Now(); s.interrupt != nil {
		s.interrupt()
	}
}

// backgroundFailed ends the store, unless a compaction has only lacked room, or an excise has cancelled a flush. Pebble repeats both.
func (d *DB) backgroundFailed(err error) {
	if !errors.Is(err, errNoRoom) && !errors.Is(err, pebble.ErrCancelledCompaction) {
		d.fail(err)
	}
}

// compactionFS is the file system for the outputs of compactions. They get neither the last free space nor the owner's reserve.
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
		return nil, orNoRoom(err)
	}
	return &compactionFile{File: created, db: f.db}, nil
}

// GetDiskUsage implements vfs.FS. Pebble widens a compaction only up to half of what is available.
func (f compactionFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: uint64(max(0, min(f.db.room(), 2*usualCompaction*int64(f.db.sizes.memtable))))}, nil
}

// Unwrap implements vfs.FS.
func (f compactionFS) Unwrap() vfs.FS { return f.FS }

// orNoRoom hides that the disk is full from those who would free the reserve.
func orNoRoom(err error) error {
	if outOfSpace(err) {
		return fmt.Errorf("%w: %s", errNoRoom, err.Error())
	}
	return err
}

type compactionFile struct {
	vfs.File
	db      *DB
	allowed int // bytes until the next look at the free space
}

// Write implements vfs.File.
func (f *compactionFile) Write(p []byte) (int, error) {
	if f.allowed -= len(p); f.allowed < 0 {
		if f.db.room() < int64(len(p)) {
			return 0, errNoRoom
		}
		f.allowed = roomCheckBytes
	}
	n, err := f.File.Write(p)
	return n, orNoRoom(err)
}

// Sync implements vfs.File. Some file systems notice only here that they are full.
func (f *compactionFile) Sync() error { return orNoRoom(f.File.Sync()) }

// SyncData implements vfs.File.
func (f *compactionFile) SyncData() error { return orNoRoom(f.File.SyncData()) }

// SyncTo implements vfs.File.
func (f *compactionFile) SyncTo(length int64) (fullSync bool, err error) {
	fullSync, err = f.File.SyncTo(length)
	return fullSync, orNoRoom(err)
}

// Close implements vfs.File.
func (f *compactionFile) Close() error { return orNoRoom(f.File.Close()) }
