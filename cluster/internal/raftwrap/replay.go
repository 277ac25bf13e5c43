package raftwrap

import (
	"time"

	"github.com/hashicorp/raft"
)

// replay lets a follower apply a long committed log in steps, and respond to other nodes between the steps.
//
// After a restart, the leader's first request commits the follower's whole log. Raft (1.8.0) would respond to that request, and
// to every later one, only when it has queued all those entries for the state machine. A leader that needs this follower for
// its majority could commit nothing for that long.
//
// So no request may commit more than MaxAppendEntries entries. A request brings no more than that number, so the follower
// never falls further behind its own log. Further requests, the steps, commit the rest. A step is a request that the leader
// could have sent, and raft checks its term and its position in the log as usual.
//
// Raft takes each step for a sign of the leader. So the steps pause while the leader is silent, or no election could begin.
// This node may win that election, because raft compares the candidates' logs and not what they have applied. The cluster
// then waits for the rest of the replay.
//
// Only [Transport.Run] uses a replay.
type replay struct {
	maxSilence time.Duration
	heard      time.Time // when the last request or heartbeat arrived
	// rest has no entries, and has the leader's commit index. It is nil if no step is left.
	rest *raft.AppendEntriesRequest
	// outcome receives raft's response to the last step. It is nil unless raft is working on a step.
	outcome chan raft.RPCResponse
}

// limit returns a request that commits at most one step's entries, and leaves the other entries to later steps. The
// parameter committed is the index of the last entry that this node knows to be committed.
func (p *replay) limit(request *raft.AppendEntriesRequest, committed uint64) *raft.AppendEntriesRequest {
	p.heard = time.Now()
	if request.LeaderCommitIndex <= committed+MaxAppendEntries {
		return request
	}

	rest := *request
	if count := len(request.Entries); count > 0 {
		rest.PrevLogEntry = request.Entries[count-1].Index
		rest.PrevLogTerm = request.Entries[count-1].Term
		rest.Entries = nil
	}
	rest.LeaderCommitIndex = min(rest.LeaderCommitIndex, rest.PrevLogEntry) // see limitCommit
	p.rest = &rest
	return upToOneStep(request, committed)
}

func upToOneStep(request *raft.AppendEntriesRequest, committed uint64) *raft.AppendEntriesRequest {
	limited := *request
	limited.LeaderCommitIndex = min(request.LeaderCommitIndex, committed+MaxAppendEntries)
	return &limited
}

// next returns the next step, or nil if none is due now.
func (p *replay) next(committed uint64) *raft.AppendEntriesRequest {
	if p.rest != nil && p.rest.LeaderCommitIndex <= committed {
		p.rest = nil
	}
	if p.rest == nil || p.outcome != nil || time.Since(p.heard) > p.maxSilence {
		return nil
	}
	return upToOneStep(p.rest, committed)
}

// ended takes raft's response to a step. If raft has rejected the step, the replay waits for the leader's next request.
func (p *replay) ended(response raft.RPCResponse) {
	p.outcome = nil
	reply, ok := response.Response.(*raft.AppendEntriesResponse)
	if !ok || !reply.Success {
		p.rest = nil
	}
}
