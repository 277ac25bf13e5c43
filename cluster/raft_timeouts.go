package cluster

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// starvationProbeEvery is how often a node checks that it gets CPU time when it needs it.
	starvationProbeEvery = 100 * time.Millisecond
	// starvationHold is how long a node keeps its longer timeouts after it was starved.
	starvationHold = 30 * time.Second
	// starvedBackoff multiplies raft's timeouts on a starved node. starvedPatience is how many heartbeat timeouts a starved
	// leader waits for silent followers. Larger values would avoid more needless elections, but would delay the necessary
	// ones, so the cluster would spend more time without a leader overall.
	starvedBackoff  = 2
	starvedPatience = 4
)

// starvation detects that this process gets too little CPU time. The API and the metrics call that "strained". A starved
// process notices heartbeats and their responses too late, even if the other nodes sent them in time. With the usual
// timeouts, it would call elections, or step down, again and again.
type starvation struct {
	cfg     Config
	log     *slog.Logger
	metrics *metrics
	raft    *raft.Raft // set before watch
	losses  lostLeaderships
	// configuring is Node.configuring. Raft replaces all reloadable settings at once, so concurrent changes would undo each other.
	configuring *sync.Mutex

	mu   sync.Mutex // guards last
	last time.Time  // when the process was last late by more than half an election timeout
}

func (s *starvation) note(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = now
}

// isStarved reports whether the process was starved during the last starvationHold.
func (s *starvation) isStarved() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.last.IsZero() && time.Since(s.last) < starvationHold
}

// watch measures how late its ticker fires, and adapts raft's timeouts. It runs until ctx ends.
func (s *starvation) watch(ctx context.Context) {
	ticker := time.NewTicker(starvationProbeEvery)
	defer ticker.Stop()
	patient := false
	before := time.Now()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		now := time.Now()
		late := now.Sub(before) - starvationProbeEvery
		before = now
		if late > s.cfg.electionTimeout()/2 {
			s.metrics.starvations.Inc()
			s.note(now)
		}
		if starved := s.isStarved(); starved != patient {
			patient = starved
			if patient {
				s.log.Warn("this process is starved of CPU time; increasing the Raft timeouts until it recovers",
					"lateMs", late.Milliseconds(), "electionTimeoutMs", s.electionTimeout().Milliseconds())
			} else {
				s.log.Info("this process is no longer starved of CPU time", "electionTimeoutMs", s.electionTimeout().Milliseconds())
			}
		}
		s.adaptTimeouts()
	}
}

// electionTimeout returns the current election timeout.
func (s *starvation) electionTimeout() time.Duration {
	if s.isStarved() {
		return starvedBackoff * s.cfg.electionTimeout()
	}
	return s.cfg.electionTimeout()
}

// adaptTimeouts sets raft's timeouts: longer ones while the process is starved or keeps losing its leadership, and otherwise
// the normal ones. A leader always uses the normal timeouts, because longer ones would make it send heartbeats less often.
func (s *starvation) adaptTimeouts() {
	heartbeat := s.cfg.heartbeatTimeout()
	election := s.cfg.electionTimeout()
	holdsBack := s.isStarved() || s.losses.shouldYield()
	if holdsBack && s.raft.State() != raft.Leader {
		heartbeat *= starvedBackoff
		election *= starvedBackoff
	}
	s.configuring.Lock()
	defer s.configuring.Unlock()
	c := s.raft.ReloadableConfig()
	if c.HeartbeatTimeout == heartbeat {
		return
	}
	c.HeartbeatTimeout = heartbeat
	c.ElectionTimeout = election
	if err := s.raft.ReloadConfig(c); err != nil {
		s.log.Error("cannot change raft's timeouts", "error", err)
	}
}

// patience returns how long a leader treats silent followers as alive. It returns 0 if the process is not starved, and then
// only raft's own leader lease timeout applies.
func (s *starvation) patience() time.Duration {
	if s.isStarved() {
		return starvedPatience * s.cfg.heartbeatTimeout()
	}
	return 0
}
