package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

// Removal describes what removing a node would mean for the cluster.
type Removal struct {
	NodeID string
	// Voter says that the node votes now. The next three fields describe the cluster without the node: its voters, how
	// many of them are healthy, and how many must be healthy for the cluster to work.
	Voter                   bool
	Voters, Healthy, Quorum int
	// Safe says that the removal leaves a majority of healthy voters. An unsafe removal is rejected unless it is forced.
	Safe bool
	// Consequence describes the result for an operator.
	Consequence string
}

// AddNode adds the node at raftAddr to the cluster as a non-voter. Unless nonVoter is set, the node becomes a voter after it
// has been healthy for Config.PromoteAfter. Only the leader can add a node. AddNode changes nothing if the node is a member
// already.
func (m *membership) AddNode(ctx context.Context, raftAddr string, nonVoter bool) (NodeStatus, error) {
	if !m.clusterView.IsLeader() {
		return NodeStatus{}, ErrNotLeader
	}

	probing, done := context.WithTimeout(ctx, probeTimeout)
	who, err := m.handshake.probe(probing, raftAddr)
	done()
	if r, ok := refusalOf(err); ok {
		return NodeStatus{}, r
	}
	if err != nil {
		return NodeStatus{}, refuse(ReasonUnreachable, "cannot reach a node at %s that can join: %s", raftAddr, whyUnreachable(err))
	}

	own := m.handshake.binding.clusterID()
	if who.ClusterID != "" && who.ClusterID != own {
		return NodeStatus{}, refuse(ReasonOtherCluster, "%s at %s already belongs to cluster %s",
			who.NodeID, raftAddr, who.ClusterID)
	}
	request := JoinRequest{
		ClusterID: own, NodeID: who.NodeID, DiskID: who.DiskID, RaftAddr: who.RaftAddr,
		NonVoter: nonVoter || who.NonVoter, Version: who.Version, Feature: who.Feature,
	}
	if err := m.checkJoin(request); err != nil {
		return NodeStatus{}, err
	}

	// A node that is bound also asks to join by itself. So the binding is part of the change, and that request has to wait.
	err = m.change(ctx, func() error {
		if err := m.bind(ctx, who.NodeID, raftAddr); err != nil {
			return err
		}
		return m.addUnlessMember(ctx, request)
	})
	if err != nil {
		return NodeStatus{}, err
	}
	return m.peers.memberStatus(who.NodeID), nil
}

// bind tells a node that this leader is about to add it.
func (m *membership) bind(ctx context.Context, id raft.ServerID, raftAddr string) error {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout) // other changes of the members wait meanwhile
	defer cancel()
	request := BindRequest{ClusterID: m.handshake.binding.clusterID(), Leader: m.cfg.RaftAdvertise}
	var reply BindReply
	if err := m.handshake.ask(ctx, located(id, raft.ServerAddress(raftAddr)), methodBind, request, &reply); err != nil {
		return refuse(ReasonUnreachable, "%s did not respond to the request to join: %v", id, err)
	}
	if !reply.Accepted {
		return refuse(ReasonOtherCluster, "%s rejected the request to join: %s", id, reply.Reason)
	}
	return nil
}

// PlanRemoval returns what removing the node would mean. It changes nothing.
func (m *membership) PlanRemoval(id string) (Removal, error) {
	if !m.clusterView.IsLeader() {
		return Removal{}, ErrNotLeader
	}
	status, ok := m.peers.statusOf(id)
	// The state machine may list a node that is not in raft's configuration yet. If that node is gone, it will never enter
	// the configuration, so it must be possible to remove it in this state.
	if known := m.clusterView.directory().Member(id); !ok && (known == nil || known.Removed()) {
		return Removal{}, m.unknownNode(id)
	}

	r := Removal{NodeID: id, Voter: status.Voter}
	for _, s := range m.peers.members() {
		if s.Voter && s.ID != id {
			r.Voters++
			if s.Healthy {
				r.Healthy++
			}
		}
	}
	r.Quorum = r.Voters/2 + 1
	r.Safe = r.Voters > 0 && (!r.Voter || r.Healthy >= r.Quorum)
	r.Consequence = r.describe()
	return r, nil
}

func (r Removal) describe() string {
	switch {
	case !r.Voter:
		return fmt.Sprintf("%s is a non-voter, so removing it does not affect the quorum", r.NodeID)
	case r.Voters == 0:
		return fmt.Sprintf("%s is the only voter, and the cluster cannot run without it", r.NodeID)
	case !r.Safe:
		return fmt.Sprintf("without %s there are %d voters, of which %d are healthy and %d are needed: "+
			"writes will fail until more voters are healthy", r.NodeID, r.Voters, r.Healthy, r.Quorum)
	}
	// Released runbooks show this sentence, and users' scripts may search for it.
	return fmt.Sprintf("without %s there are %d voters, %d of them healthy: %d more may fail",
		r.NodeID, r.Voters, r.Healthy, r.Healthy-r.Quorum)
}

func (m *membership) unknownNode(id string) error {
	if known := m.clusterView.directory().Member(id); known != nil && known.Removed() {
		return refuse(ReasonRemovedNode, "%s was already removed", shortened(id))
	}
	return refuse(ReasonUnknownNode, "this cluster has no member %q", shortened(id))
}

// shortened cuts a node id from a request to a length that can be shown.
func shortened(id string) string { return id[:min(len(id), fsm.MaxNodeIDBytes)] }

// RemoveOptions are the options of RemoveNode.
type RemoveOptions struct {
	// Force removes the node even if too few healthy voters are left.
	Force bool
	// By is the operator who asks for the removal, for the audit log. If By has no name, the audit log shows the cluster
	// itself as the actor.
	By fsm.Actor
}

// RemoveNode removes a node from the cluster for good, and its id is never used again. It rejects an unsafe removal with
// ReasonQuorumAtRisk unless that is forced, and always refuses to remove the only voter. A leader that is asked to remove
// itself transfers leadership and returns ErrNotLeader. The caller then asks the next leader.
func (m *membership) RemoveNode(ctx context.Context, id string, options RemoveOptions) (Removal, error) {
	release, err := m.begin(ctx)
	if err != nil {
		return Removal{}, err
	}
	defer release()
	plan, err := m.PlanRemoval(id) // after begin, so that no other change can invalidate the plan
	if err != nil {
		return Removal{}, err
	}
	if !plan.Safe && (!options.Force || plan.Voters == 0) {
		return plan, refuse(ReasonQuorumAtRisk, "%s was not removed: %s", id, plan.Consequence)
	}
	if raft.ServerID(id) == m.clusterView.self {
		if _, err := m.TransferLeadership(ctx, ""); err != nil {
			return plan, err
		}
		return plan, ErrNotLeader
	}
	// Remove the node from the state machine first, and only then from raft's configuration. After the first step, the id
	// cannot be used again. If the removal is interrupted between the two steps, reconcileMembers completes it.
	if err := m.commit(ctx, m.attributed(options.By, fsm.RemoveMember{NodeID: id})); err != nil {
		return plan, err
	}
	if err := m.removeServer(ctx, raft.ServerID(id)); err != nil {
		// The removal is committed despite this error.
		m.log.Warn("removed a node; it is still in raft's configuration", "peer", id, "error", err)
		return plan, nil
	}
	m.log.Info("removed a node", "peer", id, "forced", options.Force)
	return plan, nil
}

// attributed adds the operator to a command, for the audit log.
func (m *membership) attributed(by fsm.Actor, cmd fsm.Command) fsm.Command {
	if by.Name == "" {
		return cmd
	}
	return fsm.Audited{By: by, Command: cmd}
}

// PromoteNode makes a member a voter if the member has caught up. This also works for a member that joined as a permanent
// non-voter.
func (m *membership) PromoteNode(ctx context.Context, id string) (NodeStatus, error) {
	if !m.clusterView.IsLeader() {
		return NodeStatus{}, ErrNotLeader
	}
	status, ok := m.awaitHealthy(ctx, id)
	switch {
	case !ok:
		return NodeStatus{}, m.unknownNode(id)
	case status.Voter:
		return status, nil
	case !status.Healthy:
		return NodeStatus{}, refuse(ReasonNotCaughtUp, "%s is unhealthy or lagging (%d entries behind), "+
			"so promoting it would reduce the cluster's failure tolerance; promote it when it has caught up", id, status.Lag)
	}
	release, err := m.begin(ctx)
	if err != nil {
		return NodeStatus{}, err
	}
	defer release()
	if known := m.clusterView.directory().Member(id); known != nil && known.NonVoter {
		if err := m.commit(ctx, fsm.AddMember{NodeID: id, DiskID: known.DiskID}); err != nil {
			return NodeStatus{}, err
		}
	}
	if err := m.makeVoter(ctx, raft.ServerID(id)); err != nil {
		return NodeStatus{}, err
	}
	return m.peers.memberStatus(raft.ServerID(id)), nil
}

// newcomerPatience is how long a promotion waits for a node to become healthy. The wait is needed because a node that has
// just started may report itself ready before the leader sees it as healthy.
const newcomerPatience = 3 * time.Second

// awaitHealthy waits up to newcomerPatience for a node to become healthy, and returns its status.
func (m *membership) awaitHealthy(ctx context.Context, id string) (status NodeStatus, known bool) {
	ctx, cancel := context.WithTimeout(ctx, newcomerPatience)
	defer cancel()
	for {
		status, known = m.peers.statusOf(id)
		if !known || status.Healthy || status.Voter {
			return status, known
		}
		if !ctxtime.Sleep(ctx, pingEvery) {
			return status, known
		}
	}
}

// TransferLeadership transfers leadership to the voter with this id, or to the best candidate if id is "". It returns
// the new leader.
func (m *membership) TransferLeadership(ctx context.Context, id string) (leader string, err error) {
	if !m.clusterView.IsLeader() {
		return "", ErrNotLeader
	}
	candidates := m.leadership.successors()
	if id != "" {
		to, err := m.candidate(id)
		if err != nil || to.ID == m.clusterView.self {
			return string(to.ID), err
		}
		candidates = []raft.Server{to}
	}

	term := m.raft.CurrentTerm()
	if err = m.leadership.askToLead(ctx, candidates...); err == nil {
		leader, err = m.awaitOtherLeader(ctx, term)
	}
	switch {
	case errors.Is(err, errNoSuccessor) && id == "":
		return "", refuse(ReasonUnreachable, "no other voter responds: there is no node to transfer leadership to")
	case errors.Is(err, errNoSuccessor):
		err = errors.New("it does not respond, or is shutting down")
	case err == nil && id != "" && leader != id:
		err = fmt.Errorf("%s was elected instead", leader)
	}
	if err != nil {
		return "", refuse(ReasonNotCaughtUp, "leadership was not transferred to %s: %v", cmp.Or(id, "another node"), err)
	}
	return leader, nil
}

// otherLeaderPatience is how long a node that has stepped down in a transfer waits to hear from the next leader.
const otherLeaderPatience = 8 * time.Second

// awaitOtherLeader returns the node that leads after the given term, in which this node has led.
func (m *membership) awaitOtherLeader(ctx context.Context, term uint64) (leader string, err error) {
	ctx, cancel := context.WithTimeout(ctx, otherLeaderPatience)
	defer cancel()
	var id raft.ServerID
	other := func() bool { return id != "" && id != m.clusterView.self }
	pollUntil(ctx, func() bool {
		id = m.leaderAfter(term)
		return other() || m.clusterView.IsLeader()
	})
	switch {
	case other():
		return string(id), nil
	case ctx.Err() == nil:
		return "", fmt.Errorf("%s was elected again", m.clusterView.self)
	}
	return "", fmt.Errorf("%s has stepped down, but no new leader is known yet", m.clusterView.self)
}

// leaderAfter returns the leader that follows the given term, or "" if none is known yet. Raft learns of that leader only
// after it has saved the new term and its vote, which takes seconds on a slow disk. The peers' status needs no disk.
func (m *membership) leaderAfter(term uint64) raft.ServerID {
	if _, id := m.raft.LeaderWithID(); id != "" {
		return id
	}
	for _, h := range m.peers.fresh() {
		if h.reply.Leading && h.reply.Term > term {
			return h.reply.ID
		}
	}
	return ""
}

// candidate returns the voter with this id if it can lead now.
func (m *membership) candidate(id string) (raft.Server, error) {
	status, ok := m.peers.statusOf(id)
	switch {
	case !ok:
		return raft.Server{}, m.unknownNode(id)
	case !status.Voter:
		return raft.Server{}, refuse(ReasonNoVote, "%s is a non-voter and cannot become the leader", id)
	case !status.Self && !status.Healthy:
		return raft.Server{}, refuse(ReasonNotCaughtUp, "%s is unhealthy or too far behind to become the leader", id)
	}
	return raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(status.RaftAddr)}, nil
}

// ReleaseDeliveries resumes the deliveries that were held because of a restored backup or a setting. It returns the number
// of queued events. Only the leader can release deliveries. The call also succeeds if none were held.
func (m *membership) ReleaseDeliveries(ctx context.Context, by fsm.Actor) (queued int64, err error) {
	if !m.clusterView.IsLeader() {
		return 0, ErrNotLeader
	}
	if m.cfg.HoldDeliveries {
		return 0, refuse(ReasonDeliveriesHeld, "the leader, %s, was started with --hold-deliveries; nothing was released. "+
			"Restart the nodes without that flag, then try again", m.clusterView.self)
	}
	results, _, err := m.proposer.Propose(ctx, []Call{{Command: m.attributed(by, fsm.HoldDeliveries{})}})
	if err != nil {
		return 0, err
	}
	m.log.Info("released webhook deliveries", "queuedEvents", results[0].Count)
	return results[0].Count, nil
}
