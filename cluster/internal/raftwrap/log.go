package raftwrap

import (
	"math"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Log lets a leader flush its entries while its followers flush theirs (Raft thesis, 10.2.1). The raft library (1.8.0)
// replicates an entry only after StoreLogs has returned, so a commit would wait first for the leader's disk and then for a
// follower's. Log's StoreLogs returns at once, and the entries go to disk in the background.
//
// Raft then counts the leader's copy towards the majority too early: it may consider an entry committed that only a minority
// has on disk. Such a commit must stay invisible. Four rules ensure that:
//
//  1. The state machine applies an entry only after the entry is flushed (Await). Responses, reads, snapshots, backups and
//     webhook deliveries all come from the state machine.
//  2. The commit index that followers and operators see ends before the unflushed entries (Flushed).
//  3. Only a leader flushes in the background, and only entries that hold commands. A follower must flush first, because its
//     response promises that the entries are on disk. The other types of entries are flushed first because raft itself acts on
//     them. They are a change of members, a barrier, and the first entry of a term, which commits the entries of earlier terms.
//  4. Every other change of the log waits for the pending flush. So raft's changes reach the disk in the order in which raft
//     made them.
//
// If the flush succeeds, raft was right to count the leader's copy. This node may also have voted in an election during the
// flush, as a node that has the entries. After a successful flush, that vote is correct as well.
//
// If the power fails before the flush ends, the early commit is lost with the node's memory, and nothing has acted on it. The
// followers' copies are then uncommitted entries of a failed leader, which the next leader keeps or overwrites. This node
// cannot write other entries with the same index and term, because it needs a new term to lead again.
//
// A leader may step down during a flush, and tell its successor that it has the entries. That response commits nothing. The
// successor counts a follower towards a majority only once the follower has the first entry of the successor's term. By rule 4,
// this node stores that entry only after the flush.
//
// Log has no mutex. At most one flush is pending, because raft stores entries on one goroutine, and StoreLogs first waits for
// the previous flush. A flush clears the field `pending` only after the underlying store has the entries, so GetLog finds each
// entry either in the pending flush or in the store.
type Log struct {
	raft.LogStore
	// mayOverlap reports whether this node is the leader, and background flushes are enabled. Raft changes its role on the
	// goroutine that stores entries, so the answer holds during StoreLogs.
	mayOverlap func() bool
	// pending is the flush under way, or nil. If a flush fails, it stays in this field until logstore.Guard ends the
	// process.
	pending atomic.Pointer[flush]
}

// NewLog returns a Log that also keeps the latest entries of store in memory.
func NewLog(store raft.LogStore, mayOverlap func() bool) *Log {
	return &Log{LogStore: &logCache{LogStore: store}, mayOverlap: mayOverlap}
}

// flush is one write in the background.
type flush struct {
	logs []*raft.Log // at least one, with consecutive indexes
	done chan struct{}
	err  error // valid once done is closed
}

func (f *flush) first() uint64 { return f.logs[0].Index }

// StoreLog implements raft.LogStore.
func (l *Log) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore.
func (l *Log) StoreLogs(logs []*raft.Log) error {
	if err := l.AwaitAll(); err != nil {
		return err
	}
	isRaftsOwn := func(log *raft.Log) bool { return log.Type != raft.LogCommand }
	if len(logs) == 0 || !l.mayOverlap() || slices.ContainsFunc(logs, isRaftsOwn) {
		return l.LogStore.StoreLogs(logs)
	}
	f := &flush{logs: logs, done: make(chan struct{})}
	l.pending.Store(f)
	go func() { // the next write, or the node's shutdown, waits for this goroutine
		defer close(f.done)
		f.err = l.LogStore.StoreLogs(logs)
		if f.err == nil {
			l.pending.Store(nil)
		}
	}()
	return nil
}

// GetLog implements raft.LogStore. It also finds unflushed entries, so that raft can replicate them.
func (l *Log) GetLog(index uint64, log *raft.Log) error {
	if f := l.pending.Load(); f != nil && index >= f.first() && index-f.first() < uint64(len(f.logs)) {
		*log = *f.logs[index-f.first()]
		return nil
	}
	return l.LogStore.GetLog(index, log)
}

// LastIndex implements raft.LogStore.
func (l *Log) LastIndex() (uint64, error) {
	if err := l.AwaitAll(); err != nil {
		return 0, err
	}
	return l.LogStore.LastIndex()
}

// DeleteRange implements raft.LogStore.
func (l *Log) DeleteRange(lo, hi uint64) error {
	if err := l.AwaitAll(); err != nil {
		return err
	}
	return l.LogStore.DeleteRange(lo, hi)
}

// Await waits until the stored entries up to index are on disk. If it returns an error, they may never reach the disk.
func (l *Log) Await(index uint64) error {
	f := l.pending.Load()
	if f == nil || index < f.first() {
		return nil
	}
	<-f.done
	return f.err
}

// AwaitAll is Await for all stored entries.
func (l *Log) AwaitAll() error { return l.Await(math.MaxUint64) }

// Flushed returns the given index or the index of the last entry on disk, whichever is lower. The given index must be that
// of an entry that was already passed to StoreLogs.
func (l *Log) Flushed(index uint64) uint64 {
	if f := l.pending.Load(); f != nil {
		return min(index, f.first()-1)
	}
	return index
}
