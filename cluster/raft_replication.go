package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// maxReadyBehind is how long a ready node may lack entries that the leader had applied.
	maxReadyBehind = 10 * time.Second
	// stallAfter is how long a responding member may receive nothing that it lacks before the leader calls an election.
	// It is longer than a slow disk needs to verify a large snapshot. stallPause is the shortest time between two such
	// elections: a member that they do not help must not cost the cluster its leader all the time.
	stallAfter = 30 * time.Second
	stallPause = 5 * time.Minute
)

// progress is how far a member has come, according to its status.
type progress struct {
	last     uint64 // the end of its log
	queued   uint64 // the last entry that raft has passed on; it stands still while a node replays its log
	applied  uint64 // the last entry of its state machine
	received uint64 // bytes of snapshots
}

// standstill is since when a member that lacks entries has made no progress.
type standstill struct {
	at    progress
	since time.Time
}

// replicationWatch lets the leader notice members that respond but receive no entries. It belongs to one goroutine.
type replicationWatch struct {
	members    map[raft.ServerID]standstill
	electionAt time.Time // when this node last called an election
}

// note returns how long a member that lacks entries has made no progress.
func (w *replicationWatch) note(id raft.ServerID, at progress, lacks bool, now time.Time) time.Duration {
	before, ok := w.members[id]
	if !lacks || !ok || before.at != at {
		w.members[id] = standstill{at, now}
		return 0
	}
	return now.Sub(before.since)
}

// restartReplication calls an election when a member responds but receives no entries. Raft replicates to each member
// in goroutines that run for one term. If they hang, heartbeats still go out, so no election starts by itself.
func (m *membership) restartReplication(context.Context) error {
	last, commit, now := m.raft.LastIndex(), m.raft.CommitIndex(), time.Now()
	for _, s := range m.roster.servers() {
		h, ok := m.peers.get(s.ID)
		if s.ID == m.roster.self || !ok || !h.fresh() {
			delete(m.replication.members, s.ID)
			continue
		}
		at := progress{last: h.reply.Last, queued: h.reply.RaftApplied, applied: h.reply.Applied, received: h.reply.Received}
		still := m.replication.note(s.ID, at, at.last < last || at.queued < commit, now)
		if still < stallAfter || !m.replication.electionAt.IsZero() && now.Sub(m.replication.electionAt) < stallPause {
			continue
		}
		m.replication.electionAt = now
		m.metrics.stalls.Inc()
		m.log.Error("a member responds but receives no log entries", "peer", s.ID, "lastIndex", at.last, "leaderLastIndex", last,
			"standstillMs", still.Milliseconds())
		return m.leadership.callElection()
	}
	return nil
}

// watchStart ends a term whose start makes no progress, until ctx ends. Raft keeps a leader as long as its heartbeats
// arrive, even one that never serves. This node calls an election, and exits if that does not end its term.
func (l *leadership) watchStart(ctx context.Context) {
	last, patience := l.raft.LastIndex(), time.Duration(l.cfg.RaftMultiplier)*startTermTimeout
	watch := replicationWatch{members: make(map[raft.ServerID]standstill)}
	ticker := time.NewTicker(reconcileEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		sum := progress{applied: l.state.applied.get()}
		for _, s := range l.roster.voters() {
			h, _ := l.peers.get(s.ID)
			sum.last += min(h.reply.Last, last) // the barriers of failed starts are no progress
			sum.received += h.reply.Received
		}
		switch still := watch.note(l.roster.self, sum, true, time.Now()); {
		case still >= max(stallAfter, 2*patience):
			l.failure.report(fmt.Errorf("this node was elected, but has made no progress in starting its term for %s; it exits so that another can lead",
				still.Round(time.Second)))
			return
		case still >= patience && time.Since(watch.electionAt) >= patience:
			watch.electionAt = time.Now()
			if err := l.callElection(); err != nil {
				l.log.Warn("cannot start the term, and cannot give way", "error", err)
			}
		}
	}
}
