package rowstore

import (
	"errors"
	"hash/crc32"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/syllecta/syllecta/fsm/store"
)

// openOnDisk returns a store with a table in a real directory, and the channel of its failure.
func openOnDisk(t *testing.T) (d *DB, dir string, fatal chan error) {
	dir, fatal = filepath.Join(t.TempDir(), "live"), make(chan error, 1)
	d = openWith(t, dir, Options{Fatal: func(err error) { fatal <- err }})
	fill(d, store.KindRecord, 0, 10)
	d.flush()
	return d, dir, fatal
}

func onlyFile(t *testing.T, dir, pattern string) (path string, content []byte) {
	t.Helper()
	paths, _ := filepath.Glob(filepath.Join(dir, pattern))
	if len(paths) != 1 {
		t.Fatalf("%s matches %v", pattern, paths)
	}
	content, err := os.ReadFile(paths[0])
	if err != nil {
		t.Fatal(err)
	}
	return paths[0], content
}

func TestChecksumOutlivesItsTableOnlyWhileKept(t *testing.T) {
	t.Parallel()
	d, dir, _ := openOnDisk(t)
	path, content := onlyFile(t, dir, "*.sst")
	release := d.KeepChecksums()
	if err := d.inventory.Remove(path); err != nil {
		t.Fatal(err)
	}
	if got, _ := d.Checksum(filepath.Base(path)); got != (Checksum{int64(len(content)), crc32.Checksum(content, castagnoli)}) {
		t.Errorf("%+v for %d bytes", got, len(content))
	}
	release()
	if _, ok := d.Checksum(filepath.Base(path)); ok {
		t.Error("the checksum stays")
	}
}

func TestDamagedLiveFileIsFatal(t *testing.T) {
	t.Parallel()
	flip := func(path string, b []byte) error { b[len(b)/2] ^= 1; return os.WriteFile(path, b, 0o600) }
	empty := func(path string, _ []byte) error { return os.Truncate(path, 0) }
	remove := func(path string, _ []byte) error { return os.Remove(path) }
	for name, c := range map[string]struct {
		pattern    string
		damage     func(string, []byte) error
		checkpoint bool // only a checkpoint finds it
	}{
		"flipped MANIFEST": {"MANIFEST*", flip, true}, "empty MANIFEST": {"MANIFEST*", empty, true},
		"flipped OPTIONS": {"OPTIONS*", flip, true}, "no table for a checkpoint": {"*.sst", remove, true},
		"no MANIFEST": {"MANIFEST*", remove, false}, "no table": {"*.sst", remove, false}, "empty table": {"*.sst", empty, false},
	} {
		t.Run(name, func(t *testing.T) {
			d, dir, fatal := openOnDisk(t)
			if d.CheckFiles(); len(fatal) > 0 {
				t.Fatal(<-fatal)
			}
			path, content := onlyFile(t, dir, c.pattern)
			if err := c.damage(path, content); err != nil {
				t.Fatal(err)
			}
			if !c.checkpoint {
				d.CheckFiles()
			} else if err := d.Checkpoint(dir + "-checkpoint"); !errors.As(err, new(store.Failure)) {
				t.Fatalf("the checkpoint returns %v", err)
			}
			if err := <-fatal; !strings.Contains(err.Error(), path) {
				t.Error(err)
			}
		})
	}
}

// Every operation takes nearly the whole deadline, so that any two of them take longer.
func TestDeadlineIsForEachOperation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var slow atomic.Bool
		disk := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(errorfs.Op) error {
			if slow.Load() {
				time.Sleep(deadline * 9 / 10)
			}
			return nil
		}))
		d := openWith(t, "live", Options{FS: disk, Deadline: deadline, Fatal: func(err error) { t.Errorf("fatal: %v", err) }})
		fill(d, store.KindRecord, 0, 100)
		checkpoint(t, d, "first")
		synctest.Wait()
		slow.Store(true)
		defer slow.Store(false)
		if err := readAll(d, store.KindRecord, 100); err != nil {
			t.Error(err)
		}
		checkpoint(t, d, "second")
	})
}

func TestOpenTablesFollowTheLimit(t *testing.T) {
	t.Parallel()
	for limit, want := range map[int]int{32: 4, 1024: 64, 65536: 990} {
		if got := openTables(limit); got != want {
			t.Errorf("%d tables of %d files, want %d", got, limit, want)
		}
	}
}
