package rowstore

import (
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/syllecta/syllecta/fsm/store"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// faulty is a store with 100 rows in a table, on a disk whose faults begin when armed is set.
type faulty struct {
	*DB
	armed atomic.Bool
	fatal chan error
}

// openFaulty calls fault for the operations of a kind on the files whose names contain name. FreeSpace disarms it if it helps.
func openFaulty(t *testing.T, kind errorfs.OpKind, name string, freeingHelps bool, fault func() error) *faulty {
	f := &faulty{fatal: make(chan error, 10)}
	fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if f.armed.Load() && op.Kind == kind && strings.Contains(op.Path, name) {
			return fault()
		}
		return nil
	}))
	f.DB = openWith(t, "live", Options{
		FS: fs, Deadline: deadline,
		Fatal:     func(err error) { f.fatal <- err },
		FreeSpace: func() { f.armed.Store(!freeingHelps) },
	})
	fill(f.DB, store.KindRecord, 0, 100)
	checkpoint(t, f.DB, "first")
	synctest.Wait()
	f.armed.Store(true)
	return f
}

// wantFailed wants one report with that text, and no answer any more.
func (f *faulty) wantFailed(t *testing.T, text string) {
	t.Helper()
	if err := <-f.fatal; !strings.Contains(err.Error(), text) {
		t.Errorf("fatal: %v, want %q", err, text)
	}
	for _, err := range []error{try(func() { f.Get([]byte("absent")) }), try(func() { f.Commit(nil, nil) }), f.Checkpoint("late")} {
		if !errors.As(err, new(store.Failure)) || !strings.Contains(err.Error(), text) {
			t.Errorf("a later call: %v, want %q", err, text)
		}
	}
	if time.Sleep(10 * deadline); len(f.fatal) > 0 {
		t.Errorf("a second report: %v", <-f.fatal)
	}
}

// diskUse is a call, and an operation on the disk that it needs.
type diskUse struct {
	kind errorfs.OpKind
	name string
	call func(*DB)
}

func manyCommits(d *DB) { fill(d, store.KindRecord, 100, 5000) }

var writes = map[string]diskUse{
	"create a table":   {errorfs.OpCreate, ".sst", manyCommits},
	"write a table":    {errorfs.OpFileWrite, ".sst", manyCommits},
	"write a manifest": {errorfs.OpFileWrite, "MANIFEST", manyCommits},
}

var otherUses = map[string]diskUse{
	"sync a table": {errorfs.OpFileSyncData, ".sst", manyCommits},
	"get":          {errorfs.OpFileReadAt, ".sst", func(d *DB) { d.Get(row(store.KindRecord, 50)) }},
	"scan":         {errorfs.OpFileReadAt, ".sst", func(d *DB) { d.Scan(nil, []byte{0xff}, true, func(_, _ []byte) bool { return true }) }},
	"checkpoint": {errorfs.OpFileWrite, ".sst", func(d *DB) {
		fill(d, store.KindKey, 0, 1)
		if err := d.Checkpoint("second"); err != nil {
			panic(err)
		}
	}},
}

func eachUse(t *testing.T, test func(*testing.T, diskUse), uses ...map[string]diskUse) {
	t.Parallel()
	for _, some := range uses {
		for name, use := range some {
			t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, use) }) })
		}
	}
}

func TestDiskErrorIsFatal(t *testing.T) {
	eachUse(t, func(t *testing.T, use diskUse) {
		for _, errno := range []error{syscall.EIO, syscall.ENOSPC} {
			f := openFaulty(t, use.kind, use.name, false, func() error { return errno })
			if try(func() { use.call(f.DB) }) == nil {
				t.Error("the call has succeeded")
			}
			f.wantFailed(t, errno.Error())
		}
	}, writes, otherUses)
}

func TestFreedSpaceLosesNothing(t *testing.T) {
	testcluster.Long(t)
	eachUse(t, func(t *testing.T, use diskUse) {
		f := openFaulty(t, use.kind, use.name, true, func() error { return syscall.ENOSPC })
		use.call(f.DB)
		checkpoint(t, f.DB, "second")
		err := readAll(open(t, f.options.FS, "second"), store.KindRecord, 5000)
		if assert.NoError(t, "read the checkpoint", err) {
			assert.Equal(t, "the disk is still full", f.armed.Load(), false)
			assert.Equal(t, "fatal failures", len(f.fatal), 0)
		}
	}, writes)
}

func TestHungDiskIsFatal(t *testing.T) {
	eachUse(t, func(t *testing.T, use diskUse) {
		woken, result, start := make(chan struct{}), make(chan error), time.Now()
		f := openFaulty(t, use.kind, use.name, false, func() error {
			<-woken
			return nil
		})
		go func() { result <- try(func() { use.call(f.DB) }) }()
		f.fatal <- <-f.fatal
		if took := time.Since(start); took < deadline || took > deadline+deadline/deadlineSlices {
			t.Errorf("reported after %s", took)
		}
		f.wantFailed(t, "the disk is not responding")
		_ = f.Close()
		if close(woken); <-result == nil {
			t.Error("the call has succeeded")
		}
	}, writes, otherUses)
}

// TestSlowDiskIsNotFatal has a disk on which a flush takes longer than the deadline, and so do a scan and one step of its reader.
func TestSlowDiskIsNotFatal(t *testing.T) {
	eachUse(t, func(t *testing.T, use diskUse) {
		f := openFaulty(t, use.kind, use.name, false, func() error {
			time.Sleep(deadline / 5)
			return nil
		})
		use.call(f.DB)
		if m := f.pebble.Metrics().MemTable; m.Size > 6*f.sizes.memtable {
			t.Errorf("commits have not waited for the disk: %+v", m)
		}
		f.Scan(nil, []byte{0xff}, false, func(_, _ []byte) bool {
			time.Sleep(2 * deadline)
			return false
		})
		if f.armed.Store(false); len(f.fatal) > 0 {
			t.Error(<-f.fatal)
		}
	}, map[string]diskUse{"commit": writes["write a table"], "scan": otherUses["scan"]})
}

// A frozen process sees one tick, however long it was frozen.
func TestOnlyTicksCountAgainstTheDeadline(t *testing.T) {
	t.Parallel()
	var hung error
	w := watch{deadline: time.Nanosecond, fail: func(err error) { hung = err }, armed: true}
	w.begin("read")
	time.Sleep(time.Millisecond)
	w.deadline = 0 // so that the test has the only timer
	for range deadlineSlices {
		w.tick()
	}
	if hung != nil {
		t.Fatal(hung)
	}
	if w.tick(); hung == nil {
		t.Error("the call is not reported")
	}
}

var errWrong = errors.New("a wrong answer")

// readAll reads the rows that fill has written, in both ways.
func readAll(d *DB, kind byte, n int) (err error) {
	defer store.Catch(&err)
	for i := range n {
		if got, _ := d.Get(row(kind, i)); !slices.Equal(got, value(i)) {
			return errWrong
		}
	}
	i := 0
	d.Scan([]byte{kind}, []byte{kind + 1}, false, func(key, got []byte) bool {
		if !slices.Equal(key, row(kind, i)) || !slices.Equal(got, value(i)) {
			err = errWrong
		}
		i++
		return true
	})
	if i != n {
		return errWrong
	}
	return err
}

func TestFlippedBitGivesNoWrongAnswer(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	const n, flips = 3, 300
	whole := vfs.NewCrashableMem()
	d := open(t, whole, "live")
	fill(d, store.KindKey, 0, n)
	checkpoint(t, d, "checkpoint")
	names, _ := whole.List("checkpoint")
	table := "checkpoint/" + names[slices.IndexFunc(names, Immutable)]
	in, _ := whole.Open(table)
	content, _ := io.ReadAll(in)
	rng, noticed := rand.New(rand.NewPCG(1, 2)), 0
	for i := range flips {
		// The filter, the index and the footer are at the end.
		at := len(content) - 1 - rng.IntN([]int{len(content), 1000, 100}[i%3])
		synctest.Test(t, func(t *testing.T) {
			fs, damaged := whole.CrashClone(vfs.CrashCloneCfg{}), slices.Clone(content)
			damaged[at] ^= 1 << rng.IntN(8)
			out, _ := fs.Create(table, vfs.WriteCategoryUnspecified)
			_, _ = out.Write(damaged)
			var fatal atomic.Bool
			d, err := Open("checkpoint", Options{FS: fs, Fatal: func(error) { fatal.Store(true) }})
			if err != nil {
				noticed++
				return
			}
			defer d.Close()
			err = readAll(d, store.KindKey, n)
			synctest.Wait()
			if errors.Is(err, errWrong) {
				t.Errorf("byte %d of %d: the damage reached the reader: %v", at, len(content), err)
			}
			if err != nil && !fatal.Load() {
				t.Errorf("byte %d of %d: the read failed without a call of Fatal: %v", at, len(content), err)
			}
			if err != nil {
				noticed++
			}
		})
	}
	if noticed < flips*3/4 {
		t.Errorf("only %d flips were noticed", noticed)
	}
}

// On a busy machine, Pebble's goroutine may begin a flush long after it is due.
func TestCommitsWaitForAFlushThatIsLate(t *testing.T) {
	t.Parallel()
	d := open(t, vfs.NewMem(), "live")
	fill(d, store.KindRecord, 0, 1)
	d.backlog.unflushed.Store(overdueMemtables*int64(d.sizes.memtable) + 1)
	if fill(d, store.KindRecord, 1, 2); d.Stats().Tables != 1 || d.backlog.unflushed.Load() > int64(d.sizes.memtable) {
		t.Errorf("%+v, and %d bytes wait", d.Stats(), d.backlog.unflushed.Load())
	}
}

func TestOpenWaitsForNoCompaction(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		o := (&DB{options: Options{FS: fs}, sizes: sizesFor(1)}).pebbleOptions()
		o.FS, o.Logger, o.EventListener, o.DisableAutomaticCompactions = fs, nil, nil, true
		overdue, err := pebble.Open("live", o)
		if err != nil {
			t.Fatal(err)
		}
		const tables = maxSmallTables
		for range tables {
			err = errors.Join(err, overdue.Set(row(store.KindKey, 0), value(0), pebble.NoSync), overdue.Flush())
		}
		if err := errors.Join(err, overdue.Close()); err != nil {
			t.Fatal(err)
		}
		const slow = time.Minute
		start := time.Now()
		d := open(t, errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpCreate && Immutable(op.Path) {
				time.Sleep(slow)
			}
			return nil
		})), "live")
		if took := time.Since(start); took >= slow || d.Stats().Tables != tables {
			t.Errorf("open after %s, with %+v", took, d.Stats())
		}
		if time.Sleep(2 * slow); d.Stats().Tables != 1 {
			t.Errorf("no compaction has followed: %+v", d.Stats())
		}
	})
}
