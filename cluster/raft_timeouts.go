package cluster

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// strainProbeEvery is how often a node checks that it gets processor time when it needs it.
	strainProbeEvery = 100 * time.Millisecond
	// strainCalm is how long a node keeps its longer timeouts after it was starved.
	strainCalm = 30 * time.Second
	// strainBackoff multiplies raft's timeouts on a starved node. strainPatience is how many heartbeat timeouts a
	// starved leader waits for silent followers. Larger values would cost more time without a leader than they save in
	// elections.
	strainBackoff  = 2
	strainPatience = 4
)

// strain notes that this process gets too little processor time. Such a process misses heartbeats that were sent and
// answered in time. With the usual timeouts it would call elections, or step down, again and again.
type strain struct {
	cfg     Config
	log     *slog.Logger
	metrics *metrics
	raft    *raft.Raft // set before watch

	mu   sync.Mutex
	last time.Time // when the process was late by half an election timeout
}

func (s *strain) note(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = now
}

// lately reports whether the process was starved during the last strainCalm.
func (s *strain) lately() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.last.IsZero() && time.Since(s.last) < strainCalm
}

// watch checks until ctx ends whether this process runs when it should, and adapts raft's timeouts.
func (s *strain) watch(ctx context.Context) {
	ticker := time.NewTicker(strainProbeEvery)
	defer ticker.Stop()
	patient, before := false, time.Now()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		now := time.Now()
		late := now.Sub(before) - strainProbeEvery
		before = now
		if late > s.cfg.electionTimeout()/2 {
			s.metrics.strains.Inc()
			s.note(now)
		}
		if lately := s.lately(); lately != patient {
			patient = lately
			if patient {
				s.log.Warn("this process gets too little processor time; raft's timeouts are longer until it gets enough",
					"lateMs", late.Milliseconds(), "electionTimeoutMs", s.electionTimeout().Milliseconds())
			} else {
				s.log.Info("this process gets enough processor time again", "electionTimeoutMs", s.electionTimeout().Milliseconds())
			}
		}
		s.adaptTimeouts()
	}
}

// electionTimeout returns the current election timeout.
func (s *strain) electionTimeout() time.Duration {
	if s.lately() {
		return strainBackoff * s.cfg.electionTimeout()
	}
	return s.cfg.electionTimeout()
}

// adaptTimeouts sets raft's timeouts. A leader always uses the normal ones, because they determine how often it sends
// heartbeats.
func (s *strain) adaptTimeouts() {
	heartbeat, election := s.cfg.heartbeatTimeout(), s.cfg.electionTimeout()
	if s.lately() && s.raft.State() != raft.Leader {
		heartbeat, election = strainBackoff*heartbeat, strainBackoff*election
	}
	c := s.raft.ReloadableConfig()
	if c.HeartbeatTimeout == heartbeat {
		return
	}
	c.HeartbeatTimeout, c.ElectionTimeout = heartbeat, election
	if err := s.raft.ReloadConfig(c); err != nil {
		s.log.Error("cannot change raft's timeouts", "error", err)
	}
}

// patience returns how long a leader treats silent followers as alive; 0 leaves that to raft's lease.
func (s *strain) patience() time.Duration {
	if s.lately() {
		return strainPatience * s.cfg.heartbeatTimeout()
	}
	return 0
}
