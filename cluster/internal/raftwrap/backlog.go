package raftwrap

import (
	"maps"
	"sync"

	"github.com/hashicorp/raft"
)

// maxBacklogBytes is the size at which the backlog is full. Raft must then wait before it can queue another entry for the
// state machine.
const maxBacklogBytes = 16 << 20

// Backlog limits the bytes of the committed entries that wait in memory for the state machine. Raft (1.8.0) reads each of them
// from the log before it queues the entry, and GetLog delays that read while the backlog is full. Raft's main goroutine then
// blocks, as it does when its own queue is full. So a follower that catches up accepts entries only as fast as it applies them.
//
// The wait always ends, because a read waits only for entries with a lower index. Raft has already queued those entries, since
// it queues each entry before it reads the next one (see RaftBatchEntries), and the state machine applies them in that order.
//
// Two cases are special on a leader. First, replication may read a committed entry before the main goroutine does, and then that
// earlier read adds the entry to the backlog. Second, raft does not read the entries that the leader has proposed itself, so the
// backlog misses them. That is harmless, because only one such entry is in flight at a time.
//
// mu guards the fields below it. It is not held while the log is read or an entry is applied.
type Backlog struct {
	raft.LogStore
	// progress returns the index of the last entry that raft has queued for the state machine, and the index of the last
	// committed entry.
	progress func() (queued, committed uint64)

	mu          sync.Mutex
	shrunk      *sync.Cond       // broadcast after each applied entry, and by Close
	waiting     map[uint64]int64 // the bytes of each entry that was read, by its index; all indexes are above lastApplied
	lastApplied uint64
	closed      bool
}

// NewBacklog wraps a log. Only raft may use the wrapper. The function running must return nil until raft has started.
func NewBacklog(log raft.LogStore, running func() *raft.Raft) *Backlog {
	return newBacklog(log, func() (queued, committed uint64) {
		r := running()
		if r == nil {
			return 0, 0
		}
		return r.AppliedIndex(), r.CommitIndex()
	})
}

func newBacklog(log raft.LogStore, progress func() (queued, committed uint64)) *Backlog {
	b := &Backlog{LogStore: log, progress: progress, waiting: make(map[uint64]int64)}
	b.shrunk = sync.NewCond(&b.mu)
	return b
}

// GetLog implements raft.LogStore.
func (b *Backlog) GetLog(index uint64, log *raft.Log) error {
	if err := b.LogStore.GetLog(index, log); err != nil {
		return err
	}
	queued, committed := b.progress()
	forStateMachine := log.Type == raft.LogCommand && queued < index && index <= committed
	if forStateMachine {
		b.admit(index, EntryBytes(log))
	}
	return nil
}

// admit waits until the entries before index no longer fill the backlog, and then adds the entry at index to the backlog.
func (b *Backlog) admit(index uint64, bytes int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for !b.closed && b.bytesBefore(index) >= maxBacklogBytes {
		b.shrunk.Wait()
	}
	if index > b.lastApplied {
		b.waiting[index] = bytes
	}
}

// bytesBefore returns the size of the waiting entries before an index. The caller holds mu. The loop is short, because raft's own
// queue holds only 128 entries.
func (b *Backlog) bytesBefore(index uint64) (sum int64) {
	for earlier, bytes := range b.waiting {
		if earlier < index {
			sum += bytes
		}
	}
	return sum
}

// applied notes that the state machine is done with the entries up to an index.
func (b *Backlog) applied(index uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lastApplied = index
	maps.DeleteFunc(b.waiting, func(waiting uint64, _ int64) bool { return waiting <= index })
	b.shrunk.Broadcast()
}

// Close ends all waits. Without it, a shutdown could hang: raft stops its state machine first, and then waits for its main
// goroutine.
func (b *Backlog) Close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	b.shrunk.Broadcast()
}

// Watch wraps the state machine for raft, so that it reports each applied entry to the backlog.
func (b *Backlog) Watch(machine raft.FSM) raft.FSM { return watchedMachine{machine, b} }

type watchedMachine struct {
	raft.FSM
	backlog *Backlog
}

// Apply implements raft.FSM.
func (m watchedMachine) Apply(log *raft.Log) any {
	defer m.backlog.applied(log.Index)
	return m.FSM.Apply(log)
}
