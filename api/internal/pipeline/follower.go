package pipeline

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

// attemptResult is the result of an attempt that failed at this node.
type attemptResult uint8

const (
	// responded: the request ends with the error that is returned beside it.
	responded attemptResult = iota
	// notApplied: the attempt changed nothing. Another may succeed.
	notApplied
	// maybeApplied: the attempt may have changed something. Another follows only if Resend.ifUnknown allows it.
	maybeApplied
)

// OnLeader runs op if this node leads. Otherwise it returns the error that redirects the client to the leader, or that
// carries the leader's response to the forwarded request. While there is no leader, as during an election, the request waits.
// A *problem that op returns ends the request.
func (c *Caller) OnLeader(ctx context.Context, op func() error) error {
	wait := leaderWait{c: c}
	for {
		c.lastResort = nil
		err := error(cluster.ErrNotLeader)
		if c.node.IsLeader() {
			err = op()
		}
		if err == nil {
			return nil
		}
		result, err := c.afterFailure(ctx, err)
		switch result {
		case responded:
			return err
		case maybeApplied:
			c.doubtful = c.resend != resendRead
		}
		if !wait.next(ctx) {
			if c.lastResort != nil {
				return c.lastResort()
			}
			return c.withoutResult()
		}
	}
}

// FromLeader is OnLeader for an operation that returns something.
func FromLeader[T any](ctx context.Context, c *Caller, op func() (T, error)) (result T, err error) {
	err = c.OnLeader(ctx, func() (err error) {
		result, err = op()
		return err
	})
	return result, err
}

// afterFailure handles the error of an attempt, and forwards the request if another node leads. If an earlier attempt may
// have changed something, no error may say that nothing was changed.
func (c *Caller) afterFailure(ctx context.Context, err error) (attemptResult, error) {
	switch {
	case errors.Is(err, cluster.ErrNotLeader):
		return c.sendToLeader(ctx)
	case errors.Is(err, cluster.ErrUnavailable) && c.resend.ifUnapplied():
		c.err = err
		return notApplied, nil
	case errors.Is(err, cluster.ErrOutcomeUnknown) && c.resend.ifUnknown() && ctx.Err() == nil:
		c.err = err
		return maybeApplied, nil
	case c.doubtful && !problem.Is(err): // a problem is true whatever an earlier attempt did
		err = errors.Join(cluster.ErrOutcomeUnknown, err)
	}
	return responded, err
}

// withoutResult is the error of a request for which no leader has a result.
func (c *Caller) withoutResult() error {
	if c.doubtful {
		return cluster.ErrOutcomeUnknown
	}
	return cluster.ErrNotLeader
}

// sendToLeader gives the request to its relay, if a leader is known. A request is forwarded only once: the node that it came from
// waits for the next leader.
func (c *Caller) sendToLeader(ctx context.Context) (attemptResult, error) {
	if c.forwarded {
		return responded, c.withoutResult()
	}
	c.quota = problem.Quota{} // the leader has buckets of its own
	leader, ok := c.node.Leader()
	if !ok || leader.ID == c.node.ID() { // this node has just become leader, or not noticed yet that it has stepped down
		return notApplied, nil
	}
	return c.via.toLeader(ctx, leader)
}

const (
	// attemptPause is the time between two attempts while a leader is known but does not respond, and after one that may have
	// been applied. So a quicker request was applied at most once.
	attemptPause = 50 * time.Millisecond
	// leaderlessWait is the shortest time that a request waits for a leader.
	leaderlessWait = 50 * time.Millisecond

	// maxLeaderWaits bounds the requests that wait for a leader at a time. Each takes a place for every leaderWaitBytes of
	// its body, so they hold at most 64 MiB.
	maxLeaderWaits  = 4_096
	leaderWaitBytes = 16 << 10
)

// Ids for the places of clients without a tenant.
const (
	unknownShare fsm.TenantID = 0 // all clients that are not authenticated yet
	adminShare   fsm.TenantID = math.MaxUint32
)

// takeLeaderWait takes the places for a request that waits. done frees them. If ok is false, there are too few.
func (c *Caller) takeLeaderWait() (done func(), ok bool) {
	places, share := int64(1+c.bodyBytes/leaderWaitBytes), unknownShare
	switch c.principal.role {
	case RoleTenant:
		share = c.principal.tenant.ID
	case RoleAdmin, RoleOperator:
		share = adminShare
	}
	return func() { c.s.leaderWaits.Remove(share, places) }, c.s.leaderWaits.Add(share, places)
}

// leaderWait bounds how long one request waits for leaders.
type leaderWait struct {
	c     *Caller
	until time.Time // when the request gives up
	last  time.Time // when the latest wait ended
}

// next waits until another attempt may succeed. It reports false if the request has waited for longer than an election takes,
// or if too many others wait.
func (w *leaderWait) next(ctx context.Context) bool {
	done, ok := w.c.takeLeaderWait()
	if !ok {
		return false
	}
	defer done()
	longest := w.c.s.cfg.LeaderWait
	if time.Since(w.last) > longest { // the first wait, or the request has made progress since the latest
		// If there has been no leader for longer than an election takes, one will hardly come soon.
		w.until = time.Now().Add(max(leaderlessWait, longest-w.c.node.LeaderlessFor()))
	}
	defer func() { w.last = time.Now() }()
	ctx, cancel := context.WithDeadline(ctx, w.until)
	defer cancel()
	if _, known := w.c.node.Leader(); (known || w.c.doubtful) && !ctxtime.Sleep(ctx, attemptPause) {
		return false
	}
	_, ok = w.c.node.WaitLeader(ctx)
	return ok
}

// awaitLeader waits until a leader is known, and reports whether one is.
func (c *Caller) awaitLeader(ctx context.Context) bool {
	if _, known := c.node.Leader(); known {
		return true
	}
	wait := leaderWait{c: c}
	return wait.next(ctx)
}

// awaitNode waits a short time until the node is attached. Others still send requests to a leader that was restarted a moment ago.
func (c *Caller) awaitNode(ctx context.Context) *problem.Problem {
	if c.node != nil {
		return nil
	}
	if done, ok := c.takeLeaderWait(); ok {
		defer done()
		ctx, cancel := context.WithDeadline(ctx, c.s.began.Add(c.s.cfg.LeaderWait))
		defer cancel()
		select {
		case <-c.s.opened:
			c.node = c.s.Node()
			return nil
		case <-ctx.Done():
		}
	}
	return problem.NoLeader.New("the node is starting")
}

// leaderURL is the URL of a message at the leader. If ticketed, it has a new ticket: for the client, or for this node if
// it forwards the request under forwardID.
func (c *Caller) leaderURL(leader cluster.Peer, m message, forwardID string, ticketed bool) (string, *problem.Problem) {
	query, _, p := splitTicket(m.url.RawQuery)
	if p != nil {
		return "", p
	}
	if ticketed {
		use := m.ticketUse(leader.ID, query)
		use.forwardID = forwardID
		now, _ := c.node.Clock() // a node that knows the leader knows the cluster clock
		if query != "" {
			query += "&"
		}
		t := newTicket(&c.principal, now)
		if c.principal.session.id != "" && c.KeepsSessions() { // an older leader would refuse the ticket
			t.session = c.principal.session
		}
		query += ticketParameter + "=" + t.seal(leader.TicketKey, use)
	}
	if query != "" {
		query = "?" + query
	}
	return leader.HTTPURL + m.url.EscapedPath() + query, nil
}
