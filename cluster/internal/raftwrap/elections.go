package raftwrap

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
)

// MaxIdleConns is how many idle connections raft's transport may keep to each peer.
const MaxIdleConns = 3

// RequestPreVote implements raft.WithPreVote.
func (t *Transport) RequestPreVote(id raft.ServerID, to raft.ServerAddress,
	request *raft.RequestPreVoteRequest, reply *raft.RequestPreVoteResponse) error {
	return t.pastStaleConns(func() error { return t.closableTransport.RequestPreVote(id, to, request, reply) })
}

// RequestVote implements raft.Transport.
func (t *Transport) RequestVote(id raft.ServerID, to raft.ServerAddress,
	request *raft.RequestVoteRequest, reply *raft.RequestVoteResponse) error {
	return t.pastStaleConns(func() error { return t.closableTransport.RequestVote(id, to, request, reply) })
}

// TimeoutNow implements raft.Transport.
func (t *Transport) TimeoutNow(id raft.ServerID, to raft.ServerAddress,
	request *raft.TimeoutNowRequest, reply *raft.TimeoutNowResponse) error {
	return t.pastStaleConns(func() error { return t.closableTransport.TimeoutNow(id, to, request, reply) })
}

// pastStaleConns sends a request of an election, and repeats the request while it fails quickly.
//
// After a peer has restarted, each idle connection in raft's pool fails once, without delay. Raft (1.8.0) sends each of these
// requests only once, so each such connection would cost an election timeout. A request is not repeated after the term has
// changed, or once t.moment has passed, because it could then disturb a later election.
func (t *Transport) pastStaleConns(send func() error) error {
	began := time.Now()
	term := t.term()
	err := send()
	for range MaxIdleConns {
		outdated := t.term() != term || time.Since(began) > t.moment
		if err == nil || outdated {
			break
		}
		err = send()
	}
	return err
}

// latePreVotes holds, for each candidate, the last term for which preVote has denied it. Only Run uses it.
type latePreVotes map[raft.ServerID]uint64

// preVote returns raft's response to a request for a pre-vote, but denies a request for a term that has already begun here.
//
// Raft (1.8.0) grants such a request, although this node has usually voted in that term. The second candidate then votes for
// itself, and the vote is split. On slow disks that happens in most elections, because the first candidate saves its term and
// its vote before it asks the others, and they time out meanwhile.
//
// Each candidate is denied only once in a term. A denial does not raise the candidate's term, so otherwise the only node that
// can win might stay one term behind forever.
func (t *Transport) preVote(ctx context.Context, request *raft.RequestPreVoteRequest, late latePreVotes) (any, error) {
	responses := make(chan raft.RPCResponse, 1)
	select {
	case t.passed <- raft.RPC{Command: request, RespChan: responses}:
	case <-ctx.Done():
		return nil, raft.ErrTransportShutdown
	}
	// Raft has taken the request, and writes nothing for a pre-vote, so it responds at once.
	result := <-responses
	response, ok := result.Response.(*raft.RequestPreVoteResponse)
	if !ok || !response.Granted {
		return result.Response, result.Error
	}
	candidate := raft.ServerID(request.ID)
	if t.term() >= request.Term && late[candidate] != request.Term {
		late[candidate] = request.Term
		response.Granted = false
	}
	return response, result.Error
}
