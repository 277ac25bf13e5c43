package pipeline

import (
	"context"
	"time"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

// Node has the methods of cluster.Node that the pipeline uses. Each subject has an interface that adds its own. Package fakenode has a
// second implementation, which fails on demand.
type Node interface {
	ID() string
	IsLeader() bool
	Leader() (cluster.Peer, bool)
	WaitLeader(ctx context.Context) (cluster.Peer, bool)
	LeaderlessFor() time.Duration
	TicketKey() []byte
	Clock() (now time.Time, known bool)
	Claim(ctx context.Context, calls ...cluster.Call) ([]fsm.Result, cluster.Receipt, error)
	CatchUp(ctx context.Context) error
	Directory() *fsm.Directory
	NoteKeyUse(k *fsm.APIKey)
	Readiness() []cluster.Check
}

var _ Node = (*cluster.Node)(nil)

// requireNode waits a short time for a node that is starting, and then refuses the request.
func requireNode(x *exchange) *problem.Problem { return x.awaitNode(x.r.Context()) }

// Attach gives the server its node. Until then, requests to the API get 503. Every subject must have its node before this call, which
// lets requests through to the handlers.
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

// DateMs is the time of the cluster clock in Unix ms, by which API keys expire and events are dated: the wall clock of one node may be
// wrong. A node uses its own until it has heard from a leader.
func (s *Server) DateMs(n Node) int64 {
	if clock, known := n.Clock(); known {
		return n.Directory().WallMs(clock.UnixMilli())
	}
	return s.cfg.Now().UnixMilli()
}
