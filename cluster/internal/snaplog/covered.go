package snaplog

import (
	"io"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/internal/raftwrap"
)

// SkipCovered acknowledges the part of a leader's request that this node's committed snapshot already contains. If the
// request brings a snapshot that is older than the node's own, SkipCovered responds itself and returns true. If the request
// brings entries, SkipCovered removes those that the snapshot contains, and leaves the response to raft.
//
// This is needed because a leader walks back in its log as long as a follower rejects entries, and may reach a position that
// is older than the follower's snapshot. Raft (1.8.0) on the follower then rejects the entries, because it has compacted
// that part of its log. restoredState.admit rejects the leader's older snapshot too. So nothing would move the leader
// forward again. Acknowledging is safe, because every leader has the same committed entries.
func (w *Watch) SkipCovered(rpc *raft.RPC) (answered bool) {
	own := w.snapshots.restored.committed.Load()
	if own == nil || leaderTerm(rpc.Command) < max(own.Term, w.raftTerm()) {
		return false
	}
	switch r := rpc.Command.(type) {
	case *raft.InstallSnapshotRequest:
		if own.covers(r.LastLogIndex, r.LastLogTerm) {
			_, err := io.Copy(io.Discard, rpc.Reader)
			rpc.Respond(&raft.InstallSnapshotResponse{Term: r.Term, Success: err == nil}, err)
			return true
		}
	case *raft.AppendEntriesRequest:
		rpc.Command = own.withoutCovered(r)
	}
	return false
}

// covers reports whether a log entry with that index and term could precede the snapshot's last entry.
func (m *Meta) covers(index, term uint64) bool { return index < m.Index && term <= m.Term }

// withoutCovered returns a copy of a request without the entries that the snapshot contains. The copy names no previous
// entry, so raft does not compare one with its log. If the request does not begin before the snapshot, or contradicts the
// snapshot, withoutCovered returns the request unchanged.
func (m *Meta) withoutCovered(request *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	if raftwrap.IsHeartbeat(request) || !m.covers(request.PrevLogEntry, request.PrevLogTerm) {
		return request
	}
	rest := *request
	for len(rest.Entries) > 0 && rest.Entries[0].Index <= m.Index {
		if e := rest.Entries[0]; !m.covers(e.Index, e.Term) && e.Term != m.Term {
			return request // the leader's log has diverged from the snapshot, as after a recovery
		}
		rest.Entries = rest.Entries[1:]
	}
	rest.PrevLogEntry = 0
	rest.PrevLogTerm = 0
	return &rest
}
