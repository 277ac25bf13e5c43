package types

// Cluster is one node's view of the cluster.
type Cluster struct {
	// ClusterID is a random id that the cluster got when it was bootstrapped.
	ClusterID string `json:"clusterId"`
	// ClusterName is the name that the nodes are configured with.
	ClusterName string `json:"clusterName"`
	// NodeID is the id of the node that responds.
	NodeID string `json:"nodeId"`
	// Version is the release that the node runs.
	Version string `json:"version"`
	// FeatureLevel is the cluster's feature level, which all nodes support.
	FeatureLevel uint32 `json:"featureLevel"`
	// Role is the node's Raft role.
	Role string `json:"role" enum:"leader,follower,candidate,shutdown"`
	// Term is the node's Raft term.
	Term uint64 `json:"term"`
	// LeaderID is the leader's id. It is empty if the node knows no leader.
	LeaderID string `json:"leaderId"`
	// LeaderURL is the address at which clients reach the leader.
	LeaderURL string `json:"leaderUrl"`
	// Forwards says that the node forwards requests, so that clients need not reach the leader.
	Forwards bool `json:"forwards,omitzero"`
	// LeaderSince is when the leader began to serve.
	LeaderSince Time `json:"leaderSince,omitzero"`
	// LeaderGapMs measures the gap before the current leader took office. The gap begins when that node last heard from an
	// earlier leader, and ends when it began to serve as leader. The field is absent if that node had not heard from any
	// leader since its process started.
	LeaderGapMs int64 `json:"leaderGapMs,omitzero"`
	// AppliedIndex is the last entry of the Raft log that the node has applied.
	AppliedIndex uint64 `json:"appliedIndex"`
	// CommitIndex is the last entry that the node knows to be committed.
	CommitIndex uint64 `json:"commitIndex"`
	// Voters is the number of nodes that vote.
	Voters int `json:"voters"`
	// HealthyVoters is the number of voters that are healthy.
	HealthyVoters int `json:"healthyVoters"`
	// FailureTolerance is how many more voters may fail before the cluster stops accepting writes. It is negative if too
	// many have failed.
	FailureTolerance int `json:"failureTolerance"`
	// Clock is the current time of the cluster clock, which measures leases and TTLs.
	Clock Time `json:"clock"`
	// StateDiffersFrom is the id of a voter whose state differs from this node's, or empty.
	StateDiffersFrom string `json:"stateDiffersFrom"`
	// StateBlind says that the cluster cannot detect a node with a damaged state, because too few voters respond.
	StateBlind bool `json:"stateBlind"`
	// DeliveriesHeld says that no events are delivered until an operator releases the deliveries.
	DeliveriesHeld bool `json:"deliveriesHeld"`
	// QueuedEvents is the number of events that wait for their delivery.
	QueuedEvents int `json:"queuedEvents"`
	// Nodes are the members of the cluster.
	Nodes []Node `json:"nodes"`
	// RemovedNodeIDs are the ids of the removed nodes. A new node cannot use one of them.
	RemovedNodeIDs []string `json:"removedNodeIds,omitzero"`
}

// Status is a node's view of the cluster, and the size of the node's state.
type Status struct {
	Cluster
	// Digest is a hash of the state. It is the same on nodes with the same AppliedIndex.
	Digest string `json:"digest"`
	// Records is the number of records, including the locked ones.
	Records int `json:"records"`
	// Locks is the number of records that are locked.
	Locks int `json:"locks"`
}

// Node is a member of the cluster, as another member sees it.
type Node struct {
	// ID identifies the node in paths.
	ID string `json:"id"`
	// Self says that this is the node that responds.
	Self bool `json:"self"`
	// Voter says that the node votes.
	Voter bool `json:"voter"`
	// NonVoter says that the node is a permanent non-voter, which the cluster never promotes to a voter automatically.
	NonVoter bool `json:"nonVoter"`
	// RaftAddr is the address at which the other nodes reach this node.
	RaftAddr string `json:"raftAddr"`
	// Reachable says that the node has responded recently.
	Reachable bool `json:"reachable"`
	// Healthy says that the node is reachable and keeps up with the leader.
	Healthy bool `json:"healthy"`
	// NodeReport is absent if the node was never reached.
	*NodeReport
}

// NodeReport is what a member reported about itself when it was last reached.
type NodeReport struct {
	// LastSeenMs is how long ago the node was last reached.
	LastSeenMs int64 `json:"lastSeenMs"`
	// Role is the node's Raft role.
	Role string `json:"role"`
	// Term is the node's Raft term.
	Term uint64 `json:"term"`
	// AppliedIndex is the last entry of the Raft log that the node has applied.
	AppliedIndex uint64 `json:"appliedIndex"`
	// Lag is the number of committed log entries that the node has not applied yet.
	Lag uint64 `json:"lag"`
	// LastContactMs is how long ago the node heard from the leader.
	LastContactMs *int64 `json:"lastContactMs,omitzero"`
	// Strained says that the node gets too little CPU time.
	Strained bool `json:"strained"`
	// Task describes in words the node's progress in receiving, verifying or loading a snapshot or a backup.
	Task string `json:"task,omitzero"`
	// ClockOffsetMs is how far the node's wall clock is ahead of the responding node's.
	ClockOffsetMs int64 `json:"clockOffsetMs"`
	// DiskFreeBytes is the free space on the disk with the data directory.
	DiskFreeBytes *int64 `json:"diskFreeBytes,omitzero"`
	// DiskTotalBytes is the size of the disk with the data directory.
	DiskTotalBytes *int64 `json:"diskTotalBytes,omitzero"`
	// Version is the release that the node runs.
	Version string `json:"version"`
	// FeatureLevel is the highest feature level that the node's release supports.
	FeatureLevel uint32 `json:"featureLevel"`
	// HTTPURL is the address at which clients reach the node.
	HTTPURL string `json:"httpUrl"`
	// GossipKey is a fingerprint of the key that encrypts the gossip. It may be empty.
	GossipKey string `json:"gossipKey"`
	// StartedAt is when the node's process started.
	StartedAt Time `json:"startedAt,omitzero"`
	// CertificateExpiresAt is the earlier of the expiry times of the node's two certificates. The node shows one certificate
	// to other nodes, and one to clients.
	CertificateExpiresAt Time `json:"certificateExpiresAt,omitzero"`
	// SchedulesBackups says whether the node has a directory or a bucket for scheduled backups. It is absent if that is unknown.
	SchedulesBackups *bool `json:"schedulesBackups,omitzero"`
	// LastBackupAt is when the node made its newest scheduled backup.
	LastBackupAt Time `json:"lastBackupAt,omitzero"`
	// BackupBytes is the size of the node's newest scheduled backup.
	BackupBytes int64 `json:"backupBytes,omitzero"`
	// ScrubDueAt is when the node begins, or began, to remove erased data from its files. It is absent once the data is
	// removed.
	ScrubDueAt Time `json:"scrubDueAt,omitzero"`
	// KEKMissing says that the node lacks the key-encryption key of a tenant, and so cannot accept that tenant's webhooks.
	KEKMissing bool `json:"kekMissing"`
	// Superseded says that a recovery has created a second cluster from the node's cluster, and the node has met that
	// second cluster. The node waits for an operator's decision.
	Superseded bool `json:"superseded,omitzero"`
}

// NewNode adds a node to the cluster. The node is identified by the address at which it responds.
type NewNode struct {
	// RaftAddr is the address at which the other nodes reach the new node, such as 10.0.0.4:4100.
	RaftAddr string `json:"raftAddr" required:"true" format:"address"`
	// NonVoter adds the node as one that never votes.
	NonVoter bool `json:"nonVoter,omitzero"`
}

// NodeRemoval says how to remove a node.
type NodeRemoval struct {
	// Force removes the node even if too few healthy voters are left.
	Force bool `json:"force,omitzero"`
	// DryRun changes nothing, and returns what a removal would do.
	DryRun bool `json:"dryRun,omitzero"`
}

// RemovedNode is what the removal of a node does to the cluster.
type RemovedNode struct {
	// NodeID is the id of the node.
	NodeID string `json:"nodeId"`
	// Removed is false after a dry run.
	Removed bool `json:"removed"`
	// Voter says whether the node votes.
	Voter bool `json:"voter"`
	// Voters is the number of voters that are left.
	Voters int `json:"voters"`
	// HealthyVoters is how many of the remaining voters are healthy.
	HealthyVoters int `json:"healthyVoters"`
	// Quorum is how many of the remaining voters make a majority.
	Quorum int `json:"quorum"`
	// Safe says whether enough healthy voters are left.
	Safe bool `json:"safe"`
	// Consequence is what the removal does, in words.
	Consequence string `json:"consequence"`
}

// LeaderTransfer makes another node the leader.
type LeaderTransfer struct {
	_ struct{} `body:"optional"`

	// NodeID is the id of the next leader. Without it, the cluster chooses.
	NodeID string `json:"nodeId,omitzero" minBytes:"1" maxBytes:"63"`
}

// Leader is the leader after a transfer.
type Leader struct {
	// LeaderID is the id of the node that leads now.
	LeaderID string `json:"leaderId"`
}

// ReleasedDeliveries confirms that the delivery of events, which was held after a restore, has resumed.
type ReleasedDeliveries struct {
	// OK is always true.
	OK bool `json:"ok"`
	// QueuedEvents is the number of events that wait for their delivery.
	QueuedEvents int64 `json:"queuedEvents"`
}

// Rates describes the cluster's activity in the last hour.
type Rates struct {
	// BucketSeconds is the length of a bucket.
	BucketSeconds int64 `json:"bucketSeconds"`
	// Buckets are in the order of time, the oldest first. The last bucket may still grow. A minute without a leader has no
	// bucket.
	Buckets []RateBucket `json:"buckets"`
}

// RateBucket describes the cluster's activity in one minute.
type RateBucket struct {
	// At is when the bucket begins.
	At Time `json:"at"`
	// Leader is the id of the last node that led during this minute.
	Leader string `json:"leader"`
	// Nodes are the ids of all members.
	Nodes []string `json:"nodes"`
	// Away lists the ids of the nodes that did not respond at some time during this minute.
	Away []string `json:"away"`
	// Claims is the number of granted locks, plus the number of results that were saved without a lock.
	Claims int64 `json:"claims"`
	// Replays is the number of claims that got a saved result.
	Replays int64 `json:"replays"`
	// Refused is the number of claims and events that were refused because they exceeded a limit, or because their tenant
	// was suspended.
	Refused int64 `json:"refused"`
	// P50Ms is the median time from proposing a log entry until it was applied, estimated from a histogram.
	P50Ms float64 `json:"p50Ms"`
	// P99Ms is the time within which 99 % of the entries were applied.
	P99Ms float64 `json:"p99Ms"`
}
