package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/internal/raftwrap"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

// Raft's (1.8.0) own transfer is never used. It refuses writes while the successor catches up. And a second one can block
// for ever, which leaves a leader that sends heartbeats and commits nothing (hashicorp/raft #696). Here the successor
// catches up while writes go on. Then writes wait once, for one election timeout at most (Raft thesis, 3.10).
const (
	// transferPatience is how long a successor may take to catch up. It has as long again to call its election.
	transferPatience = 5 * time.Second
	// pollEvery is how often pollUntil checks its condition.
	pollEvery = 5 * time.Millisecond
)

var errNoSuccessor = errors.New("no other voter responds")

// transferLeadership transfers leadership to any voter that can take it.
func (l *leadership) transferLeadership() {
	err := l.askToLead(context.Background(), l.successors()...)
	if err != nil && !errors.Is(err, ErrNotLeader) && !errors.Is(err, errNoSuccessor) {
		l.log.Warn("cannot transfer leadership", "error", err)
	}
}

// successors returns the other voters, except those that are being removed.
func (l *leadership) successors() []raft.Server {
	return slices.DeleteFunc(l.roster.voters(), func(s raft.Server) bool {
		known := l.roster.directory().Member(string(s.ID))
		return s.ID == l.roster.self || known != nil && known.Removed()
	})
}

// askToLead transfers leadership to the first of the candidates that catches up. It returns nil once this node has
// stepped down for it; the election may still have another winner.
func (l *leadership) askToLead(ctx context.Context, candidates ...raft.Server) error {
	term := l.raft.CurrentTerm()
	ended := func() bool { return l.raft.State() != raft.Leader || l.raft.CurrentTerm() != term }
	if ended() {
		return ErrNotLeader
	}
	var watching tasks
	defer watching.close()
	caller := ctx
	ctx, cancel := context.WithTimeout(ctx, transferPatience)
	defer cancel()
	watching.start(func() {
		pollUntil(ctx, ended)
		cancel()
	})
	to, err := l.awaitSuccessor(ctx, candidates)
	if ended() {
		return ErrNotLeader
	}
	if err != nil {
		return err
	}
	l.flushUsage(ctx)
	// Two successors would split the vote.
	if !pollUntil(ctx, func() bool { return l.transferring.CompareAndSwap(false, true) }) {
		return errors.New("another transfer is in progress")
	}
	defer l.transferring.Store(false)
	if err := l.yieldTo(to, term, ended); err != nil {
		return err
	}
	electing, stop := context.WithTimeout(caller, transferPatience)
	defer stop()
	if !pollUntil(electing, ended) {
		l.transferredTerm.Store(0)
		return fmt.Errorf("%s has called no election", to.ID)
	}
	return nil
}

// awaitSuccessor returns the first candidate that applies a new entry within an election timeout. That shows that its
// connection, its disk and its state machine keep up.
func (l *leadership) awaitSuccessor(ctx context.Context, candidates []raft.Server) (raft.Server, error) {
	for len(candidates) > 0 {
		if !l.roster.IsLeader() || l.roster.draining.Load() { // no write goes on meanwhile, so there is no time to lose
			ctx, cancel := context.WithTimeout(ctx, l.strain.electionTimeout())
			defer cancel()
			return l.firstVoter(ctx, candidates, l.hasWholeLog)
		}
		_, at, err := l.proposer.Propose(ctx, nil)
		if errors.Is(err, ErrBusy) { // the queue brings new entries enough
			at.Index = l.state.applied.get() + 1
		} else if err != nil {
			return raft.Server{}, err
		}
		// Followers learn of a commit with the next entry. An idle cluster would wait up to 100 ms for raft's own message.
		_, _, _ = l.proposer.Propose(ctx, nil)
		began := time.Now()
		to, err := l.firstVoter(ctx, candidates, func(r *PingReply) bool { return r.Applied >= at.Index })
		if err != nil || time.Since(began) < l.strain.electionTimeout() {
			return to, err
		}
	}
	return raft.Server{}, errNoSuccessor
}

func (l *leadership) hasWholeLog(r *PingReply) bool { return r.Last >= l.raft.LastIndex() }

// yieldTo holds new entries back, so that the successor's log is complete and it wins the election that it is told to
// call. It takes no context: a caller that leaves in the middle must not make the successor lose.
func (l *leadership) yieldTo(to raft.Server, term uint64, ended func() bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), l.strain.electionTimeout())
	defer cancel()
	defer l.proposer.Hold()()
	// The election needs the rest of the time.
	catchingUp, cancel := context.WithTimeout(ctx, l.strain.electionTimeout()*2/3)
	defer cancel()
	if !pollUntil(catchingUp, l.proposer.Idle) {
		return errors.New("the entry in flight was not committed in time")
	}
	if _, err := l.firstVoter(catchingUp, []raft.Server{to}, l.hasWholeLog); err != nil {
		return err
	}
	if ended() {
		return ErrNotLeader
	}
	l.transferredTerm.Store(term)
	l.timeoutNow(to, l.roster.readyTerm.Load() == term) // a leader that could not start its term has failed
	pollUntil(ctx, ended)
	return nil
}

// firstVoter pings the candidates until the status of one is ready. It gives up on those that do not respond or are
// shutting down.
func (l *leadership) firstVoter(ctx context.Context, candidates []raft.Server, ready func(*PingReply) bool) (raft.Server, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	found := make(chan raft.Server, len(candidates))
	var asking tasks
	for _, s := range candidates {
		asking.start(func() {
			pollUntil(ctx, func() bool {
				pinging, done := context.WithTimeout(ctx, pingTimeout)
				defer done()
				var reply PingReply
				err := l.peers.ask.call(pinging, l.handshake.addresses.at(s), methodPing, PingRequest{From: l.roster.self}, &reply)
				if err != nil || reply.Draining {
					return true
				}
				if !ready(&reply) {
					return false
				}
				found <- s
				cancel()
				return true
			})
		})
	}
	asking.close()
	switch {
	case len(found) > 0:
		return <-found, nil
	case ctx.Err() != nil:
		return raft.Server{}, errors.New("the successor did not catch up in time")
	}
	return raft.Server{}, errNoSuccessor
}

// callElection asks the voter with the longest log to call an election. Unlike a transfer of leadership, this needs no
// replication. This node's term ends, whoever wins.
func (l *leadership) callElection() error {
	var candidate raft.Server
	var longest uint64
	for _, s := range l.successors() {
		if h, ok := l.peers.get(s.ID); ok && h.fresh() && h.reply.Last >= longest {
			candidate, longest = s, h.reply.Last
		}
	}
	if candidate.ID == "" {
		return errNoSuccessor
	}
	l.log.Warn("calling an election to restart replication", "peer", candidate.ID)
	l.timeoutNow(candidate, false)
	return nil
}

// timeoutNow tells a voter to call an election. It does not wait for the reply, which a hung node never sends.
func (l *leadership) timeoutNow(to raft.Server, planned bool) {
	term := l.raft.CurrentTerm()
	l.tasks.start(func() {
		request := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
		if planned {
			raftwrap.MarkPlanned(request, l.roster.self)
		}
		// Idle connections from before a restart of the voter fail at once, each of them one time.
		for began, tries := time.Now(), 0; tries <= maxRaftConns; tries++ {
			err := l.transport.TimeoutNow(to.ID, to.Address, request, &raft.TimeoutNowResponse{})
			if err == nil || l.raft.CurrentTerm() != term || time.Since(began) > l.cfg.electionTimeout()/3 {
				return
			}
			l.log.Debug("cannot ask for an election", "peer", to.ID, "error", err)
		}
	})
}

// pollUntil reports whether a condition comes to hold before ctx ends.
func pollUntil(ctx context.Context, holds func() bool) bool {
	for !holds() {
		if ctx.Err() != nil {
			return false
		}
		ctxtime.Sleep(ctx, pollEvery)
	}
	return true
}
