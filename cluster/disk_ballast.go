package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/syllecta/syllecta/cluster/logstore"
)

const (
	ballastFile = "ballast"
	// maxBallastBytes and ballastShare, a part of the file system, bound the size of a ballast.
	maxBallastBytes = 64 << 20
	ballastShare    = 50
	// ballastReleaseShare: the ballast is released when the free space is less than this part of the ballast's size.
	ballastReleaseShare = 4
	// startShare is the size of the reserve for the next start, as a part of the ballast's size.
	startShare = 8
	// ballastPause is how long the node waits before it reserves the ballast again, after releasing it or after a
	// failure.
	ballastPause = 10 * time.Second
)

// ballast is disk space reserved for emergencies. When claims are already rejected, results, votes and terms must still
// be written. The node releases the ballast when the disk is full, and reserves it again later.
type ballast struct {
	path string
	log  *slog.Logger

	held  atomic.Int64 // bytes reserved
	short atomic.Bool  // a write found no space, and the ballast is not reserved again yet

	mu      sync.Mutex // held while the file is made or removed
	notYet  time.Time  // no attempt to reserve before this
	refused string     // why it could not be reserved the last time

	freedAtStart, forStart int64 // bytes; see reserveNextStart, which only housekeep calls
}

// openBallast finds the ballast of an earlier process. It keeps a complete one and removes an incomplete one.
func openBallast(dir string, log *slog.Logger) (*ballast, error) {
	b := &ballast{path: filepath.Join(dir, ballastFile), log: log}
	if info, err := os.Stat(b.startPath()); err == nil && os.Remove(b.startPath()) == nil {
		b.freedAtStart = info.Size()
	}
	var s unix.Stat_t
	err := unix.Stat(b.path, &s)
	if errors.Is(err, fs.ErrNotExist) {
		return b, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", b.path, err)
	}
	const statBlock = 512 // bytes, for any file system
	if allocated := s.Blocks * statBlock; s.Size > 0 && allocated >= s.Size {
		b.held.Store(s.Size)
		return b, nil
	}
	if err := os.Remove(b.path); err != nil {
		return nil, fmt.Errorf("remove an unfinished ballast: %w", err)
	}
	return b, nil
}

// ballastSize returns the size of the ballast for a file system of that size.
func ballastSize(total int64) int64 { return min(maxBallastBytes, total/ballastShare) }

// adjust releases or reserves the ballast, depending on the free space. The two thresholds are so far apart that
// neither action causes the other, and that reserving never brings the free space near the floor.
func (b *ballast) adjust(now time.Time, free, total, floor int64) {
	size := ballastSize(total)
	switch held := b.held.Load(); {
	case size == 0:
		b.short.Store(false)
	case held > 0 && free < held/ballastReleaseShare:
		b.release("almost no space is free")
	case held == 0 && free >= min(floor, total/smallDiskShare)+2*size:
		b.reserve(now, size)
	case held == 0:
		b.mu.Lock()
		defer b.mu.Unlock()
		b.cannot(fmt.Sprintf("only %d bytes are free", free))
	}
}

// reserve creates the file, unless that failed within ballastPause.
func (b *ballast) reserve(now time.Time, size int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if now.Before(b.notYet) {
		return
	}
	if err := b.make(size); err != nil {
		b.notYet = now.Add(ballastPause)
		b.cannot(err.Error())
		if !logstore.OutOfSpace(err) { // there is space, but it cannot be reserved
			b.short.Store(false)
		}
		return
	}
	b.held.Store(size)
	b.short.Store(false)
	b.refused = ""
	b.log.Info("reserved emergency disk space", "bytes", size)
}

// cannot notes why there is no ballast, and logs the first reason.
func (b *ballast) cannot(reason string) {
	if b.refused == "" {
		b.log.Warn("cannot reserve emergency disk space", "reason", reason)
	}
	b.refused = reason
}

func (b *ballast) make(size int64) error {
	f, err := os.OpenFile(b.path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(allocateFile(f, size), f.Close()); err != nil {
		return errors.Join(fmt.Errorf("allocate %d bytes: %w", size, err), os.Remove(b.path))
	}
	return nil
}

// release gives the space back to the file system.
func (b *ballast) release(reason string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	size := b.held.Load()
	if size == 0 {
		return
	}
	err := os.Remove(b.path)
	if err == nil {
		err = logstore.SyncDir(filepath.Dir(b.path)) // journalling file systems free the blocks only then
	}
	if err != nil {
		b.log.Error("cannot release the reserved disk space", "error", err)
		return
	}
	b.held.Store(0)
	b.notYet, b.refused = time.Now().Add(ballastPause), reason
	b.log.Warn("released the reserved disk space: new claims are rejected, results are still saved", "bytes", size, "reason", reason)
}

// freeSpace releases the ballast for a write that found no space.
func (b *ballast) freeSpace() {
	b.short.Store(true)
	b.release("a write found no space")
}

// spent reports whether the ballast was released for a write and is not reserved again yet. All free space then belongs
// to the log.
func (b *ballast) spent() bool { return b.short.Load() }

// reserveNextStart keeps the space that the next start needs to open its store, because the ballast may be spent by then. Without
// the ballast, the log needs the free space, so the node takes back only what its own start has freed. It may be called on nil.
func (b *ballast) reserveNextStart(free int64) {
	if b == nil {
		return
	}
	size := cmp.Or(b.held.Load()/startShare, min(b.freedAtStart, free-free/4))
	if b.freedAtStart = 0; size <= b.forStart {
		return
	}
	b.forStart = size
	if err := (&ballast{path: b.startPath()}).make(size); err != nil {
		b.log.Debug("cannot reserve disk space for the next start", "error", err)
	}
}

// startPath is the file of reserveNextStart, which openBallast removes.
func (b *ballast) startPath() string { return b.path + "-start" }
