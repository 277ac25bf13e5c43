package logstore

import (
	"os"
	"sync"
	"sync/atomic"
)

const (
	walZerosAhead = 4 << 20   // how many bytes of zeros are kept ahead of the entries
	walZerosStep  = 256 << 10 // how many bytes of zeros are written at a time
)

var walZeros [walZerosStep]byte

// zerosAhead writes zeros into a segment in the background, ahead of the log entries, in order to make flushes faster. The first
// write to any part of a file changes the file's metadata. The flush after such a write must also commit the file system's
// journal, and all flushes wait for that commit. If entries overwrite zeros that are already on disk, the metadata does not
// change, and a flush takes half the time (on ext4). Unwritten parts of a segment read as zeros anyway, so readers see no
// difference.
//
// Zeros must never overwrite entries. The following rules ensure that, using the offsets z.flushed and z.written:
//   - The background goroutine writes only at or after max(z.flushed, z.written), and holds mu while it does.
//   - If a write of entries extends beyond z.flushed, it holds mu too, and sets z.written to its end offset.
//   - Any other write of entries needs no lock, because z.flushed only grows.
//
// mu guards the fields written, running and ended. It is not held while the zeros are flushed. At most one goroutine writes zeros,
// and only that goroutine changes z.flushed. The fields file and size are constant after the method open has set them.
type zerosAhead struct {
	// file is a separate handle for the zeros. The kernel reports a write error only once for each open handle. If entries
	// and zeros shared a handle, the flush of the zeros could receive that error, and the flush of an entry would then
	// wrongly succeed.
	file *os.File
	size int64 // the size of the file

	flushed atomic.Int64 // the offset up to which the file holds entries, or zeros that are on disk
	latest  atomic.Int64 // the end of the latest write of entries

	mu      sync.Mutex
	written int64 // the end of the latest write of entries that extended beyond z.flushed
	running bool  // a goroutine is writing zeros
	ended   bool  // no more zeros are written: after close, after an error, or at the end of the file
	task    sync.WaitGroup
}

// open prepares writing zeros into a file of the given size.
func (z *zerosAhead) open(path string, size int64) (err error) {
	z.size = size
	z.file, err = os.OpenFile(path, os.O_WRONLY, 0)
	return err
}

// write calls the function `do`, which writes entries that end at the offset `to`. The function's argument tells it whether
// the disk space for these entries is already allocated. The caller must make one write at a time, in ascending order of
// offsets.
func (z *zerosAhead) write(to int64, do func(allocated bool) error) error {
	z.latest.Store(to)
	if to <= z.flushed.Load() {
		if z.flushed.Load()-to < walZerosAhead/2 {
			z.start()
		}
		return do(true)
	}

	defer z.start() // runs after the unlock, because start takes mu
	z.mu.Lock()
	defer z.mu.Unlock()
	z.written = to
	return do(to <= z.flushed.Load())
}

// start starts the goroutine that writes zeros, unless it is already running or the writing has ended.
func (z *zerosAhead) start() {
	z.mu.Lock()
	defer z.mu.Unlock()
	if z.running || z.ended {
		return
	}
	z.running = true
	z.task.Go(func() {
		for z.step() {
		}
	})
}

// step writes and flushes some zeros, and reports whether to go on. An error is not reported: it only ends the writing of
// zeros. Later entries are then written without zeros ahead of them. If the disk has a fault, the write of those entries
// reports it.
func (z *zerosAhead) step() (more bool) {
	z.mu.Lock()
	from := max(z.flushed.Load(), z.written)
	nextStep := (from/walZerosStep + 1) * walZerosStep
	to := min(nextStep, z.size)
	farEnough := from-z.latest.Load() >= walZerosAhead
	more = !z.ended && from < to && !farEnough
	var err error
	if more {
		_, err = z.file.WriteAt(walZeros[:to-from], from)
	}
	if err != nil || from >= z.size {
		z.ended = true
	}
	z.running = more && err == nil
	z.mu.Unlock()
	if !more || err != nil {
		return false
	}
	if err := flushData(z.file); err != nil {
		z.stop()
		return false
	}
	z.flushed.Store(to)
	return true
}

// stop ends the background writing.
func (z *zerosAhead) stop() {
	z.mu.Lock()
	defer z.mu.Unlock()
	z.ended = true
	z.running = false
}

// close stops the background writing and waits for its end.
func (z *zerosAhead) close() error {
	z.stop()
	z.task.Wait()
	return z.file.Close()
}
