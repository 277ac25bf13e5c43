package cluster

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/fsm"
)

// roster knows who belongs to this node's cluster, and whether this node leads it. It exists before raft does: raft
// needs the transport, and the transport asks the roster who may connect.
type roster struct {
	self raft.ServerID
	raft atomic.Pointer[raft.Raft] // set once, when raft has started
	// latest is the directory after the last entry that this node has applied.
	latest atomic.Pointer[fsm.Directory]

	readyTerm atomic.Uint64 // the term in which this node serves as leader; 0 otherwise
	// suspended is set while a restore replaces the state. Otherwise calls would be answered from a state that is about
	// to be replaced, or from one that is not committed yet.
	suspended atomic.Bool
	draining  atomic.Bool // this node rejects new calls, because it is shutting down
	halted    atomic.Bool // this node has met an entry that it cannot apply
	// toldRemoved says that this node believes other members that it was removed.
	toldRemoved atomic.Bool
}

// directory returns the tenants, API keys and members that this node has applied.
func (r *roster) directory() *fsm.Directory { return r.latest.Load() }

// checkLevel refuses a feature level that the cluster has not reached.
func (r *roster) checkLevel(needed uint32) error {
	if level := r.directory().FeatureLevel; level < needed {
		return refuse(ReasonUpgradePending, "this needs feature level %d and the cluster is at %d, which rises by itself when "+
			"all nodes run this release without --max-feature-level; nothing was changed", needed, level)
	}
	return nil
}

// servers returns the members of the latest raft configuration.
func (r *roster) servers() []raft.Server {
	started := r.raft.Load()
	if started == nil {
		return nil
	}
	future := started.GetConfiguration()
	if future.Error() != nil {
		return nil
	}
	return future.Configuration().Servers
}

// voters returns the voters of the latest raft configuration.
func (r *roster) voters() (voters []raft.Server) {
	for _, s := range r.servers() {
		if s.Suffrage == raft.Voter {
			voters = append(voters, s)
		}
	}
	return voters
}

func (r *roster) serverOf(id raft.ServerID) (raft.Server, bool) {
	for _, s := range r.servers() {
		if s.ID == id {
			return s, true
		}
	}
	return raft.Server{}, false
}

// hasState reports whether this node is, or has been, a member of a cluster.
func (r *roster) hasState() bool {
	started := r.raft.Load()
	return started != nil && (started.LastIndex() > 0 || len(r.servers()) > 0)
}

// isRemoved reports whether a node was removed and is in raft's configuration no more. Until then the others may need
// its vote, if only to remove it.
func (r *roster) isRemoved(id raft.ServerID) bool {
	m := r.directory().Member(string(id))
	if m == nil || !m.Removed() {
		return false
	}
	_, there := r.serverOf(id)
	return !there
}

// check rejects removed nodes, and members whose data directory is another one than when they joined. Until raft has
// started, it rejects nobody.
func (r *roster) check(id raft.ServerID, diskID string) *Refusal {
	if r.raft.Load() == nil {
		return nil
	}
	m := r.directory().Member(string(id))
	switch {
	case m == nil:
		return nil
	case r.isRemoved(id):
		return &Refusal{ReasonRemovedNode, fmt.Sprintf("%s was removed from the cluster; its id is never used again", id)}
	case m.DiskID != "" && m.DiskID != diskID:
		return &Refusal{ReasonDifferentDisk, differentDisk(id)}
	}
	return nil
}

// term returns raft's current term.
func (r *roster) term() uint64 {
	if started := r.raft.Load(); started != nil {
		return started.CurrentTerm()
	}
	return 0
}

// IsLeader reports whether this node leads and is ready to serve in the current term.
func (r *roster) IsLeader() bool {
	term := r.readyTerm.Load()
	if term == 0 || r.suspended.Load() || r.halted.Load() {
		return false
	}
	started := r.raft.Load()
	return started.State() == raft.Leader && started.CurrentTerm() == term
}

// lastContact returns how long ago this node heard from the leader; 0 on the leader. ok is false before the first
// contact.
func (r *roster) lastContact() (ago time.Duration, ok bool) {
	started := r.raft.Load()
	if started.State() == raft.Leader {
		return 0, true
	}
	last := started.LastContact()
	return time.Since(last), !last.IsZero()
}
