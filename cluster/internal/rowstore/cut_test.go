package rowstore

import (
	"bytes"
	"fmt"
	"io"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/syllecta/syllecta/fsm/store"
	"github.com/syllecta/syllecta/internal/assert"
)

// readResult returns the result of a read that has filled p.
type readResult func(p []byte) (int, error)

// scriptedFS lets a test decide how each read of a table ends. It delays a checkpoint into the directory "copy" until
// mayCheckpoint is closed.
type scriptedFS struct {
	vfs.FS
	result        atomic.Pointer[readResult] // nil lets all reads succeed
	mayCheckpoint chan struct{}
}

func (s *scriptedFS) script(result readResult) { s.result.Store(&result) }

// spoilRead gives the nth read from now this result, and lets all others succeed.
func (s *scriptedFS) spoilRead(n int64, result readResult) {
	var reads atomic.Int64
	s.script(func(p []byte) (int, error) {
		if reads.Add(1) == n {
			return result(p)
		}
		return len(p), nil
	})
}

func (s *scriptedFS) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	opened, err := s.FS.Open(name, options...)
	if err != nil || !Immutable(name) {
		return opened, err
	}
	return scriptedFile{opened, s}, nil
}

func (s *scriptedFS) Stat(name string) (vfs.FileInfo, error) {
	if name == "copy" { // the first step of Pebble's checkpoint
		<-s.mayCheckpoint
	}
	return s.FS.Stat(name)
}

type scriptedFile struct {
	vfs.File
	fs *scriptedFS
}

func (f scriptedFile) ReadAt(p []byte, at int64) (int, error) {
	n, err := f.File.ReadAt(p, at)
	result := f.fs.result.Load()
	if err != nil || result == nil {
		return n, err
	}
	return (*result)(p)
}

// A cutStore has the rows 0 ≤ i < cutRows, except for the deleted ones. Its cut removes the rows cutFrom ≤ i < cutTo.
const cutRows, cutFrom, cutTo = 200, 80, 120

func insideCut(i int) bool    { return cutFrom <= i && i < cutTo }
func deletedAtCut(i int) bool { return i%10 == 5 }

// cutStore is a store whose rows are in one table, and whose deletions are in another. So a cut that drops too much either
// loses rows or brings deleted ones back. The store has an open view, and a checkpoint that has passed its first checks.
type cutStore struct {
	*DB
	fs           *scriptedFS
	view         store.Reader
	checkpointed chan error
	fatal        chan error
}

func openCutStore(t *testing.T) *cutStore {
	var rows, deletions []store.Write
	for i := range cutRows {
		rows = append(rows, store.Write{Key: row(store.KindKey, i), Value: value(i)})
		if deletedAtCut(i) {
			deletions = append(deletions, store.Write{Key: row(store.KindKey, i), Deleted: true})
		}
	}
	disk := vfs.NewMem()
	first := open(t, disk, "first")
	first.Commit(rows, nil)
	first.flush()
	first.Commit(deletions, nil)
	checkpoint(t, first, "live")

	// A store that was just opened has an empty cache, so the cut must read from the disk.
	s := &cutStore{
		fs:           &scriptedFS{FS: disk, mayCheckpoint: make(chan struct{})},
		checkpointed: make(chan error, 1),
		fatal:        make(chan error, 1),
	}
	s.DB = openWith(t, "live", Options{FS: s.fs, Fatal: func(err error) { s.fatal <- err }})
	view, release := s.Freeze()
	t.Cleanup(release)
	s.view = view
	go func() {
		defer s.Hold()()
		s.checkpointed <- s.Checkpoint("copy")
	}()
	synctest.Wait()
	assert.Equal(t, "tables", s.Stats().Tables, 2)
	return s
}

func (s *cutStore) cut() error {
	return try(func() {
		s.enter(s.life)
		defer s.leave()
		(&round{DB: s.DB}).excise(row(store.KindKey, cutFrom), row(store.KindKey, cutTo))
	})
}

// finishCheckpoint lets the checkpoint continue, and returns its result.
func (s *cutStore) finishCheckpoint() error {
	close(s.fs.mayCheckpoint)
	return <-s.checkpointed
}

// readsAroundCut says what a reader returns for the rows outside the cut.
type readsAroundCut struct{ Lost, Undeleted, Refused int }

func readAroundCut(r store.Reader) (reads readsAroundCut) {
	for i := range cutRows {
		if insideCut(i) {
			continue
		}
		var got []byte
		var found bool
		err := try(func() { got, found = r.Get(row(store.KindKey, i)) })
		switch {
		case err != nil:
			reads.Refused++
		case deletedAtCut(i) && found:
			reads.Undeleted++
		case !deletedAtCut(i) && !bytes.Equal(got, value(i)):
			reads.Lost++
		}
	}
	return reads
}

// wantIntact checks that the view and the checkpoint have exactly the rows that they had before the cut.
func (s *cutStore) wantIntact(t *testing.T) {
	t.Helper()
	assert.Equal(t, "reads of the view", readAroundCut(s.view), readsAroundCut{})
	if assert.NoError(t, "checkpoint", s.finishCheckpoint()) {
		assert.Equal(t, "reads of the checkpoint", readAroundCut(open(t, s.fs.FS, "copy")), readsAroundCut{})
	}
	assert.Equal(t, "fatal failures", len(s.fatal), 0)
}

// wantStopped checks that the store has reported a failure with that text, and that no row leaves the store any more.
func (s *cutStore) wantStopped(t *testing.T, text string) {
	t.Helper()
	allRefused := readsAroundCut{Refused: cutRows - (cutTo - cutFrom)}
	assert.Equal(t, "reads of the store", readAroundCut(s.DB), allRefused)
	assert.Equal(t, "reads of the view", readAroundCut(s.view), allRefused)
	assert.ErrorContains(t, s.finishCheckpoint(), text)
	if assert.Equal(t, "fatal failures", len(s.fatal), 1) {
		assert.ErrorContains(t, <-s.fatal, text)
	}
}

// readsOfACut returns how often the cut reads from a healthy disk.
func readsOfACut(t *testing.T) int64 {
	var reads atomic.Int64
	var ofTheCut int64
	synctest.Test(t, func(t *testing.T) {
		s := openCutStore(t)
		s.fs.script(func(p []byte) (int, error) {
			reads.Add(1)
			return len(p), nil
		})
		assert.NoError(t, "cut", s.cut())
		ofTheCut = reads.Load()
		s.wantIntact(t)
	})
	return ofTheCut
}

// TestBadReadDuringACutStopsTheStore spoils each read of a cut in turn. All other reads succeed.
func TestBadReadDuringACutStopsTheStore(t *testing.T) {
	t.Parallel()
	faults := map[string]struct {
		result readResult
		text   string
	}{
		"I/O error":  {func([]byte) (int, error) { return 0, syscall.EIO }, syscall.EIO.Error()},
		"short read": {func(p []byte) (int, error) { return len(p) / 2, io.EOF }, "is damaged"},
		"flipped bits": {func(p []byte) (int, error) {
			p[len(p)/2] ^= 0xff
			return len(p), nil
		}, "checksum mismatch"},
		"zeros": {func(p []byte) (int, error) {
			clear(p)
			return len(p), nil
		}, "checksum mismatch"},
	}
	allReads := readsOfACut(t)
	assert.AtLeast(t, "reads of a cut", allReads, 3) // a block for each side of the rows, and one for the deletions
	for name, fault := range faults {
		for badRead := int64(1); badRead <= allReads; badRead++ {
			t.Run(fmt.Sprintf("%s in read %d", name, badRead), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := openCutStore(t)
					s.fs.spoilRead(badRead, fault.result)
					assert.ErrorContains(t, s.cut(), fault.text)
					s.wantStopped(t, fault.text)
				})
			})
		}
	}
}

// TestCloseDuringACutLosesNothing closes the store while its cut waits for a block that the view is loading.
func TestCloseDuringACutLosesNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := openCutStore(t)
		loaded := make(chan struct{})
		var delayed atomic.Bool
		s.fs.script(func(p []byte) (int, error) {
			holdsRows := len(p) > len(value(0))*2
			if holdsRows && !delayed.Swap(true) {
				<-loaded
			}
			return len(p), nil
		})
		go s.view.Get(row(store.KindKey, cutTo))
		synctest.Wait()
		cutEnded := make(chan error, 1)
		go func() { cutEnded <- s.cut() }()
		synctest.Wait()
		assert.Equal(t, "cuts that did not wait for the block", len(cutEnded), 0)

		assert.NoError(t, "close", s.Close())
		synctest.Wait()
		close(loaded)
		assert.ErrorIs(t, "cut", <-cutEnded, ErrClosed)
		s.wantIntact(t)
	})
}
