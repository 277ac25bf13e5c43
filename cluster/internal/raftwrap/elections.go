package raftwrap

import (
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
