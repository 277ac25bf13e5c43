package rowstore

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/syllecta/syllecta/fsm/store"
	"github.com/syllecta/syllecta/internal/assert"
)

const deadline, testMemtable = 10 * time.Second, 512 << 10

// open returns a store with the smallest memtables, which must not fail.
func open(t *testing.T, fs vfs.FS, dir string) *DB {
	t.Helper()
	return openWith(t, dir, Options{FS: fs, Fatal: func(err error) { t.Errorf("fatal: %v", err) }})
}

func openWith(t *testing.T, dir string, o Options) *DB {
	t.Helper()
	o.MemoryBudget, o.memtable = 1, testMemtable
	d, err := Open(dir, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = d.Close()
		<-d.Closed()
	})
	return d
}

func row(kind byte, i int) []byte { return fmt.Appendf(nil, "%c%06d", kind, i) }

func value(i int) []byte { return noise(rand.New(rand.NewPCG(uint64(i), 0)), 1000) }

// fill commits the rows of a kind with from ≤ i < to.
func fill(d *DB, kind byte, from, to int) {
	for i := from; i < to; i++ {
		d.Commit([]store.Write{{Key: row(kind, i), Value: value(i)}}, nil)
	}
}

func try(f func()) (err error) {
	defer store.Catch(&err)
	f()
	return nil
}

func checkpoint(t *testing.T, d *DB, dir string) {
	t.Helper()
	defer d.Hold()()
	if err := d.Checkpoint(dir); err != nil {
		t.Fatal(err)
	}
}

func TestCheckpointsShareTables(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	d := open(t, nil, filepath.Join(dir, "live"))
	fill(d, store.KindKey, 0, 10)
	fill(d, store.KindRecord, 0, 10)
	checkpoint(t, d, filepath.Join(dir, "a"))
	checkpoint(t, d, filepath.Join(dir, "b"))
	files, _ := os.ReadDir(filepath.Join(dir, "a"))
	tables := int64(0)
	for _, f := range files {
		a, _ := f.Info()
		b, _ := os.Stat(filepath.Join(dir, "b", f.Name()))
		if os.SameFile(a, b) != Immutable(f.Name()) {
			t.Errorf("%s is shared: %t", f.Name(), os.SameFile(a, b))
		}
		if Immutable(f.Name()) {
			tables++
		}
	}
	s := d.Stats()
	assert.Equal(t, "table files, one for each kind", tables, 2)
	assert.Equal(t, "Tables", s.Tables, tables)
	assert.AtLeast(t, "DiskBytes", s.DiskBytes, 20_000)
	assert.AtLeast(t, "WrittenBytes", s.WrittenBytes, 20_000)
	if err := d.Checkpoint(filepath.Join(dir, "a")); !errors.Is(err, os.ErrExist) {
		t.Errorf("a checkpoint over another: %v", err)
	}
	if _, ok := d.Get(row(store.KindKey, 1)); !ok {
		t.Error("the store has not survived that")
	}
}

func TestReadyWaitsOnceTooMuchIsPending(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := open(t, vfs.NewMem(), "live")
		first, second := d.Hold(), d.Hold()
		if d.Ready(maxPendingBytes - 1) {
			t.Fatal("ready while held")
		}
		ready := make(chan bool, 1)
		go func() { ready <- d.Ready(maxPendingBytes) }()
		first()
		first()
		if synctest.Wait(); len(ready) > 0 {
			t.Fatal("it has not waited for the second hold")
		}
		if second(); !<-ready {
			t.Fatal("not ready after the release")
		}
		d.Hold()
		time.AfterFunc(time.Hour, func() { _ = d.Close() })
		if err := try(func() { d.Ready(maxPendingBytes) }); !errors.Is(err, ErrClosed) {
			t.Errorf("the wait ended with %v", err)
		}
	})
}

func TestViewOutlivesClose(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := open(t, vfs.NewMem(), "live")
		key := row(store.KindRecord, 1)
		fill(d, store.KindRecord, 0, 2000)
		d.Get(key)
		view, release := d.Freeze()
		_ = d.Close()
		late, releaseLate := d.Freeze()
		releaseLate()
		for name, call := range map[string]func(){
			"Get":    func() { d.Get(key) },
			"Scan":   func() { d.Scan(nil, key, false, nil) },
			"Commit": func() { d.Commit(nil, nil) },
			"Freeze": func() { late.Get(key) },
		} {
			if err := try(call); !errors.Is(err, ErrClosed) {
				t.Errorf("%s after Close: %v", name, err)
			}
		}
		time.Sleep(time.Hour)
		if got, _ := view.Get(key); string(got) != string(value(1)) {
			t.Error("the view has lost its row")
		}
		release()
		release()
		<-d.Closed()
		if err := try(func() { view.Get(key) }); !errors.Is(err, ErrClosed) {
			t.Errorf("a released view: %v", err)
		}
	})
}

func TestIdleStoreGivesDroppedDiskBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		d := open(t, fs, "live")
		const n, kept, step = 5000, 50, 10
		fill(d, store.KindRecord, 0, n)
		checkpoint(t, d, "checkpoint")
		_, release := d.Freeze()
		for i := 0; i < n-kept; i += step {
			d.Commit(nil, []store.Range{{From: row(store.KindRecord, i), To: row(store.KindRecord, i+step)}})
		}
		time.Sleep(2 * reclaimDelay)
		release()
		time.Sleep(2 * reclaimDelay)
		names, _ := fs.List("live")
		var size int64
		for _, name := range names {
			if info, err := fs.Stat("live/" + name); err == nil {
				size += info.Size()
			}
		}
		if _, ok := d.Get(row(store.KindRecord, n-kept)); !ok || size > 2*kept*1000 {
			t.Errorf("%d rows take %d bytes; the first is there: %t", kept, size, ok)
		}
	})
}

func TestOnlyCompactionsCutCellsAndFew(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := open(t, vfs.NewMem(), "live")
		at := func(cell uint64) []byte {
			return append(binary.BigEndian.AppendUint64([]byte{store.KindRecord}, cell<<cellBits[store.KindRecord]), 1)
		}
		wantTables := func(least, most int64) {
			t.Helper()
			if synctest.Wait(); d.Stats().Tables < least || d.Stats().Tables > most {
				t.Fatalf("%d tables, want %d to %d", d.Stats().Tables, least, most)
			}
		}
		compact := func() { d.must("compact", d.pebble.Compact(t.Context(), at(0), at(9000), false)) }
		for flushes := range int64(2) {
			d.Commit([]store.Write{{Key: at(2000)}, {Key: at(2040)}, {Key: at(2300)}}, nil)
			d.flush()
			wantTables(flushes+1, flushes+1)
		}
		compact()
		wantTables(3, 3)
		_, release := d.Freeze() // keeps the dropped range in the tables
		defer release()
		d.Commit(nil, []store.Range{{From: at(0), To: at(2001)}})
		compact()
		wantTables(3, 20)
	})
}

func TestRecentRowsAreBoundedAndCurrent(t *testing.T) {
	t.Parallel()
	d := open(t, vfs.NewMem(), "live")
	const n = 2000
	fill(d, store.KindRecord, 0, n)
	var readers sync.WaitGroup
	for range 4 {
		readers.Go(func() {
			for i := range 2 * n {
				got, ok := d.Get(row(store.KindRecord, i))
				if ok != (i < n) {
					t.Errorf("row %d: found = %t, want %t", i, ok, i < n)
				} else if ok && string(got) != string(value(i)) {
					t.Errorf("row %d = %.40q, want %.40q", i, got, value(i))
				}
			}
		})
	}
	readers.Wait()
	size := 0
	for i := range d.recent.shards {
		for _, rows := range []map[string]recentRow{d.recent.shards[i].young, d.recent.shards[i].old} {
			for key, r := range rows {
				size += recentRowBytes + len(key) + len(r.value)
			}
		}
	}
	if size > d.sizes.recent {
		t.Errorf("%d bytes are cached, want at most %d", size, d.sizes.recent)
	}
	key := row(store.KindRecord, 0)
	first, _ := d.Get(key)
	if second, _ := d.Get(key); &first[0] != &second[0] {
		t.Error("the row was read twice")
	}
	d.Commit(nil, []store.Range{{From: key, To: row(store.KindRecord, 1)}})
	if _, ok := d.Get(key); ok {
		t.Error("a dropped row is still there")
	}
}

func TestReadBesideACommitIsNotRemembered(t *testing.T) {
	t.Parallel()
	d, key := open(t, vfs.NewMem(), "live"), row(store.KindKey, 0)
	var readers sync.WaitGroup
	defer readers.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for range 3 {
		readers.Go(func() {
			for ; ctx.Err() == nil; runtime.Gosched() {
				d.Get(key)
			}
		})
	}
	for i := range 20_000 {
		want, dropped := binary.AppendUvarint(nil, uint64(i)), []store.Range(nil)
		if i%1_000 == 999 {
			dropped = []store.Range{{From: key, To: row(store.KindKey, 1)}}
		}
		d.Commit([]store.Write{{Key: key, Value: want}}, dropped)
		got, ok := d.Get(key)
		if ok != (dropped == nil) {
			t.Fatalf("after commit %d: found = %t, want %t", i, ok, dropped == nil)
		}
		if ok && !bytes.Equal(got, want) {
			t.Fatalf("after commit %d: value = %v, want %v", i, got, want)
		}
	}
}
