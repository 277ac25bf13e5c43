package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/internal/raftwrap"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

// The node never uses the transfer of leadership that is built into raft (1.8.0), because that transfer refuses writes while
// the successor catches up. Also, a second such transfer can block for ever, and leave a leader that sends heartbeats but
// commits nothing (hashicorp/raft #696). This file implements its own transfer, in which writes continue while the successor
// catches up. Writes then wait once, for the entry in flight and at most one election timeout (Raft thesis, 3.10). If the
// successor's disk is slow, they also wait while it saves its vote.
const (
	// transferPatience is how long a successor may take to catch up. It then gets the same time again to call its election.
	transferPatience = 5 * time.Second
	// lastTransferPatience limits the transfer of a node that is closing, and has already tried one while it drained.
	lastTransferPatience = time.Second
	// writesPerVote is how often raft writes to the disk before it grants a vote: the new term, and the vote in two parts.
	writesPerVote = 3
	// flushesPerWrite is how often both stores flush for one of these writes.
	flushesPerWrite = 2
	// pollEvery is how often pollUntil checks its condition.
	pollEvery = 5 * time.Millisecond
)

var errNoSuccessor = errors.New("no other voter responds")

// transferLeadership transfers leadership to any voter that can take it.
func (l *leadership) transferLeadership() { l.transferLeadershipUntil(context.Background()) }

// transferLeadershipUntil is like transferLeadership, but stops waiting for a successor when ctx ends.
func (l *leadership) transferLeadershipUntil(ctx context.Context) {
	err := l.askToLead(ctx, l.successors()...)
	if err != nil && !errors.Is(err, ErrNotLeader) && !errors.Is(err, errNoSuccessor) {
		l.log.Warn("cannot transfer leadership", "error", err)
	}
}

// successors returns the other voters, except those that are being removed.
func (l *leadership) successors() []raft.Server {
	return slices.DeleteFunc(l.clusterView.voters(), func(s raft.Server) bool {
		known := l.clusterView.directory().Member(string(s.ID))
		removed := known != nil && known.Removed()
		return s.ID == l.clusterView.self || removed
	})
}

// askToLead transfers leadership to the first of the candidates that catches up. It returns nil once this node has stepped
// down in favour of that candidate. Another node may still win the election.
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
	// Only one transfer may go on from here. If two successors called elections, they would split the vote.
	if !pollUntil(ctx, func() bool { return l.transferring.CompareAndSwap(false, true) }) {
		return errors.New("another transfer is in progress")
	}
	defer l.transferring.Store(false)
	if err := l.yieldTo(caller, to, term, ended); err != nil {
		return err
	}

	electing, stop := context.WithTimeout(caller, transferPatience)
	defer stop()
	if !pollUntil(electing, ended) {
		l.transferredTerm.Store(0)
		return fmt.Errorf("%s did not start an election", to.ID)
	}
	return nil
}

// awaitSuccessor returns the first candidate that takes a new entry within an election timeout. That shows that its
// connection, its disk and its state machine keep up.
func (l *leadership) awaitSuccessor(ctx context.Context, candidates []raft.Server) (raft.Server, error) {
	for len(candidates) > 0 {
		// A node that does not serve as leader, or is shutting down, accepts no writes and so cannot add a new entry. It
		// picks the first candidate that has the whole log instead.
		if !l.clusterView.IsLeader() || l.clusterView.draining.Load() {
			ctx, cancel := context.WithTimeout(ctx, l.raftTimeouts.electionTimeout())
			defer cancel()
			return l.firstVoter(ctx, candidates, l.hasWholeLog)
		}
		probe := l.commitProbe
		if l.onlyOwnDiskIsSlow() {
			probe = l.appendProbe
		}
		keepsUp, err := probe(ctx)
		if err != nil {
			return raft.Server{}, err
		}
		began := time.Now()
		to, err := l.firstVoter(ctx, candidates, keepsUp)
		if err != nil || time.Since(began) < l.raftTimeouts.electionTimeout() {
			return to, err
		}
	}
	return raft.Server{}, errNoSuccessor
}

// onlyOwnDiskIsSlow reports whether this node has had a slow flush lately, while the other voters can elect a leader without
// its vote. A transfer then makes allowance for this node's flushes. Otherwise it does not, because the election would need a
// vote that comes too late, and a slow leader is better than none. A voter that reports no flushes counts as fast.
func (l *leadership) onlyOwnDiskIsSlow() bool {
	lastBegan, slow := l.peers.flushes.anySlow()
	if !slow {
		return false
	}
	votesLate := func(h peerStatus) bool {
		report := h.reply.Facts.Flushes
		stalled := report.Reported && !h.flushedSince(lastBegan)
		return stalled || writesPerVote*report.Mean > l.raftTimeouts.electionTimeout()
	}
	prompt := slices.DeleteFunc(l.peers.fresh(), votesLate)
	return len(prompt) > len(l.clusterView.voters())/2
}

// commitProbe commits a new entry. A follower keeps up if it has applied that entry.
func (l *leadership) commitProbe(ctx context.Context) (keepsUp func(*PingReply) bool, err error) {
	_, at, err := l.proposer.Propose(ctx, nil)
	if errors.Is(err, ErrBusy) { // the full queue will produce a new entry anyway
		at.Index = l.state.applied.get() + 1
	} else if err != nil {
		return nil, err
	}
	// Followers learn of a commit with the next entry, so propose a second one. In a cluster without writes, they would
	// otherwise wait up to 100 ms for raft's own message.
	_, _, _ = l.proposer.Propose(ctx, nil)
	return func(r *PingReply) bool { return r.Applied >= at.Index }, nil
}

// appendProbe replaces commitProbe on a leader whose disk is slow. Under load, commitProbe waits for up to four of the
// leader's own flushes, which say nothing about the successor. appendProbe waits only until the log has a new entry. A
// follower keeps up if it has stored that entry, and has applied what the leader had applied before.
func (l *leadership) appendProbe(ctx context.Context) (keepsUp func(*PingReply) bool, err error) {
	applied := l.state.applied.get()
	last := l.raft.LastIndex()
	// Any new entry will do, so the result does not matter. The proposal ends at the latest when the proposer is closed.
	l.tasks.start(func() { _, _, _ = l.proposer.Propose(context.WithoutCancel(ctx), nil) })
	if !pollUntil(ctx, func() bool { return l.raft.LastIndex() > last }) {
		return nil, errors.New("the leader did not add an entry to its log in time")
	}
	return func(r *PingReply) bool { return r.Last > last && r.Applied >= applied }, nil
}

func (l *leadership) hasWholeLog(r *PingReply) bool { return r.Last >= l.raft.LastIndex() }

// yieldTo stops proposing new entries, waits until the successor has the whole log, and tells the successor to call an
// election. With a complete log, the successor can win. A caller that gives up halfway must not make the successor lose, so
// yieldTo ignores a cancellation. The caller's deadline limits only the wait for a slow vote.
func (l *leadership) yieldTo(caller context.Context, to raft.Server, term uint64, ended func() bool) error {
	defer l.proposer.Hold()()
	if l.onlyOwnDiskIsSlow() {
		// The entry in flight waits for this node's disk. Queued writes wait for that entry with or without a transfer, so
		// the election timeout starts only afterwards.
		flushing, cancel := context.WithTimeout(context.Background(), transferPatience)
		defer cancel()
		pollUntil(flushing, func() bool { return l.proposer.Idle() || ended() })
	}

	ctx, cancel := context.WithTimeout(context.Background(), l.raftTimeouts.electionTimeout())
	defer cancel()
	// Catching up may use only two thirds of the time, because the election needs the rest.
	catchingUp, cancel := context.WithTimeout(ctx, l.raftTimeouts.electionTimeout()*2/3)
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
	// The second argument tells the successor to record the change of leader as planned. That is so only if this node has
	// begun to serve as leader in this term. Otherwise the change counts as a failure of the leader.
	accepted := l.timeoutNow(to, l.clusterView.readyTerm.Load() == term)
	if !pollUntil(ctx, ended) && accepted.Load() {
		l.awaitSlowVote(caller, to, ended)
	}
	return nil
}

// awaitSlowVote waits until this node's term has ended, for as long as the successor's disk needs to save a vote. The
// successor saves its own vote before it asks the others, and would lose if this node added an entry meanwhile.
func (l *leadership) awaitSlowVote(caller context.Context, to raft.Server, ended func() bool) {
	successor, _ := l.peers.get(to.ID)
	// One stalled flush can inflate the mean. A successor whose every flush took longer would hardly have caught up.
	flush := min(successor.reply.Facts.Flushes.Mean, l.raftTimeouts.electionTimeout())
	wait := writesPerVote * flushesPerWrite * flush
	if deadline, ok := caller.Deadline(); ok {
		wait = min(wait, time.Until(deadline))
	}
	voting, cancel := context.WithTimeout(context.Background(), wait)
	defer cancel()
	pollUntil(voting, ended)
}

// firstVoter pings the candidates until the function `ready` returns true for a reply, and returns the candidate that sent
// that reply. It gives up on candidates that do not respond or are shutting down.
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
				request := PingRequest{From: l.clusterView.self}
				err := l.peers.ask.call(pinging, l.handshake.addresses.at(s), methodPing, request, &reply)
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
// replication. This node's term ends, whichever node wins.
func (l *leadership) callElection() error {
	var candidate raft.Server
	var longest uint64
	for _, s := range l.successors() {
		if h, ok := l.peers.get(s.ID); ok && h.fresh() && h.reply.Last >= longest {
			candidate = s
			longest = h.reply.Last
		}
	}
	if candidate.ID == "" {
		return errNoSuccessor
	}
	l.log.Warn("triggering an election to restart replication", "peer", candidate.ID)
	l.timeoutNow(candidate, false)
	return nil
}

// timeoutNow tells a voter to call an election. It does not wait for the reply, which a hung node never sends. The result
// becomes true once the voter has replied, which it does before it writes to its disk.
func (l *leadership) timeoutNow(to raft.Server, planned bool) (accepted *atomic.Bool) {
	accepted = new(atomic.Bool)
	l.tasks.start(func() {
		request := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
		if planned {
			raftwrap.MarkPlanned(request, l.clusterView.self)
		}
		if err := l.transport.TimeoutNow(to.ID, to.Address, request, &raft.TimeoutNowResponse{}); err != nil {
			l.log.Debug("cannot ask for an election", "peer", to.ID, "error", err)
			return
		}
		accepted.Store(true)
	})
	return accepted
}

// pollUntil polls a condition, and reports whether it became true before ctx ended.
func pollUntil(ctx context.Context, holds func() bool) bool {
	for !holds() {
		if ctx.Err() != nil {
			return false
		}
		ctxtime.Sleep(ctx, pollEvery)
	}
	return true
}
