package logstore

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

// A write behind a full segment waits for the rotation. Each operation of both takes nearly the whole deadline.
func TestDeadlineIsForEachOperation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const deadline = 4 * time.Second
		g := openGuarded(t, t.TempDir(), WAL, deadline, 4<<10)
		// A goroutine that waits for a mutex of raft-wal would stop the test's clock. So the test runs the rotation's steps itself.
		wal := g.Store.(*walStore)
		wal.watchOperations(func(what, file string) func() {
			end := g.logs.operation(what, file)
			time.Sleep(deadline * 9 / 10)
			return end
		})
		defer wal.watchOperations(g.logs.operation)
		start := time.Now()
		err := g.logs.write("rotate", func() error {
			next := *wal.meta.tail()
			next.ID++
			return errors.Join(wal.meta.makeSegment(&next), wal.meta.put(walStableKey, wal.meta.stable), g.append(1))
		})
		if g.fatals.none(t); err != nil || time.Since(start) < 6*deadline {
			t.Errorf("%v after %s", err, time.Since(start))
		}
	})
}

func TestHungOperationIsFatalWhileOthersEnd(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := &fatals{}
		w := &watch{guard: Guard{Deadline: 4 * time.Second, Fatal: f.report}}
		call, end := w.begin("write entries"), w.operation("flush a segment", "")
		for range 5 {
			time.Sleep(time.Second)
			w.operation("read a segment", "")()
		}
		f.only(t, "did not flush a segment", "the disk is not responding")
		end()
		_ = w.end(call, nil)
	})
}

func TestEachFlushOfABoltCommitHasTheDeadline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const deadline = 4 * time.Second
		f, path := &fatals{}, filepath.Join(t.TempDir(), BoltFile)
		w := &watch{guard: Guard{Deadline: deadline, Fatal: f.report}}
		call, end := w.begin("write entries"), w.operation("commit", path)
		for range 3 {
			if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Chtimes(path, time.Now(), time.Now())); err != nil {
				t.Fatal(err)
			}
			time.Sleep(deadline * 95 / 100)
		}
		f.none(t)
		time.Sleep(deadline / 3)
		f.only(t, "did not commit", "the disk is not responding")
		end()
		_ = w.end(call, nil)
	})
}
