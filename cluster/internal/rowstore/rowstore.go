// Package rowstore keeps the rows of the state machine in Pebble.
//
// The store has no log of its own. After a crash its directory is worthless: the owner starts from a checkpoint, and replays
// raft's log. A store that has failed once refuses all further calls.
package rowstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/syllecta/syllecta/fsm/store"
)

// ErrClosed is the cause of the failure of a call after [DB.Close]. It is not fatal.
var ErrClosed = errors.New("the store is closed")

// Options configure a store. Each may be left out.
type Options struct {
	Logger *slog.Logger
	// Deadline is how long the disk may take for one operation on a file; 0 is for ever.
	Deadline time.Duration
	// Fatal receives the first failure of an open store, on any goroutine. It must not wait for a call of the store.
	Fatal func(error)
	// FreeSpace is called when a write finds no space, which is then repeated once.
	FreeSpace func()
	// Space measures the disk. It is called often, on any goroutine. Without it, compactions write until the disk is full.
	Space func() Space
	// MemoryBudget is the memory of the whole process in bytes; 0 is plenty.
	MemoryBudget int64
	// FS replaces the file system in tests.
	FS vfs.FS

	memtable uint64 // replaces the size of a memtable in tests
}

// DB is a [store.Disk].
type DB struct {
	options Options
	dir     string
	sizes   sizes
	pebble  *pebble.DB
	recent  *recentRows
	watch   watch
	backlog backlog

	inventory *inventory // the file system below Pebble

	compactions compactions
	shortage    shortage
	garbage     garbage
	reshaping   chan struct{} // held by a round of reclaim, and by Scrub
	requested   chan error    // gets the result of their last compaction; nil once that was received
	writing     chan struct{} // see lockWrites, which guards the next two
	watched     store.Range
	written     bool // whether a row in watched was set

	// life ends with the first failure, or with Close. Its cause says which.
	life context.Context
	end  context.CancelCauseFunc
	// health ends with the first failure, or when the files begin to close. Views and checkpoints go on until then.
	health context.Context
	stop   context.CancelCauseFunc
	shut   chan struct{} // closed when the files begin to close
	closed chan struct{} // closed when the files are

	mu       sync.Mutex
	calls    int      // that are running
	views    []uint64 // the numbers of those that are open, ascending
	lastView uint64
	opened   bool // whether Pebble is open, and has not begun to close
	closing  bool
	holds    int
	released chan struct{} // closed when the last hold ends
}

var _ store.Disk = (*DB)(nil)

// Open makes an empty store in dir, or opens the files of a checkpoint that the caller has put there.
func Open(dir string, o Options) (*DB, error) {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.FS == nil {
		o.FS = vfs.Default
	}
	d := &DB{
		options: o, dir: dir, sizes: o.sizes(), writing: make(chan struct{}, 1), reshaping: make(chan struct{}, 1),
		shut: make(chan struct{}), closed: make(chan struct{}), backlog: backlog{worked: make(chan struct{}, 1)},
	}
	d.health, d.stop = context.WithCancelCause(context.Background())
	d.life, d.end = context.WithCancelCause(d.health)
	d.watch.deadline, d.watch.hung = o.Deadline, d.fail
	var err error
	if d.inventory, err = newInventory(watchedFS{o.FS, &d.watch}, dir); err != nil {
		return nil, fmt.Errorf("open the store of results and events in %s: %w", dir, err)
	}
	d.recent = newRecentRows(d.sizes.recent)
	tuned := d.pebbleOptions()
	tuned.Experimental.CompactionScheduler = &d.compactions
	tuned.FileCache = pebble.NewFileCache(tuned.Experimental.FileCacheShards, openTables(OpenFileLimit()))
	defer tuned.FileCache.Unref() // Pebble has a reference of its own
	db, err := pebble.Open(dir, tuned)
	if err == nil {
		d.compactions.resume()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err != nil {
		d.stop(err)
	}
	d.pebble, d.opened = db, err == nil
	if d.health.Err() != nil {
		d.closeIfUnused()
		return nil, fmt.Errorf("open the store of results and events in %s: %w", dir, context.Cause(d.health))
	}
	go d.reclaim()
	return d, nil
}

// fail ends the store. It closes Pebble, which would repeat the failed work at once and for ever.
func (d *DB) fail(err error) {
	d.mu.Lock()
	// A closed store has been replaced, and its files may be gone. That concerns only those who still read it.
	report := d.opened && d.life.Err() == nil && d.options.Fatal != nil
	d.stop(err)
	d.closeIfUnused()
	d.mu.Unlock()
	if report {
		d.options.Fatal(store.Failure{Err: err})
	}
}

// must panics if a call has failed, or the store has meanwhile.
func (d *DB) must(what string, err error) {
	if err != nil {
		d.fail(fmt.Errorf("%s: %w", what, err))
	}
	mustLive(d.health)
}

func mustLive(ctx context.Context) {
	if ctx.Err() != nil {
		panic(store.Failure{Err: context.Cause(ctx)})
	}
}

// enter keeps the files open until leave. It panics once ctx has ended.
func (d *DB) enter(ctx context.Context) {
	d.mu.Lock()
	defer d.mu.Unlock()
	mustLive(ctx)
	d.calls++
}

func (d *DB) leave() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.calls--
	d.closeIfUnused()
}

// closeIfUnused needs d.mu.
func (d *DB) closeIfUnused() (begun bool) {
	wanted := d.health.Err() == nil && (!d.closing || len(d.views) > 0)
	if !d.opened || wanted || d.calls > 0 {
		return false
	}
	d.opened = false
	d.stop(ErrClosed)
	close(d.shut)
	go func() {
		defer close(d.closed)
		if err := d.pebble.Close(); err != nil {
			d.options.Logger.Debug("the store of results and events did not close cleanly", "error", err)
		}
	}()
	return true
}

// closeWait is how long Close waits for a disk that may hang.
const closeWait = time.Second

// Close makes later calls fail, and forgets what no checkpoint has. Open views and running checkpoints go on, and the files close
// after the last of them. Close does not wait for those. It may be called again.
func (d *DB) Close() error {
	d.mu.Lock()
	if d.closing {
		d.mu.Unlock()
		return nil
	}
	d.closing = true
	d.end(ErrClosed)
	begun := d.closeIfUnused()
	d.mu.Unlock()
	d.recent.clear()
	if begun {
		select {
		case <-d.closed:
		case <-time.After(closeWait):
		}
	}
	return nil
}

// Closed is closed when the files are. A view fails if the directory is removed before that.
func (d *DB) Closed() <-chan struct{} { return d.closed }

// Stats describe a store.
type Stats struct {
	// DiskBytes is the size of the files. Checkpoints share most of them.
	DiskBytes int64
	// HeadroomBytes is the free space that compactions need. It rises while a large one waits for room.
	HeadroomBytes int64
	// MemoryBytes is the memory outside Go's heap, and GrowthBytes how much more the cache will take there when it is full.
	MemoryBytes, GrowthBytes int64
	// WrittenBytes counts what was written to tables since Open.
	WrittenBytes int64
	Tables       int64
}

// Stats returns zeros once the store has failed or is closed.
func (d *DB) Stats() (s Stats) {
	defer store.Catch(new(error))
	d.enter(d.life)
	defer d.leave()
	m := d.pebble.Metrics()
	s.DiskBytes = int64(m.DiskSpaceUsage())
	s.HeadroomBytes = d.headroom(s.DiskBytes)
	for _, level := range m.Levels {
		s.Tables += level.TablesCount
		s.WrittenBytes += int64(level.TableBytesFlushed + level.TableBytesCompacted)
	}
	if allocatesOutsideHeap {
		s.MemoryBytes = m.BlockCache.Size + int64(m.MemTable.Size+m.MemTable.ZombieSize)
		s.GrowthBytes = max(0, d.sizes.total()-s.MemoryBytes)
	}
	return s
}

// Immutable reports whether a file of a checkpoint may be hard-linked. Such a file has the same content in all later checkpoints
// of the same open store.
func Immutable(name string) bool { return strings.HasSuffix(name, ".sst") }
