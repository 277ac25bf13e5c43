package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// maxReadyBehind is how long a node may lack entries that the leader has already applied, and still count as ready.
	maxReadyBehind = 10 * time.Second
	// A member is stalled if it responds and lacks entries, but makes no progress. stallAfter is how long a stall may last
	// before the leader calls an election. It is longer than a slow disk needs to verify a large snapshot.
	//
	// stallPause is the shortest time between two such elections. It keeps the cluster from losing its leader again and
	// again if elections do not help the member.
	stallAfter = 30 * time.Second
	stallPause = 5 * time.Minute
)

// progress is how far a member has come, according to its status.
type progress struct {
	last uint64 // the end of its log
	// queued is the last entry that raft has passed to the state machine. While a node replays its log, queued stays
	// constant, and the field `applied` shows the progress.
	queued   uint64
	applied  uint64 // the last entry of its state machine
	received uint64 // bytes of snapshots
}

// progressOf returns the progress in a member's status. Entries after the index upTo do not count.
func progressOf(status *PingReply, upTo uint64) progress {
	return progress{
		last:     min(status.Last, upTo),
		queued:   min(status.RaftApplied, upTo),
		applied:  min(status.Applied, upTo),
		received: status.Received,
	}
}

func (p progress) plus(other progress) progress {
	return progress{p.last + other.last, p.queued + other.queued, p.applied + other.applied, p.received + other.received}
}

// standstill records the progress of a member, and since when that progress is unchanged.
type standstill struct {
	at    progress
	since time.Time
}

// replicationWatch lets the leader notice members that respond but receive no entries. It belongs to one goroutine.
type replicationWatch struct {
	members    map[raft.ServerID]standstill
	electionAt time.Time // when this node last called an election
}

// note records a member's progress, and returns for how long it has been unchanged. The parameter `lacks` says that the
// member is behind the leader. For a member that is up to date, note returns 0.
func (w *replicationWatch) note(id raft.ServerID, at progress, lacks bool, now time.Time) time.Duration {
	before, ok := w.members[id]
	if !lacks || !ok || before.at != at {
		w.members[id] = standstill{at, now}
		return 0
	}
	return now.Sub(before.since)
}

// restartReplication calls an election when a member responds but receives no entries. Raft replicates to each member in
// goroutines that it starts anew for each term, so an election replaces goroutines that hang. Heartbeats still go out while
// replication hangs, so no election would start by itself.
func (m *membership) restartReplication(context.Context) error {
	last := m.raft.LastIndex()
	commit := m.raft.CommitIndex()
	now := time.Now()
	for _, s := range m.clusterView.servers() {
		h, ok := m.peers.get(s.ID)
		if s.ID == m.clusterView.self || !ok || !h.fresh() {
			delete(m.replication.members, s.ID)
			continue
		}
		at := progressOf(&h.reply, last)
		still := m.replication.note(s.ID, at, at.last < last || at.queued < commit, now)
		calledRecently := !m.replication.electionAt.IsZero() && now.Sub(m.replication.electionAt) < stallPause
		if still < stallAfter || calledRecently {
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

// watchStart watches this node between winning an election and being ready to serve, until ctx ends. Raft keeps a leader as
// long as its heartbeats arrive, even a leader that never serves. So if neither this node nor another voter makes
// progress, this node calls an election. If that does not end its term, the node exits.
func (l *leadership) watchStart(ctx context.Context) {
	// Each failed attempt to start the term appends a barrier entry to the log. These entries must not count as progress.
	last := l.raft.LastIndex()
	patience := time.Duration(l.cfg.RaftMultiplier) * startTermTimeout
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
		for _, s := range l.clusterView.voters() {
			h, _ := l.peers.get(s.ID)
			sum = sum.plus(progressOf(&h.reply, last))
		}
		switch still := watch.note(l.clusterView.self, sum, true, time.Now()); {
		case still >= max(stallAfter, 2*patience):
			l.failure.report(fmt.Errorf("this node was elected, but has made no progress in initializing as the leader for %s; "+
				"exiting so that another node can become the leader", still.Round(time.Second)))
			return
		case still >= patience && time.Since(watch.electionAt) >= patience:
			watch.electionAt = time.Now()
			if err := l.callElection(); err != nil {
				l.log.Warn("cannot initialize as the leader or trigger a new election", "error", err)
			}
		}
	}
}
