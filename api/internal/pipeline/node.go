package pipeline

import (
	"context"
	"time"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/generation"
)

// Node has the methods of cluster.Node that the pipeline uses. Each package of handlers, such as recordapi, declares an
// interface that adds the methods that it needs. Package fakenode has a second implementation, which tests can make fail.
type Node interface {
	ID() string
	IsLeader() bool
	HasCaughtUp() bool
	Leader() (cluster.Peer, bool)
	WaitLeader(ctx context.Context) (cluster.Peer, bool)
	LeaderlessFor() time.Duration
	TicketKey() []byte
	Clock() (now time.Time, known bool)
	Date() time.Time
	Claim(ctx context.Context, calls ...cluster.Call) ([]fsm.Result, cluster.Receipt, error)
	CatchUp(ctx context.Context) error
	Directory() *fsm.Directory
	Generation() *generation.Generation
	NoteKeyUse(k *fsm.APIKey)
	Readiness() []cluster.Check
}

var _ Node = (*cluster.Node)(nil)

// requireNode waits a short time if the node is still starting. It refuses the request if the node is not attached by then.
func requireNode(x *exchange) *problem.Problem { return x.awaitNode(x.r.Context()) }

// Attach gives the server its node. Until then, requests to the API get 503. Attach lets requests through to the handlers,
// so every package of handlers must have been given the node before this call.
func (s *Server) Attach(n Node) {
	s.node.Store(&n)
	s.attachOne.Do(func() { close(s.opened) })
}

// Node returns nil until a node is attached.
func (s *Server) Node() Node {
	if n := s.node.Load(); n != nil {
		return *n
	}
	return nil
}

// Date returns the present date according to a majority of the nodes; see [cluster.Node.Date]. Until a node is attached, it
// returns this machine's wall clock.
func (s *Server) Date() time.Time {
	if n := s.Node(); n != nil {
		return n.Date()
	}
	return s.cfg.Now()
}

// DateMs returns the current time of the cluster clock, converted to Unix milliseconds. That time decides when API keys
// expire, and gives events their timestamps, because the wall clock of one node may be wrong. Until the node has heard from
// a leader, DateMs returns the node's wall-clock time.
func (s *Server) DateMs(n Node) int64 {
	if clock, known := n.Clock(); known {
		return n.Directory().WallMs(clock.UnixMilli())
	}
	return s.cfg.Now().UnixMilli()
}
