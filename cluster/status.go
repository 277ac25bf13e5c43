package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/hashicorp/raft"
)

// maxReadyLag is how many committed entries a ready node may lack.
const maxReadyLag = 1_000

// CheckApplied names the check that fails while a node lacks entries that the leader has applied.
const CheckApplied = "applied"

// Check is one line of the readiness report.
type Check struct {
	Name   string
	OK     bool
	Detail string // why not, or a short fact
}

// Readiness returns the readiness report; the node is ready if every check is OK.
func (n *Node) Readiness() []Check {
	applied := n.checkApplied()
	if task := n.snapshots.files.Task(); task != "" && !applied.OK {
		applied.Detail = task
	}
	return []Check{
		{Name: "running", OK: !n.roster.draining.Load(), Detail: choose(n.roster.draining.Load(), "shutting down", "node "+n.ID())},
		n.checkMembership(),
		n.checkLeader(),
		applied,
		{Name: "processor", OK: true, Detail: choose(n.strain.lately(), "this process gets too little time", "")},
		n.checkDisk(),
	}
}

// checkDisk fails only while a majority has ample room. If all nodes are full, a load balancer must still send them replays.
func (n *Node) checkDisk() Check {
	if !n.disk.full.Load() {
		return Check{Name: "disk", OK: true}
	}
	ample := 0
	for _, h := range n.peers.fresh() {
		if hasAmpleRoom(&h.reply) {
			ample++
		}
	}
	return Check{Name: "disk", OK: ample <= len(n.roster.voters())/2, Detail: "free space is below the floor"}
}

func choose(condition bool, yes, no string) string {
	if condition {
		return yes
	}
	return no
}

func (n *Node) checkMembership() Check {
	c := Check{Name: "member"}
	if n.removed.Load() {
		c.Detail = "this node was removed from the cluster"
		return c
	}
	for _, s := range n.roster.servers() {
		if s.ID == n.roster.self {
			return Check{Name: "member", OK: true, Detail: s.Suffrage.String()}
		}
	}
	c.Detail = cmp.Or(n.snapshots.files.Task(), n.membership.bootstrap.reason()) // the snapshot has the configuration
	if rejected := n.membership.bootstrap.describeRejected(); c.Detail == "" && !n.membership.belongs() && rejected != "" {
		c.Detail = "this node is in no cluster yet; rejected peers: " + rejected
	}
	if c.Detail == "" && !n.membership.belongs() && len(n.cfg.Join) > 0 {
		c.Detail = "this node is in no cluster yet: no node that --join names responds and is in one"
	}
	if c.Detail == "" && !n.membership.belongs() {
		c.Detail = "this node is in no cluster: start it with --bootstrap, --bootstrap-expect or --join, or add it with " +
			"`syllecta cluster join`"
	}
	if c.Detail == "" {
		c.Detail = "this node is not in the cluster's configuration yet"
	}
	if !n.membership.belongs() && n.cfg.BootstrapExpect == 0 {
		c.Detail += "; " + n.cfg.DataDir + " has no cluster's data, so check that its disk is mounted"
	}
	c.Detail = oneLine(c.Detail)
	return c
}

// maxReasonBytes bounds what messages of other nodes may add to the readiness report.
const maxReasonBytes = 2 << 10

// oneLine makes text from other nodes printable, so that it cannot fake further lines of the report.
func oneLine(s string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, s[:min(len(s), maxReasonBytes)])
}

func (n *Node) checkLeader() Check {
	if n.roster.suspended.Load() {
		return Check{Name: "leader", Detail: "a backup is being restored"}
	}
	p, ok := n.Leader()
	if ok {
		return Check{Name: "leader", OK: true, Detail: p.ID}
	}
	c := Check{Name: "leader", Detail: "no leader that is ready to serve is known"}
	if n.ownFacts.get().Standing.Superseded {
		c.Detail += "; this node is superseded by a recovered cluster; read the runbook with: syllecta manual emergencies/two-clusters.md"
	}
	if rejected := n.membership.bootstrap.describeRejected(); rejected != "" { // the others may have been recovered as another cluster
		c.Detail = oneLine(c.Detail + "; rejected peers: " + rejected)
	}
	if by := n.peers.saidRemoved(); len(by) > 0 {
		c.Detail += "; this node was removed from the cluster, according to " + strings.Join(by, ", ")
	}
	return c
}

// checkApplied checks that this node has caught up with the leader since it started, and that it applies what is
// committed. A node that has just started does not know what is committed; only the leader can tell it.
func (n *Node) checkApplied() Check {
	if n.State.isDropped() {
		return Check{Name: CheckApplied, Detail: "this node has dropped its state to make room for a snapshot"}
	}
	if !n.IsLeader() && !n.State.staleness.caughtUp(n.State.applied.get()) {
		return Check{Name: CheckApplied, Detail: "this node has not caught up with the leader since it started"}
	}
	if behind := n.State.behind(); behind > maxReadyBehind {
		return Check{Name: CheckApplied, Detail: fmt.Sprintf("this node lacks entries that the leader had applied %s ago",
			behind.Round(time.Second))}
	}
	committed, applied := n.raft.CommitIndex(), n.raft.AppliedIndex()
	if committed > applied+maxReadyLag {
		return Check{Name: CheckApplied, Detail: fmt.Sprintf("%d committed entries are not applied yet", committed-applied)}
	}
	return Check{Name: CheckApplied, OK: true, Detail: fmt.Sprintf("index %d", n.State.applied.get())}
}

// Status is a node's own view of itself and the cluster.
type Status struct {
	NodeID, ClusterID, ClusterName string
	Version                        string
	Role                           string // leader, follower, candidate, shutdown
	Term                           uint64
	LeaderID, LeaderURL            string
	AppliedIndex                   uint64 // last entry the state machine applied
	CommitIndex                    uint64
	Digest                         uint64
	ClockMs                        int64 // committed clock
	Records, Locks                 int
	FeatureLevel                   uint32 // of the cluster: what every member understands
	// StateDiffersFrom is a voter whose state differs from this node's; "" for none. StateBlind says that too few
	// voters respond to find a damaged node.
	StateDiffersFrom string
	StateBlind       bool
	// DeliveriesHeld says that no event is delivered until an operator releases the deliveries. QueuedEvents is how
	// many wait for an attempt.
	DeliveriesHeld bool
	QueuedEvents   int
	// Voters counts the voting members, and HealthyVoters those of them that are healthy. FailureTolerance is how many
	// more may fail before the cluster stops accepting writes; negative if it has stopped.
	Voters, HealthyVoters, FailureTolerance int
	Nodes                                   []NodeStatus // this one included, by id
}

// NodeStatus is what this node knows of a member, or of itself.
type NodeStatus struct {
	ID, RaftAddr, HTTPURL string
	Self                  bool
	Role                  string // leader, follower, candidate; "" while unknown
	Voter                 bool
	NonVoter              bool // permanently
	// Reachable members responded to this node recently. Healthy ones are also in contact with the leader and have
	// caught up.
	Reachable, Healthy bool
	Strained           bool // it gets too little processor time
	Term               uint64
	AppliedIndex       uint64
	Lag                uint64        // committed entries that it has not applied, as far as this node knows
	LastSeen           time.Duration // since it answered this node; -1 if it never did
	LastContact        time.Duration // since it heard from the leader, by its own account; -1 if it never did
	ClockOffset        time.Duration // its wall clock against this node's
	DiskFree           int64         // bytes
	DiskTotal          int64
	Version            string
	FeatureLevel       uint32
	GossipKey          string // fingerprint of the key it encrypts gossip with; "" for none
	Facts
}

// maxSilence is how long a member may be silent and still be shown as healthy. Changes of the membership are more patient, see peerFresh.
const maxSilence = time.Second

// Status returns the node's view of itself and the cluster.
func (n *Node) Status() Status {
	leader, _ := n.Leader()
	s := Status{
		NodeID:       n.ID(),
		ClusterID:    n.Directory().ClusterID,
		ClusterName:  n.cfg.ClusterName,
		Version:      n.cfg.Version,
		Role:         roleName(n.raft.State()),
		Term:         n.raft.CurrentTerm(),
		LeaderID:     leader.ID,
		LeaderURL:    leader.HTTPURL,
		CommitIndex:  n.logs.Flushed(n.raft.CommitIndex()),
		FeatureLevel: n.Directory().FeatureLevel,

		DeliveriesHeld: n.Directory().DeliveriesHeld,
	}
	compared := n.peers.compareStates()
	s.StateDiffersFrom, s.StateBlind = string(compared.differsFrom), compared.blind
	o := n.State.outline()
	s.AppliedIndex, s.Digest, s.ClockMs = o.index, o.digest, o.clockMs
	s.Records, s.Locks, s.QueuedEvents = o.records, o.locks, o.queued
	s.Nodes = n.peers.members()
	for i := range s.Nodes {
		node := &s.Nodes[i]
		if node.LastSeen >= maxSilence {
			node.Healthy = false
		}
		if node.Voter {
			s.Voters++
		}
		if node.Voter && node.Healthy {
			s.HealthyVoters++
		}
	}
	if s.Voters > 0 {
		s.FailureTolerance = s.HealthyVoters - (s.Voters/2 + 1)
	}
	return s
}

// members returns the status of all members, by id.
func (p *peers) members() (all []NodeStatus) {
	servers := p.roster.servers()
	slices.SortFunc(servers, func(a, b raft.Server) int { return cmp.Compare(a.ID, b.ID) })
	for _, s := range servers {
		all = append(all, p.nodeStatus(s))
	}
	keepOneLeader(all)
	return all
}

// keepOneLeader clears the role of all leaders but the one of the latest term. The others have stepped down, or will
// when they learn of it.
func keepOneLeader(nodes []NodeStatus) {
	var latest uint64
	for _, m := range nodes {
		if m.Role == roleName(raft.Leader) {
			latest = max(latest, m.Term)
		}
	}
	for i, m := range nodes {
		if m.Role == roleName(raft.Leader) && m.Term < latest {
			nodes[i].Role = ""
		}
	}
}

// nodeStatus returns what this node knows of a member, or its own status.
func (p *peers) nodeStatus(server raft.Server) NodeStatus {
	s := NodeStatus{
		ID:          string(server.ID),
		RaftAddr:    string(server.Address),
		Self:        server.ID == p.roster.self,
		Voter:       server.Suffrage == raft.Voter,
		LastSeen:    -1,
		LastContact: -1,
	}
	if m := p.roster.directory().Member(s.ID); m != nil {
		s.NonVoter = m.NonVoter
	}
	now := time.Now()
	h, ok := p.get(server.ID)
	if s.Self {
		h, ok = peerStatus{reply: p.introduce(), asked: now, at: now}, true
	}
	if !ok {
		return s
	}
	r := &h.reply
	s.HTTPURL, s.Version, s.FeatureLevel, s.Role = r.HTTPURL, r.Version, r.Feature, r.Role
	s.Term, s.AppliedIndex, s.LastContact = r.Term, r.Applied, r.Contact
	s.Strained, s.Facts = r.Strained, r.Facts
	s.DiskFree, s.DiskTotal, s.GossipKey = r.DiskFree, r.DiskTotal, r.GossipKey
	s.LastSeen = now.Sub(h.at)
	s.ClockOffset = r.Wall.Sub(p.wall().Add(-s.LastSeen))
	if s.Reachable = h.fresh(); !s.Reachable {
		s.Role = "" // another one may lead by now
	}
	if commit := p.raft.CommitIndex(); commit > r.RaftApplied {
		s.Lag = commit - r.RaftApplied
	}
	s.Healthy = s.Reachable && r.Contact >= 0 && r.Contact < peerFresh && s.Lag <= maxReadyLag &&
		r.Behind <= maxReadyBehind
	return s
}

// statusOf returns the status of a member.
func (p *peers) statusOf(id string) (NodeStatus, bool) {
	server, ok := p.roster.serverOf(raft.ServerID(id))
	if !ok {
		return NodeStatus{}, false
	}
	return p.nodeStatus(server), true
}

func (p *peers) memberStatus(id raft.ServerID) NodeStatus {
	status, _ := p.statusOf(string(id))
	return status
}

func roleName(s raft.RaftState) string {
	switch s {
	case raft.Leader:
		return "leader"
	case raft.Candidate:
		return "candidate"
	case raft.Shutdown:
		return "shutdown"
	default:
		return "follower"
	}
}
