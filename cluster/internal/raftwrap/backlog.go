package raftwrap

import (
	"sync"

	"github.com/hashicorp/raft"
)

// maxBacklogBytes is the size of the backlog from which raft gets no further entry for the state machine.
const maxBacklogBytes = 16 << 20

// Backlog bounds the committed entries that wait in memory for the state machine. Raft (1.8.0) reads each of them from the log
// before it queues the entry, and GetLog delays that read while the backlog is full. Raft's main goroutine then stands still, as it
// does when its own queue is full. So a follower that catches up accepts entries only as fast as it applies them.
//
// The wait always ends. Raft queues each entry before it reads the next one (see RaftBatchEntries), so the state machine can
// apply every entry that is counted. A leader's replication may read a committed entry first, and then counts it in raft's place.
// The entries that a leader has proposed itself are not read, and the proposer has only one of those in flight.
type Backlog struct {
	raft.LogStore
	// progress returns the last entry that raft has reported as queued, and the last committed entry.
	progress func() (queued, committed uint64)

	mu      sync.Mutex
	shrunk  *sync.Cond
	waiting []waitingEntry // in the order of their indexes
	bytes   int64          // the sum over waiting
	counted uint64         // the highest index that was ever in waiting, or that was applied
	closed  bool
}

type waitingEntry struct {
	index uint64
	bytes int64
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
	b := &Backlog{LogStore: log, progress: progress}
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
		b.admit(waitingEntry{index, EntryBytes(log)})
	}
	return nil
}

// admit waits until the backlog has room, and counts the entry. It does neither for an entry before one that was counted.
func (b *Backlog) admit(entry waitingEntry) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for entry.index > b.counted && !b.closed {
		if b.bytes < maxBacklogBytes {
			b.waiting = append(b.waiting, entry)
			b.bytes += entry.bytes
			b.counted = entry.index
			return
		}
		b.shrunk.Wait()
	}
}

// applied notes that the state machine is done with the entries up to an index.
func (b *Backlog) applied(index uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.counted = max(b.counted, index)
	for len(b.waiting) > 0 && b.waiting[0].index <= index {
		b.bytes -= b.waiting[0].bytes
		b.waiting = b.waiting[1:]
	}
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
