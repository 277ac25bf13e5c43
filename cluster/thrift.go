package cluster

import (
	"time"

	"github.com/hashicorp/raft"
)

// Replication is thrifty. A commit needs only a majority, so the other followers get their entries several at a time: one
// request and one flush for each pause, instead of one for each entry. To raft this is a slow network, so safety does not change.
const (
	// thriftPause is how long the leader sends no entries to a follower that the last commit did not need.
	thriftPause = 4 * thriftPatience
	// thriftPatience is how often the leader checks the commits during a pause. If a follower of the majority stalls, an entry
	// waits twice as long at most until it goes to the others.
	thriftPatience = 3 * time.Millisecond
	// preVotePoll is how often a candidate checks whether it should ask for a refused pre-vote again.
	preVotePoll = 10 * time.Millisecond
)

// pauseIfNotNeeded holds back a follower's reply if the entries of the request were committed without it. Raft sends that
// follower nothing but heartbeats meanwhile.
func pauseIfNotNeeded(r *raft.Raft, entries []*raft.Log) {
	if len(entries) == 0 || len(entries) == maxAppendEntries { // a follower that catches up gets full requests
		return
	}
	awaited := entries[len(entries)-1].Index
	for paused := time.Duration(0); paused < thriftPause && r.CommitIndex() >= awaited; paused += thriftPatience {
		awaited = r.LastIndex()
		time.Sleep(thriftPatience)
	}
}

// RequestPreVote implements raft.WithPreVote. It keeps a follower that lags from delaying an election.
//
// The first node that misses the leader gets no pre-vote, because the others still believe in that leader. Usually the next one
// wins. But that one cannot win with a shorter log, and both would wait for another election timeout. So the first node asks again
// when it hears of such a candidate. A pre-vote changes no state.
func (t *watchedTransport) RequestPreVote(id raft.ServerID, to raft.ServerAddress,
	request *raft.RequestPreVoteRequest, reply *raft.RequestPreVoteResponse) error {
	for began := time.Now(); ; {
		lagging := t.laggingCandidates.Load()
		err := t.closableTransport.RequestPreVote(id, to, request, reply)
		r := t.raft.Load()
		if err != nil || r == nil || reply.Granted || reply.Term >= request.Term { // a voter with a leader replies with its old term
			return err
		}
		for again := false; !again; again = t.laggingCandidates.Load() != lagging {
			time.Sleep(preVotePoll)
			roundIsOver := time.Since(began) > 2*r.ReloadableConfig().ElectionTimeout
			if roundIsOver || r.State() != raft.Candidate || r.CurrentTerm() >= request.Term {
				return nil
			}
		}
	}
}

// noteCandidate counts a request for a pre-vote from a node with a shorter log.
func (t *watchedTransport) noteCandidate(rpc raft.RPC) {
	request, ok := rpc.Command.(*raft.RequestPreVoteRequest)
	if r := t.raft.Load(); ok && r != nil && request.LastLogIndex < r.LastIndex() {
		t.laggingCandidates.Add(1)
	}
}
