package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/internal/generation"
)

// To confirm that it still leads, a leader first asks only the voters that formed the majority last time. confirmPatience is
// how long it waits for them before it asks all voters. So it limits the delay that a silent or distant voter adds to a
// read.
const confirmPatience = 2 * time.Millisecond

// CatchUp asks the leader for its applied index, and waits until this node has applied that entry. This node's state then
// contains everything that was acknowledged before the call. CatchUp returns ErrUnavailable if there is no leader or ctx
// ends.
func (l *leadership) CatchUp(ctx context.Context) error {
	if l.clusterView.IsLeader() {
		return l.confirmer.confirm(ctx)
	}
	return l.catchUp.confirm(ctx)
}

// askLeader does the work of CatchUp on a follower. One call serves all callers that wait for the same round (see
// coalescer).
func (l *leadership) askLeader(ctx context.Context) error {
	at, id := l.raft.LeaderWithID()
	if id == "" || id == l.clusterView.self {
		return ErrUnavailable
	}
	var reply PingReply
	_, bare := locate(at)
	to := l.handshake.addresses.at(raft.Server{ID: id, Address: raft.ServerAddress(bare)})
	asked := time.Now()
	if err := l.peers.ask.call(ctx, to, methodPing, PingRequest{From: l.clusterView.self, Confirm: true}, &reply); err != nil {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	if !reply.Leading {
		return ErrUnavailable
	}
	l.peers.carryClock(peerStatus{reply: reply, asked: asked, at: time.Now()})
	return l.state.waitApplied(ctx, reply.Applied)
}

// confirmTerm runs one round of l.confirmer (see coalescer) on the leader. If it succeeds, this node was still the leader at
// some moment after the round began.
func (l *leadership) confirmTerm(ctx context.Context) error {
	term := l.clusterView.readyTerm.Load()
	if term == 0 || l.raft.CurrentTerm() != term {
		return ErrNotLeader
	}
	ask := func(s raft.Server, answers chan<- voterTerm) {
		if s.ID == l.clusterView.self {
			answers <- voterTerm{s, term}
			return
		}
		started := l.tasks.start(func() { answers <- voterTerm{s, l.askTerm(ctx, s)} })
		if !started {
			answers <- voterTerm{s, 0}
		}
	}
	var err error
	l.lastMajority, err = askMajority(ctx, term, l.clusterView.voters(), l.lastMajority, ask)
	if err != nil {
		return err
	}
	if l.raft.CurrentTerm() != term || l.clusterView.readyTerm.Load() != term {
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

// askMajority returns a majority of the voters that confirms the term. It begins by asking only the voters in the parameter
// `first`. It asks the remaining voters when the voters in `first` cannot form a majority, or have not confirmed within
// confirmPatience. Each call of the function `ask` must lead to exactly one answer, and must not block.
func askMajority(ctx context.Context, term uint64, voters, first []raft.Server,
	ask func(raft.Server, chan<- voterTerm)) (agreed []raft.Server, err error) {
	majority := len(voters)/2 + 1
	answers := make(chan voterTerm, len(voters))
	unasked := askAmong(voters, first, ask, answers)
	patience := time.NewTimer(confirmPatience)
	defer patience.Stop()

	late := false
	for unanswered := len(voters); unanswered > 0; {
		inFlight := unanswered - len(unasked)
		if late || len(agreed)+inFlight < majority {
			for _, s := range unasked {
				ask(s, answers)
			}
			unasked = nil
		}

		select {
		case <-ctx.Done():
			return nil, ErrUnavailable
		case <-patience.C:
			late = true
		case a := <-answers:
			unanswered--
			switch {
			case a.term > term:
				return nil, ErrNotLeader
			case a.term == term:
				agreed = append(agreed, a.voter)
			}
		}
		if len(agreed) >= majority {
			return agreed, nil
		}
	}
	return nil, ErrUnavailable
}

// askAmong asks the voters that are in the parameter `chosen`, and returns the other voters.
func askAmong(voters, chosen []raft.Server, ask func(raft.Server, chan<- voterTerm),
	answers chan<- voterTerm) (unasked []raft.Server) {
	for _, s := range voters {
		if slices.Contains(chosen, s) {
			ask(s, answers)
		} else {
			unasked = append(unasked, s)
		}
	}
	return unasked
}

// servedBy reports whether this node still serves as the leader of the given term. Callers check this after a read, because
// a restore may have replaced the state with a backup meanwhile, and that restore may never be committed. If servedBy
// returns true, the caller has read committed state, of the generation that ctx carries.
func (l *leadership) servedBy(ctx context.Context, term uint64) bool {
	leads := l.clusterView.IsLeader() && l.clusterView.readyTerm.Load() == term
	return leads && !generation.Of(ctx).Ended()
}

// readLeading confirms that this node leads, calls the function `read`, and checks that the node still leads. After an
// error, the caller must discard the data that `read` has collected.
func (l *leadership) readLeading(ctx context.Context, read func()) error {
	if !l.clusterView.IsLeader() {
		return ErrNotLeader
	}
	term := l.clusterView.readyTerm.Load()
	if err := l.confirmer.confirm(ctx); err != nil {
		return err
	}
	read()
	if !l.servedBy(ctx, term) {
		return ErrUnavailable
	}
	return nil
}

// coalescer answers many concurrent callers with one round of requests. A caller joins the next round, never the running
// one, so its answer always comes from a round that began after its call.
//
// mu guards the fields `next` and `running`. At most one round runs at a time.
type coalescer struct {
	round   func(context.Context) error
	timeout time.Duration
	tasks   *tasks

	mu      sync.Mutex
	next    *round // the round that callers join; nil if no caller waits for one
	running bool   // a goroutine is executing the method `run`
}

type round struct {
	done chan struct{}
	err  error // valid once done is closed
}

// confirm waits for the next round, and returns its error.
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
