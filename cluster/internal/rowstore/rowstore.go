// Package rowstore keeps the rows of the state machine in Pebble.
//
// The store has no write-ahead log. After a crash its directory is therefore worthless: the node starts from a checkpoint, and
// replays raft's log. A store that has failed once refuses all further calls.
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
	_ "github.com/syllecta/syllecta/internal/goversion" // explains why Pebble fails to compile with a new Go
)

// ErrClosed is the error with which a method fails if it is called after [DB.Close]. It is not reported to Options.Fatal.
var ErrClosed = errors.New("the store is closed")

// Options configure a store. All fields are optional.
type Options struct {
	Logger *slog.Logger
	// Deadline is how long the disk may take for one operation on a file. 0 means no limit.
	Deadline time.Duration
	// Fatal is called with the first failure of an open store, on any goroutine. It must not wait for a method of the store
	// to return.
	Fatal func(error)
	// FreeSpace is called when a write finds the disk full. The write is then repeated once.
	FreeSpace func()
	// Space measures the disk. It is called often, on any goroutine. Without it, compactions write until the disk is full.
	Space func() Space
	// MemoryBudget is the memory of the whole process in bytes. 0 means that memory is plentiful.
	MemoryBudget int64
	// FS replaces the file system in tests.
	FS vfs.FS

	memtable uint64 // replaces the size of a memtable in tests
}

// DB is a [store.Disk] in Pebble. Its methods panic with a [store.Failure] after a failure or Close, unless they say
// otherwise.
//
// It has three locks, which are taken in this order:
//   - The lock `reshaping` keeps the methods reclaim and Scrub from working at the same time. Both deal with rows that were
//     deleted or replaced: reclaim frees their space, and Scrub erases them from the files. The lock guards the field `requested`.
//   - The lock `writing` blocks commits while reclaim or Scrub rewrites rows or cuts key ranges out of tables. It guards the
//     fields `watched` and `written`.
//   - mu guards the fields below it. It is never held across disk I/O.
//
// The first two locks are channels with one slot; see the method lock. The fields recent, watch, backlog, inventory,
// compactions, shortage and garbage do their own synchronization. The other fields do not change after Open.
//
// Pebble is closed only while no call is in progress, that is, while the field `calls` is 0. Unless the store has failed, Pebble
// also stays open until the last view is released.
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

	reshaping chan struct{}
	requested chan error // receives the result of the last requestCompaction; nil once that result was read

	writing chan struct{}
	watched store.Range // see watchRange
	written bool        // whether a commit has set a row in the range `watched`

	// The context `life` ends with the first failure, or with Close. Its cause says which of the two happened.
	life context.Context
	end  context.CancelCauseFunc
	// The context `health` ends with the first failure, or when the files begin to close, which may be long after Close.
	// Open views and running checkpoints keep working until then.
	health context.Context
	stop   context.CancelCauseFunc
	shut   chan struct{} // closed when the files begin to close
	closed chan struct{} // closed when all files are closed

	mu       sync.Mutex
	calls    int           // the calls between enter and leave
	views    []uint64      // the numbers of the open views, ascending
	lastView uint64        // the number of the newest view
	opened   bool          // whether Pebble is open, and has not begun to close
	closing  bool          // whether Close was called
	holds    int           // the calls of Hold that are not released yet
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
		options:   o,
		dir:       dir,
		sizes:     o.sizes(),
		backlog:   backlog{worked: make(chan struct{}, 1)},
		reshaping: make(chan struct{}, 1),
		writing:   make(chan struct{}, 1),
		shut:      make(chan struct{}),
		closed:    make(chan struct{}),
	}
	d.health, d.stop = context.WithCancelCause(context.Background())
	d.life, d.end = context.WithCancelCause(d.health)
	d.watch.deadline = o.Deadline
	d.watch.fail = d.fail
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
	d.pebble = db
	d.opened = err == nil
	if d.health.Err() != nil {
		d.closeIfUnused()
		return nil, fmt.Errorf("open the store of results and events in %s: %w", dir, context.Cause(d.health))
	}
	go d.reclaim()
	return d, nil
}

// fail ends the store with an error. It closes Pebble, which would otherwise retry the failed work immediately and for ever.
func (d *DB) fail(err error) {
	d.mu.Lock()
	// A failure after Close is not fatal for the node. By then the node has replaced this store, and may have deleted its
	// files. Only the readers that still use this store are affected.
	report := d.opened && d.life.Err() == nil && d.options.Fatal != nil
	d.stop(err)
	d.closeIfUnused()
	d.mu.Unlock()
	if report {
		d.options.Fatal(store.Failure{Err: err})
	}
}

// must marks the store as failed if err is not nil. It then panics if the store has failed, whether through err or for
// another reason.
func (d *DB) must(what string, err error) {
	if err != nil {
		d.fail(fmt.Errorf("%s: %w", what, err))
	}
	mustLive(d.health)
}

// mustLive panics with a [store.Failure] if ctx has ended.
func mustLive(ctx context.Context) {
	if ctx.Err() != nil {
		panic(store.Failure{Err: context.Cause(ctx)})
	}
}

// enter registers a call, which keeps the files open until the matching call of leave. It panics if ctx has ended.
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

// closeIfUnused begins to close Pebble in the background if the store has failed or was closed, and is no longer in use. The
// caller holds d.mu.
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

// Close makes later calls fail. Rows that are in no checkpoint are lost. Open views and running checkpoints continue, and
// the files close after the last of them has ended. Close does not wait for that. Calling it more than once is safe.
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

// Closed returns a channel that is closed when all files are closed. If the directory is removed earlier, open views fail.
func (d *DB) Closed() <-chan struct{} { return d.closed }

// Stats describe a store.
type Stats struct {
	// DiskBytes is the size of the files. Checkpoints share most of them.
	DiskBytes int64
	// HeadroomBytes is the free space that compactions need. It is higher while a large compaction waits for free space.
	HeadroomBytes int64
	// MemoryBytes is the memory that the store uses outside Go's heap. GrowthBytes is how much more of that memory it will
	// use once its cache is full.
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
