package adminapi

import (
	"context"
	"fmt"
	"time"

	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/warnings"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cluster"
)

// memberTimeout limits the time for one change of the cluster's members or leader. Such a change may have to contact a node,
// wait for an earlier change, and commit both a log entry and a new Raft configuration.
const memberTimeout = 13 * time.Second

// addNode adds a node to the cluster. The node becomes a voter once it has caught up with the log, unless you add it as a
// non-voter.
func addNode(ctx context.Context, req *request, in types.NewNode) (*types.Node, error) {
	added, err := pipeline.FromLeader(ctx, &req.Caller, func() (cluster.NodeStatus, error) {
		return req.Node().AddNode(ctx, in.RaftAddr, in.NonVoter)
	})
	if err != nil {
		return nil, err
	}
	return nodeOf(&added), nil
}

// removeNode removes a node from the cluster. Use a dry run to preview the effect. If you remove the leader, it first transfers
// leadership, and then redirects the client to the new leader.
func removeNode(ctx context.Context, req *request, in types.NodeRemoval) (*types.RemovedNode, error) {
	id := req.Param("node")
	r, err := pipeline.FromLeader(ctx, &req.Caller, func() (cluster.Removal, error) {
		if in.DryRun {
			return req.Node().PlanRemoval(id)
		}
		return req.Node().RemoveNode(ctx, id, cluster.RemoveOptions{Force: in.Force, By: req.Actor()})
	})
	if err != nil {
		return nil, err
	}
	if in.DryRun {
		req.SetOutcome("removal_planned")
	}
	return &types.RemovedNode{
		NodeID:        r.NodeID,
		Removed:       !in.DryRun,
		Voter:         r.Voter,
		Voters:        r.Voters,
		HealthyVoters: r.Healthy,
		Quorum:        r.Quorum,
		Safe:          r.Safe,
		Consequence:   r.Consequence,
	}, nil
}

// promoteNode promotes a node to a voter.
func promoteNode(ctx context.Context, req *request, _ struct{}) (*types.Node, error) {
	promoted, err := pipeline.FromLeader(ctx, &req.Caller, func() (cluster.NodeStatus, error) {
		return req.Node().PromoteNode(ctx, req.Param("node"))
	})
	if err != nil {
		return nil, err
	}
	return nodeOf(&promoted), nil
}

// transferLeadership transfers leadership to another node.
func transferLeadership(ctx context.Context, req *request, in types.LeaderTransfer) (*types.Leader, error) {
	leader, err := pipeline.FromLeader(ctx, &req.Caller, func() (string, error) {
		return req.Node().TransferLeadership(ctx, in.NodeID)
	})
	return &types.Leader{LeaderID: leader}, err
}

// releaseDeliveries resumes webhook deliveries after a restore.
func releaseDeliveries(ctx context.Context, req *request, _ struct{}) (*types.ReleasedDeliveries, error) {
	queued, err := pipeline.FromLeader(ctx, &req.Caller, func() (int64, error) {
		return req.Node().ReleaseDeliveries(ctx, req.Actor())
	})
	return &types.ReleasedDeliveries{OK: true, QueuedEvents: queued}, err
}

// showCluster retrieves this node's view of the cluster. It works even when there is no leader.
func showCluster(_ context.Context, req *request, _ struct{}) (*types.Cluster, error) {
	status := req.Node().Status()
	return req.clusterOf(&status), nil
}

// showStatus retrieves this node's status. The response includes the node's view of the cluster and the size of its state.
func showStatus(_ context.Context, req *request, _ struct{}) (*types.Status, error) {
	status := req.Node().Status()
	return &types.Status{
		Cluster: *req.clusterOf(&status),
		Digest:  fmt.Sprintf("%016x", status.Digest), // JSON numbers do not carry 64 bits
		Records: status.Records,
		Locks:   status.Locks,
	}, nil
}

// showRates retrieves the cluster's activity in the last hour. Every node can return these figures, even when there is no leader.
// They are lost if all nodes stop at the same time.
func showRates(_ context.Context, req *request, _ struct{}) (*types.Rates, error) {
	out := &types.Rates{BucketSeconds: int64(time.Minute.Seconds())}
	ms := func(d time.Duration) float64 { return float64(d.Microseconds()) / 1_000 }
	for _, m := range req.Node().Rates() {
		if at := types.TimeOf(m.AtMs); req.Date().Sub(at.Time) < time.Hour {
			out.Buckets = append(out.Buckets, types.RateBucket{
				At: at, Leader: m.Leader, Nodes: m.Members, Away: m.Away,
				Claims: m.Claims, Replays: m.Replays, Refused: m.Refused, P50Ms: ms(m.P50), P99Ms: ms(m.P99),
			})
		}
	}
	return out, nil
}

func (req *request) clusterOf(s *cluster.Status) *types.Cluster {
	out := &types.Cluster{
		ClusterID:        s.ClusterID,
		ClusterName:      s.ClusterName,
		NodeID:           s.NodeID,
		Version:          req.api.Version,
		FeatureLevel:     s.FeatureLevel,
		Role:             s.Role,
		Term:             s.Term,
		LeaderID:         s.LeaderID,
		LeaderURL:        s.LeaderURL,
		Forwards:         req.api.Forwards,
		AppliedIndex:     s.AppliedIndex,
		CommitIndex:      s.CommitIndex,
		Voters:           s.Voters,
		HealthyVoters:    s.HealthyVoters,
		FailureTolerance: s.FailureTolerance,
		Clock:            types.Time{Time: time.UnixMilli(req.Node().Directory().WallMs(s.ClockMs))},
		StateDiffersFrom: s.StateDiffersFrom,
		StateBlind:       s.StateBlind,
		DeliveriesHeld:   s.DeliveriesHeld,
		QueuedEvents:     s.QueuedEvents,
	}
	for _, m := range req.Node().Directory().Members() {
		if m.Removed() {
			out.RemovedNodeIDs = append(out.RemovedNodeIDs, m.NodeID)
		}
	}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		out.Nodes = append(out.Nodes, *nodeOf(n))
		if n.ID == s.LeaderID {
			out.LeaderSince = types.TimeOf(n.LeaderSinceMs)
			out.LeaderGapMs = n.LeaderGap.Milliseconds()
		}
	}
	return out
}

// nodeOf converts a node's status. The result has no NodeReport if the node was never reached, because only the node itself
// knows those values.
func nodeOf(n *cluster.NodeStatus) *types.Node {
	out := &types.Node{
		ID:        n.ID,
		Self:      n.Self,
		Voter:     n.Voter,
		NonVoter:  n.NonVoter,
		RaftAddr:  n.RaftAddr,
		Reachable: n.Reachable,
		Healthy:   n.Healthy,
	}
	if n.LastSeen < 0 {
		return out
	}
	out.NodeReport = &types.NodeReport{
		LastSeenMs:    n.LastSeen.Milliseconds(),
		Role:          n.Role,
		Term:          n.Term,
		AppliedIndex:  n.AppliedIndex,
		Lag:           n.Lag,
		Strained:      n.Strained,
		Task:          n.Task,
		ClockOffsetMs: n.ClockOffset.Milliseconds(),
		Version:       n.Version,
		FeatureLevel:  n.FeatureLevel,
		HTTPURL:       n.HTTPURL,
		GossipKey:     n.GossipKey,
		StartedAt:     types.TimeOf(n.StartedAtMs),
		LastBackupAt:  types.TimeOf(n.BackupAtMs),
		BackupBytes:   n.BackupBytes,
		ScrubDueAt:    types.TimeOf(n.ScrubDueMs),
		KEKMissing:    n.LockedTenants > 0,
		Superseded:    n.Standing.Superseded,
	}
	_, out.CertificateExpiresAt = warnings.FirstCertificate(n)
	if n.LastContact >= 0 {
		out.LastContactMs = new(n.LastContact.Milliseconds())
	}
	// A node that has not responded yet has reported neither its start time nor whether it schedules backups.
	if n.StartedAtMs != 0 {
		out.SchedulesBackups = new(n.BackupEvery > 0)
	}
	if n.DiskTotal > 0 {
		out.DiskFreeBytes = new(n.DiskFree)
		out.DiskTotalBytes = new(n.DiskTotal)
	}
	return out
}
