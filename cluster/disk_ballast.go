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
	// The ballast takes 1/ballastShare of the file system, but at most maxBallastBytes.
	maxBallastBytes = 64 << 20
	ballastShare    = 50
	// The node releases the ballast when the free space falls below 1/ballastReleaseShare of the ballast's size.
	ballastReleaseShare = 4
	// A second, smaller file reserves space for the node's next start (see reserveNextStart). It takes 1/startShare of the
	// ballast's size.
	startShare = 8
	// ballastPause is how long the node waits before it reserves the ballast again, after releasing it or after a
	// failure.
	ballastPause = 10 * time.Second
)

// ballast is disk space that a file reserves for emergencies. A node with little free space rejects claims, but it must
// still write the results of running work, and Raft's votes and terms. So the node releases the ballast when the disk is
// full, and reserves it again later.
type ballast struct {
	path string
	log  *slog.Logger

	held  atomic.Int64 // bytes reserved
	short atomic.Bool  // a write found no space, and the ballast is not reserved again yet

	mu      sync.Mutex // guards the next two fields; is held while the file is created or removed
	notYet  time.Time  // the earliest time for the next attempt to reserve the ballast
	refused string     // why it could not be reserved the last time

	// These fields describe the space that is reserved for starting the node. After openBallast has returned, only
	// reserveNextStart uses them, and it runs on the goroutine of housekeep.
	freedAtStart int64 // the bytes that this process released when it started
	forStart     int64 // the bytes that are reserved for the next start
}

// openBallast looks for a ballast file that an earlier process has left. It keeps the file if all its space is allocated,
// and removes it otherwise.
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
		return nil, fmt.Errorf("remove an incomplete disk space reserve: %w", err)
	}
	return b, nil
}

// ballastSize returns the size of the ballast for a file system of that size.
func ballastSize(total int64) int64 { return min(maxBallastBytes, total/ballastShare) }

// adjust releases or reserves the ballast, depending on the free space. The parameter `floor` is the free space below which
// the node rejects claims.
//
// adjust reserves the ballast only when much space is free, and releases it only when almost none is. So neither action
// triggers the other, and reserving does not bring the free space near the floor.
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
		b.noteRefusal(fmt.Sprintf("only %d bytes are free", free))
	}
}

// reserve creates the file, unless a failure or a release happened less than ballastPause ago.
func (b *ballast) reserve(now time.Time, size int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if now.Before(b.notYet) {
		return
	}
	if err := b.make(size); err != nil {
		b.notYet = now.Add(ballastPause)
		b.noteRefusal(err.Error())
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

// noteRefusal notes why there is no ballast, and logs the first reason. The caller holds mu.
func (b *ballast) noteRefusal(reason string) {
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
		// A journalling file system frees the file's blocks only after the directory is synced.
		err = logstore.SyncDir(filepath.Dir(b.path))
	}
	if err != nil {
		b.log.Error("cannot release the reserved disk space", "error", err)
		return
	}
	b.held.Store(0)
	b.notYet = time.Now().Add(ballastPause)
	b.refused = reason
	b.log.Warn("released the reserved disk space: new claims are rejected, results are still saved",
		"bytes", size, "reason", reason)
}

// releaseForWrite releases the ballast for a write that found no space.
func (b *ballast) releaseForWrite() {
	b.short.Store(true)
	b.release("a write failed because the disk is full")
}

// spent reports whether the ballast was released because a write found no space, and has not been reserved again. During
// that time, all free space is kept for the Raft log.
func (b *ballast) spent() bool { return b.short.Load() }

// reserveNextStart reserves the space that the node will need to open its store when it next starts. This is separate from
// the ballast, because the ballast may have been released by then.
//
// While there is no ballast, the Raft log needs the free space. In that case, reserveNextStart takes at most as much space
// as this process released when it started. The receiver may be nil.
func (b *ballast) reserveNextStart(free int64) {
	if b == nil {
		return
	}
	size := cmp.Or(b.held.Load()/startShare, min(b.freedAtStart, free-free/4))
	b.freedAtStart = 0
	if size <= b.forStart {
		return
	}
	b.forStart = size
	if err := (&ballast{path: b.startPath()}).make(size); err != nil {
		b.log.Debug("cannot reserve disk space for the next start", "error", err)
	}
}

// startPath returns the path of the file that reserveNextStart creates and openBallast removes.
func (b *ballast) startPath() string { return b.path + "-start" }
