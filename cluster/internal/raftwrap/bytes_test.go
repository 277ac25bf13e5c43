package raftwrap

import (
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// logOf returns a log with entries of one size, from the index 1 on.
func logOf(t *testing.T, count, entryBytes int) *raft.InmemStore {
	t.Helper()
	store := raft.NewInmemStore()
	data := make([]byte, entryBytes)
	for i := range count {
		if err := store.StoreLog(&raft.Log{Index: uint64(i + 1), Term: 1, Data: data}); err != nil {
			t.Fatal(err)
		}
	}
	return store
}

func TestRequestIsFilled(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		stored, entryBytes int
		lastIndex          uint64
		want               int
	}{
		"small entries":                       {200, 100, 200, MaxAppendEntries},
		"large entries":                       {200, 1 << 20, 200, 4},
		"an entry above the limit":            {200, 8 << 20, 200, 1},
		"entries that raft has not counted":   {200, 100, 3, 3},
		"an entry that is missing in the log": {5, 100, 200, 5},
	} {
		t.Run(name, func(t *testing.T) {
			log := logOf(t, c.stored, c.entryBytes)
			first := new(raft.Log)
			if err := log.GetLog(1, first); err != nil {
				t.Fatal(err)
			}
			entries := fill([]*raft.Log{first}, log, c.lastIndex)
			if len(entries) != c.want {
				t.Errorf("got %d entries, want %d", len(entries), c.want)
			}
			for i, entry := range entries {
				if entry.Index != uint64(i+1) {
					t.Errorf("entry %d has the index %d", i+1, entry.Index)
				}
			}
		})
	}
}

// slowMachine takes a second for each entry.
type slowMachine struct {
	raft.MockFSM
	applied atomic.Uint64
}

func (m *slowMachine) Apply(log *raft.Log) any {
	time.Sleep(time.Second)
	m.applied.Store(log.Index)
	return nil
}

// readLog remembers the highest committed entry that it has returned to raft.
type readLog struct {
	raft.LogStore
	running *atomic.Pointer[raft.Raft]
	highest atomic.Uint64
}

func (l *readLog) GetLog(index uint64, log *raft.Log) error {
	err := l.LogStore.GetLog(index, log)
	if r := l.running.Load(); r != nil && index <= r.CommitIndex() {
		l.highest.Store(max(l.highest.Load(), index))
	}
	return err
}

// TestBacklogIsBoundedInBytes starts a real raft on a long log of large entries, which all become committed at once.
func TestBacklogIsBoundedInBytes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const entries, entryBytes = 100, 2 << 20
		store := logOf(t, entries, entryBytes)
		members := raft.Configuration{Servers: []raft.Server{{ID: "n0", Address: "n0"}}}
		if err := store.StoreLog(&raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(members)}); err != nil {
			t.Fatal(err)
		}
		if err := store.StoreLog(&raft.Log{Index: entries, Term: 1}); err != nil { // the store's last index is the last one written
			t.Fatal(err)
		}
		cfg := raft.DefaultConfig()
		cfg.LocalID = "n0"
		cfg.LogOutput = io.Discard
		cfg.MaxAppendEntries = RaftBatchEntries
		var running atomic.Pointer[raft.Raft]
		backlog := NewBacklog(store, running.Load)
		read := &readLog{LogStore: backlog, running: &running}
		machine := new(slowMachine)
		_, transport := raft.NewInmemTransport("n0")
		node, err := raft.NewRaft(cfg, backlog.Watch(machine), read, store, raft.NewInmemSnapshotStore(), transport)
		if err != nil {
			t.Fatal(err)
		}
		running.Store(node)

		for machine.applied.Load() < entries/2 {
			time.Sleep(time.Second)
			synctest.Wait()
			const most = maxBacklogBytes/entryBytes + 1 // the first entry is no command
			if held := read.highest.Load() - machine.applied.Load(); held > most {
				t.Errorf("raft holds %d entries, want at most %d", held, most)
				break
			}
		}
		// Raft waits for the backlog now, and must shut down all the same.
		shutdown := node.Shutdown()
		backlog.Close()
		if err := shutdown.Error(); err != nil {
			t.Error(err)
		}
	})
}

// TestBacklogDelaysOnlyNewCommittedEntries: synctest fails the test if one of the reads waits, because nothing is ever applied.
func TestBacklogDelaysOnlyNewCommittedEntries(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const queued, committed = 2, 10
		backlog := newBacklog(logOf(t, 20, maxBacklogBytes), func() (uint64, uint64) { return queued, committed })
		read := func(index uint64) {
			if err := backlog.GetLog(index, new(raft.Log)); err != nil {
				t.Error(err)
			}
		}
		read(9) // a leader's replication runs ahead
		read(5) // fills the backlog
		for _, index := range []uint64{1, queued, 5, committed + 1} {
			read(index)
		}

		var done atomic.Bool
		go func() {
			read(6)
			done.Store(true)
		}()
		synctest.Wait()
		if done.Load() {
			t.Error("the next committed entry was read although the backlog is full")
		}
		backlog.applied(5)
		synctest.Wait()
		if !done.Load() {
			t.Error("the next committed entry still waits although no entry is before it")
		}
	})
}
