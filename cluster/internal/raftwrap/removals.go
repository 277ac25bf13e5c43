package raftwrap

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// removalCheckEvery is how often Removals.await checks whether a removal is committed.
const removalCheckEvery = 2 * time.Millisecond

// Removals lets a removal count only once it is committed. Until then, a later leader may overwrite it, and an election may
// need the node (Raft thesis, 4.2.2).
//
// Raft (1.8.0) shows only the latest configuration in its log. So Removals wraps that log, and watches the changes of the members
// in it. Only the last one matters, because a leader logs no change before the previous one is committed.
//
// Only raft's main goroutine writes the field `last`, and it does so before raft replicates the entry or acts on it.
type Removals struct {
	raft.LogStore
	running    func() *raft.Raft  // returns nil until raft has started
	ofSnapshot raft.Configuration // that of the snapshot from which raft starts
	// The field `last` is never nil. It stays when a leader overwrites its entry, because raft then returns to the earlier
	// configuration, which lists the same nodes as last.before.
	last atomic.Pointer[change]
}

// change is a log entry that changes the members.
type change struct {
	index         uint64
	before, after raft.Configuration
}

func (c *change) removes(id raft.ServerID) bool {
	return isMember(c.before, id) && !isMember(c.after, id)
}

func isMember(c raft.Configuration, id raft.ServerID) bool {
	return slices.ContainsFunc(c.Servers, func(s raft.Server) bool { return s.ID == id })
}

// NewRemovals wraps a log. Only raft may use the wrapper as a log. The function running must return nil until raft has started.
func NewRemovals(log raft.LogStore, ofSnapshot raft.Configuration, running func() *raft.Raft) *Removals {
	m := &Removals{LogStore: log, running: running, ofSnapshot: ofSnapshot}
	m.last.Store(&change{after: ofSnapshot})
	return m
}

// GetLog implements raft.LogStore. It notes the changes that a starting raft finds in the log.
func (m *Removals) GetLog(index uint64, log *raft.Log) error {
	if err := m.LogStore.GetLog(index, log); err != nil {
		return err
	}
	if log.Type != raft.LogConfiguration || m.running() != nil {
		return nil
	}
	last := m.last.Load()
	before := last.after
	if index <= last.index { // raft reads its last entry first, and then all entries after the snapshot
		before = m.ofSnapshot
	}
	m.last.Store(&change{index, before, raft.DecodeConfiguration(log.Data)})
	return nil
}

// StoreLog implements raft.LogStore.
func (m *Removals) StoreLog(log *raft.Log) error { return m.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore.
func (m *Removals) StoreLogs(logs []*raft.Log) error {
	var last *change
	for _, log := range logs {
		switch {
		case log.Type != raft.LogConfiguration:
		case last != nil:
			last = &change{log.Index, last.after, raft.DecodeConfiguration(log.Data)}
		default:
			last = &change{log.Index, m.latest(), raft.DecodeConfiguration(log.Data)}
		}
	}
	if err := m.LogStore.StoreLogs(logs); err != nil {
		return err
	}
	if last != nil {
		m.last.Store(last)
	}
	return nil
}

// latest returns raft's configuration, which may also come from a snapshot that has arrived since the last change.
func (m *Removals) latest() raft.Configuration {
	if r := m.running(); r != nil {
		return r.GetConfiguration().Configuration()
	}
	return m.last.Load().after
}

// Includes reports whether a node is in raft's configuration, or has left it by a change that is not known to be committed.
func (m *Removals) Includes(id raft.ServerID) bool {
	// Raft changes these three values in the opposite order. So a change that arrives meanwhile does not look committed.
	committed := committedIndex(m.running())
	if isMember(m.latest(), id) {
		return true
	}
	last := m.last.Load()
	return last.index > committed && last.removes(id)
}

// await holds a leader's request back while it carries the uncommitted removal of the node that it is for. It returns an error
// if this node stops leading first. The node's heartbeats continue meanwhile.
//
// Raft (1.8.0) sends a node its own removal at once. From then on, the node calls no election, although its log may be the longest.
// If the leader failed before a voter had that entry, the voters might never elect a leader again. The commit does not depend on
// the node, because the new configuration decides it.
func (m *Removals) await(id raft.ServerID, request *raft.AppendEntriesRequest) error {
	r := m.running()
	last := m.last.Load()
	isLastChange := func(log *raft.Log) bool { return log.Index == last.index && log.Type == raft.LogConfiguration }
	if r == nil || !slices.ContainsFunc(request.Entries, isLastChange) || !last.removes(id) {
		return nil
	}
	// Log flushes a change before raft counts it, so raft's commit index is true up to this entry.
	for committedIndex(r) < last.index {
		if r.State() != raft.Leader || r.CurrentTerm() != request.Term {
			return raft.ErrLeadershipLost
		}
		time.Sleep(removalCheckEvery)
	}
	// Raft sends the node no further request, so this one must bring the news of the commit.
	request.LeaderCommitIndex = max(request.LeaderCommitIndex, last.index)
	return nil
}
