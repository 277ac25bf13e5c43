package logstore

import (
	"fmt"
	"io/fs"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/syllecta/syllecta/internal/assert"
)

// TestStoreHangAmongOthers: a call that hangs is noticed, at most a slice late, while others come and go.
func TestStoreHangAmongOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const deadline, slice = 5 * time.Second, 5 * time.Second / deadlineSlices
		f := &fatals{}
		g := &watch{guard: Guard{Deadline: deadline, Fatal: f.report}}
		stop, stopped := make(chan struct{}), make(chan struct{})
		go func() {
			defer close(stopped)
			for {
				call := g.begin("do something else")
				time.Sleep(slice / 3)
				_ = g.end(call, nil)
				select {
				case <-stop:
					return
				default:
				}
			}
		}()
		time.Sleep(slice / 2) // in the middle of one
		hung := g.begin("write entries")
		time.Sleep(deadline - 1)
		f.none(t)
		time.Sleep(slice + 2)
		f.only(t, "did not write entries", "within 5s")
		_ = g.end(hung, nil)
		close(stop)
		<-stopped
		time.Sleep(2 * deadline)
		f.only(t) // nothing runs, nothing is reported
		g.mu.Lock()
		defer g.mu.Unlock()
		if len(g.running) != 2 || g.armed {
			t.Errorf("%d places, armed %v", len(g.running), g.armed)
		}
	})
}

// pieceStore is a store in memory that deletes three indexes at once, and notes what it deletes.
type pieceStore struct {
	*raft.InmemStore
	deleted []string
}

func (*pieceStore) deletedAtOnce() uint64 { return 3 }

func (s *pieceStore) DeleteRange(lo, hi uint64) error {
	s.deleted = append(s.deleted, fmt.Sprintf("%d-%d", lo, hi))
	return s.InmemStore.DeleteRange(lo, hi)
}

// TestDeletePiecemeal: the first entries go from the first one on and the last ones from the last one on, so that the log
// never has a gap.
func TestDeletePiecemeal(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		lo, hi uint64
		want   []string
	}{
		{11, 11, []string{"11-11"}},
		{11, 13, []string{"11-13"}},
		{11, 18, []string{"11-13", "14-16", "17-18"}},
		{1, 12, []string{"11-12"}}, // nothing lies before the first
		{1, 9, nil},
		{20, 20, []string{"20-20"}},
		{13, 20, []string{"18-20", "15-17", "13-14"}},
		{15, 30, []string{"18-20", "15-17"}}, // nor behind the last
		{11, 20, []string{"18-20", "15-17", "12-14", "11-11"}},
	} {
		store := &pieceStore{InmemStore: raft.NewInmemStore()}
		for index := uint64(11); index <= 20; index++ {
			if err := store.StoreLog(&raft.Log{Index: index}); err != nil {
				t.Fatal(err)
			}
		}
		if err := guardedBy(t, store).DeleteRange(c.lo, c.hi); err != nil {
			t.Errorf("%d to %d: %v", c.lo, c.hi, err)
		}
		if !reflect.DeepEqual(store.deleted, c.want) {
			t.Errorf("%d to %d: deleted %v, want %v", c.lo, c.hi, store.deleted, c.want)
		}
		for index := uint64(11); index <= 20; index++ {
			gone := store.GetLog(index, &raft.Log{}) != nil
			if want := c.lo <= index && index <= c.hi; gone != want {
				t.Errorf("%d to %d: entry %d is gone: %t", c.lo, c.hi, index, gone)
			}
		}
	}
}

// fullStore has no space until room is made, if that helps.
type fullStore struct {
	brokenStore
	calls int
}

func (s *fullStore) StoreLogs([]*raft.Log) error { s.calls++; return s.err }
func (s *fullStore) Set([]byte, []byte) error    { s.calls++; return s.err }
func (s *fullStore) SetUint64([]byte, uint64) error {
	s.calls++
	return s.err
}
func (s *fullStore) DeleteRange(uint64, uint64) error { s.calls++; return s.err }

// TestWriteWithoutSpace: only a write that surely left nothing behind is repeated, once.
func TestWriteWithoutSpace(t *testing.T) {
	t.Parallel()
	write := func(err error) error { return &fs.PathError{Op: "write", Path: "raft.db", Err: err} }
	for _, c := range []struct {
		name  string
		err   error
		helps bool // making room
		calls int
		fatal bool
	}{
		{"full, room found", write(unix.ENOSPC), true, 2, false},
		{"quota, room found", write(unix.EDQUOT), true, 2, false},
		{"full, no room", write(unix.ENOSPC), false, 2, true},
		{"full, only seen by a flush", unix.ENOSPC, true, 1, true},
		{"full, seen by a sync of the file", &fs.PathError{Op: "sync", Path: "raft.db", Err: unix.ENOSPC}, true, 1, true},
		{"broken", write(unix.EIO), true, 1, true},
	} {
		for name, call := range storeCalls {
			if !strings.HasPrefix(name, "write") && !strings.HasPrefix(name, "set") && name != "delete" {
				continue
			}
			store := &fullStore{brokenStore: brokenStore{err: c.err}}
			f := &fatals{}
			rooms := 0
			g := Guard{Deadline: time.Hour, Fatal: f.report, FreeSpace: func() {
				if rooms++; c.helps {
					store.err = nil
				}
			}}
			err := call(g.Watch(store, store))
			what := c.name + ", " + name
			assert.Equal(t, what+": calls of the store", store.calls, c.calls)
			assert.Equal(t, what+": calls of FreeSpace", rooms, c.calls-1)
			if c.fatal {
				assert.NotEqual(t, what+": error", err, nil)
				f.only(t, "unknown")
			} else {
				assert.NoError(t, what, err)
				f.none(t)
			}
		}
	}
}
