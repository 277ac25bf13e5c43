package logstore

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/internal/assert"
)

// guardedLog is an open store whose guard checks its files.
type guardedLog struct {
	Store
	logs   *Logs
	stable *Stable
	fatals fatals
	last   uint64
}

func openGuarded(t testing.TB, dir, kind string, deadline time.Duration, segmentBytes int) *guardedLog {
	t.Helper()
	store, err := openTestStore(dir, kind, segmentBytes)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	g := &guardedLog{Store: store}
	g.logs, g.stable = Guard{
		Deadline: deadline, Fatal: g.fatals.report, CheckFiles: func() error { return store.CheckFiles(false) },
	}.Watch(store, store)
	return g
}

func (g *guardedLog) append(count int) error {
	for range count {
		g.last++
		if err := g.logs.StoreLog(&raft.Log{Index: g.last, Term: 1, Data: make([]byte, 1000)}); err != nil {
			return err
		}
	}
	return nil
}

func TestLostFileEndsWritesAndVotes(t *testing.T) {
	t.Parallel()
	overwrite := func(path string, older []byte) error { return os.WriteFile(path, older, 0o600) }
	losses := map[string]func(path string, older []byte) error{
		"deleted":     func(path string, _ []byte) error { return os.Remove(path) },
		"emptied":     func(path string, _ []byte) error { return os.Truncate(path, 0) },
		"overwritten": overwrite,
		"replaced":    func(path string, older []byte) error { return errors.Join(os.Remove(path), overwrite(path, older)) },
	}
	for _, file := range []struct {
		name, kind, pattern string
		at                  int  // among the matches
		inUse               bool // the next write notices any loss
	}{
		{"bolt", Bolt, BoltFile, 0, true},
		{"last segment", WAL, "wal/*.wal", 1, true},
		{"full segment", WAL, "wal/*.wal", 0, false},
		{"meta", WAL, "wal/" + walMetaFile, 0, false},
	} {
		for name, lose := range losses {
			t.Run(file.name+" "+name, func(t *testing.T) {
				dir := t.TempDir()
				g := openGuarded(t, dir, file.kind, time.Hour, 8<<10)
				assert.Must(t, g.append(1+9*file.at))
				all, _ := filepath.Glob(filepath.Join(dir, file.pattern))
				path := all[file.at]
				older, err := os.ReadFile(path)
				assert.Must(t, errors.Join(err, g.append(10-9*file.at), g.stable.SetUint64([]byte("CurrentTerm"), 1), g.CheckFiles(true)))
				assert.Must(t, lose(path, older))
				if file.inUse {
					if err := g.append(1); !errors.Is(err, ErrLost) {
						t.Errorf("an entry: %v", err)
					}
				} else if err := g.CheckFiles(true); !errors.Is(err, ErrLost) || !strings.Contains(err.Error(), path) {
					t.Errorf("the check: %v", err)
				}
				if file.name != "full segment" {
					if err := g.stable.SetUint64([]byte("LastVoteTerm"), 1); !errors.Is(err, ErrLost) {
						t.Errorf("a vote: %v", err)
					}
				}
			})
		}
	}
}

func TestCompactionLosesNoFile(t *testing.T) {
	t.Parallel()
	for _, kind := range storeKinds {
		g := openGuarded(t, t.TempDir(), kind, time.Hour, 4<<10)
		done, checked := make(chan struct{}), make(chan error, 1)
		go func() {
			defer close(checked)
			for {
				select {
				case <-done:
					return
				case <-time.After(100 * time.Microsecond):
				}
				if err := g.CheckFiles(true); err != nil {
					checked <- err
					return
				}
			}
		}()
		for range 5 {
			if err := errors.Join(g.append(12), g.logs.DeleteRange(1, g.last-4), g.logs.DeleteRange(g.last, g.last)); err != nil {
				t.Error(err)
			}
			g.last--
		}
		close(done)
		if err := <-checked; err != nil {
			t.Errorf("%s: %v", kind, err)
		}
	}
}

// BenchmarkQuickCheck measures what the check of the log's files adds to a commit.
func BenchmarkQuickCheck(b *testing.B) {
	g := openGuarded(b, b.TempDir(), WAL, time.Hour, testSegmentBytes)
	err := g.append(1)
	for b.Loop() {
		err = errors.Join(err, g.CheckFiles(false))
	}
	if err != nil {
		b.Fatal(err)
	}
}

// No name changes, so the node makes no check after these writes.
func TestWriteFindsAnEmptiedSegment(t *testing.T) {
	t.Parallel()
	for written := range 2 {
		dir := t.TempDir()
		g := openGuarded(t, dir, WAL, time.Hour, 8<<10)
		g.logs.guard.CheckFiles = nil
		if err := errors.Join(g.append(written), os.Truncate(filepath.Join(dir, WALDir, segmentsIn(t, dir)[0]), 0)); err != nil {
			t.Fatal(err)
		}
		if err := g.append(1); !errors.Is(err, ErrLost) {
			t.Errorf("after %d entries: %v", written, err)
		}
	}
}
