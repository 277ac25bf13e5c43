package raftwrap

import (
	"maps"
	"sync"

	"github.com/hashicorp/raft"
)

// maxBacklogBytes is the size of the backlog from which raft gets no further entry for the state machine.
const maxBacklogBytes = 16 << 20

// Backlog bounds the committed entries that wait in memory for the state machine. Raft (1.8.0) reads each of them from the log
// before it queues the entry, and GetLog delays that read while the backlog is full. Raft's main goroutine then stands still, as it
// does when its own queue is full. So a follower that catches up accepts entries only as fast as it applies them.
//
// A read waits only for entries before its own, so the wait always ends: raft queues each entry before it reads the next one (see
// RaftBatchEntries), and the state machine applies them in that order. A leader's replication may read a committed entry first, and
// then counts it in raft's place. The entries that a leader has proposed itself are not read, and only one of those is in flight.
type Backlog struct {
	raft.LogStore
	// progress returns the last entry that raft has reported as queued, and the last committed entry.
	progress func() (queued, committed uint64)

	mu          sync.Mutex
	shrunk      *sync.Cond
	waiting     map[uint64]int64 // the bytes of each entry that was read, by its index; all indexes are above lastApplied
	lastApplied uint64
	closed      bool
}

// NewBacklog returns a view of a log that only raft may use. running returns nil until raft has started.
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

// admit waits until the backlog has room for an entry, and counts the entry.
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

// Close ends all waits. A raft that shuts down stops its state machine, and then waits for its main goroutine.
func (b *Backlog) Close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	b.shrunk.Broadcast()
}

// Watch returns the state machine for raft, which reports each applied entry to the backlog.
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
