package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// confirmPatience is how long a leader waits for the majority that confirmed its term last, before it asks all voters. So
// it bounds what a silent or distant voter adds to a read.
const confirmPatience = 2 * time.Millisecond

// CatchUp waits until this node has applied everything that the leader had applied when it was asked. Then this node
// shows everything that was acknowledged before the call. It returns ErrUnavailable if there is no leader or ctx ends.
func (l *leadership) CatchUp(ctx context.Context) error {
	if l.roster.IsLeader() {
		return l.confirmer.confirm(ctx)
	}
	return l.catchUp.confirm(ctx)
}

// askLeader is one round of CatchUp on a follower.
func (l *leadership) askLeader(ctx context.Context) error {
	at, id := l.raft.LeaderWithID()
	if id == "" || id == l.roster.self {
		return ErrUnavailable
	}
	var reply PingReply
	_, bare := locate(at)
	to := l.handshake.addresses.at(raft.Server{ID: id, Address: raft.ServerAddress(bare)})
	asked := time.Now()
	if err := l.peers.ask.call(ctx, to, methodPing, PingRequest{From: l.roster.self, Confirm: true}, &reply); err != nil {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	if !reply.Leading {
		return ErrUnavailable
	}
	l.peers.carryClock(peerStatus{reply: reply, asked: asked, at: time.Now()})
	return l.state.waitApplied(ctx, reply.Applied)
}

// confirmTerm is one round of coalescer on the leader. It proves that this node still led after the round began.
func (l *leadership) confirmTerm(ctx context.Context) error {
	term := l.roster.readyTerm.Load()
	if term == 0 || l.raft.CurrentTerm() != term {
		return ErrNotLeader
	}
	var err error
	l.lastMajority, err = askMajority(ctx, term, l.roster.voters(), l.lastMajority, func(s raft.Server, answers chan<- voterTerm) {
		if s.ID == l.roster.self {
			answers <- voterTerm{s, term}
		} else if !l.tasks.start(func() { answers <- voterTerm{s, l.askTerm(ctx, s)} }) {
			answers <- voterTerm{s, 0}
		}
	})
	if err != nil {
		return err
	}
	if l.raft.CurrentTerm() != term || l.roster.readyTerm.Load() != term {
		return ErrNotLeader
	}
	return nil
}

// askTerm returns a voter's current term, or 0 if it does not respond.
func (l *leadership) askTerm(ctx context.Context, s raft.Server) uint64 {
	var reply TermReply
	if err := l.peers.ask.call(ctx, l.handshake.addresses.at(s), methodTerm, TermRequest{}, &reply); err != nil {
		return 0
	}
	return reply.Term
}

// voterTerm is a voter's current term; 0 if it cannot be reached.
type voterTerm struct {
	voter raft.Server
	term  uint64
}

// askMajority returns a majority of the voters that confirms the term. It begins with the voters that are in first. It asks
// the others, too, when one of these does not confirm within confirmPatience. ask must send one answer, without blocking.
func askMajority(ctx context.Context, term uint64, voters, first []raft.Server,
	ask func(raft.Server, chan<- voterTerm)) (agreed []raft.Server, err error) {
	answers := make(chan voterTerm, len(voters))
	var others []raft.Server
	for _, s := range voters {
		if slices.Contains(first, s) {
			ask(s, answers)
		} else {
			others = append(others, s)
		}
	}
	patience := time.NewTimer(confirmPatience)
	defer patience.Stop()
	for open, late := len(voters), false; open > 0; {
		if late || len(agreed)+open-len(others) <= len(voters)/2 { // too few were asked to make a majority
			for _, s := range others {
				ask(s, answers)
			}
			others = nil
		}
		select {
		case a := <-answers:
			open--
			if a.term > term {
				return nil, ErrNotLeader
			}
			if a.term == term {
				agreed = append(agreed, a.voter)
			}
			if len(agreed) > len(voters)/2 {
				return agreed, nil
			}
		case <-patience.C:
			late = true
		case <-ctx.Done():
			return nil, ErrUnavailable
		}
	}
	return nil, ErrUnavailable
}

// servedBy reports whether this node has led since that term began. If so, what it read meanwhile was committed, not a
// restored state that never will be.
func (l *leadership) servedBy(term uint64) bool {
	return l.roster.IsLeader() && l.roster.readyTerm.Load() == term
}

// readLeading calls read while this node's state is certainly the leader's.
func (l *leadership) readLeading(ctx context.Context, read func()) error {
	if !l.roster.IsLeader() {
		return ErrNotLeader
	}
	term := l.roster.readyTerm.Load()
	if err := l.confirmer.confirm(ctx); err != nil {
		return err
	}
	read()
	if !l.servedBy(term) {
		return ErrUnavailable
	}
	return nil
}

// coalescer answers many concurrent callers with one round of requests. A caller joins the next round, never the
// running one, so its answer is always newer than its question.
type coalescer struct {
	round   func(context.Context) error
	timeout time.Duration
	tasks   *tasks

	mu      sync.Mutex
	next    *round
	running bool
}

type round struct {
	done chan struct{}
	err  error
}

func (c *coalescer) confirm(ctx context.Context) error {
	c.mu.Lock()
	r := c.next
	if r == nil {
		r = &round{done: make(chan struct{})}
		c.next = r
	}
	if !c.running {
		c.running = c.tasks.start(c.run)
	}
	started := c.running
	c.mu.Unlock()
	if !started {
		return ErrClosed
	}
	select {
	case <-r.done:
		return r.err
	case <-ctx.Done():
		return ErrUnavailable
	}
}

// run runs rounds while callers wait for one.
func (c *coalescer) run() {
	for {
		c.mu.Lock()
		r := c.next
		c.next = nil
		if r == nil {
			c.running = false
			c.mu.Unlock()
			return
		}
		c.mu.Unlock()
		ctx, cancel := context.WithTimeout(context.Background(), c.timeout)
		r.err = c.round(ctx)
		cancel()
		close(r.done)
	}
}
