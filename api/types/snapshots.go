package types

// SnapshotRestore says how a backup is restored.
type SnapshotRestore struct {
	// OtherCluster allows a backup of another cluster, although this one has tenants.
	OtherCluster bool `json:"otherCluster,omitzero"`
	// ReviveKeys makes API keys valid again that were revoked since the backup.
	ReviveKeys bool `json:"reviveKeys,omitzero"`
	// MinEpoch is the lowest epoch of new fences. Name one above that of every other cluster that went on from this backup.
	MinEpoch int64 `json:"minEpoch,omitzero" maximum:"4096"`
}

// RestoredSnapshot is the state after a restore.
type RestoredSnapshot struct {
	// Index is the entry of the Raft log at which the backup took effect.
	Index uint64 `json:"index"`
	// Epoch is the upper part of all new fences. It is higher than before.
	Epoch uint64 `json:"epoch"`
	// Records is the number of records in the backup.
	Records int `json:"records"`
	// DeliveriesHeld says that no events are delivered until an operator releases the deliveries.
	DeliveriesHeld bool `json:"deliveriesHeld"`
	// QueuedEvents is the number of events that wait for their delivery.
	QueuedEvents int `json:"queuedEvents"`
	// RevokedKeys is the number of API keys that are valid in the backup and were revoked since, or whose tenant was deleted.
	RevokedKeys int `json:"revokedKeys"`
	// RevokedKeyIDs are the ids of the first 100 of them.
	RevokedKeyIDs []string `json:"revokedKeyIds"`
	// UndoneDeletions is the number of deletions that were made since the backup, for tenants that the backup has. It is absent if there are none.
	UndoneDeletions int `json:"undoneDeletions,omitzero"`
	// UndoneDeletionEntries are up to 1,000 of them, as entries of the replaced audit log. Deleted tenants come first.
	UndoneDeletionEntries []AuditEntry `json:"undoneDeletionEntries,omitzero"`
	// KEKs says whether the nodes have the key-encryption keys that the backup needs. It is absent if the backup needs none.
	KEKs *KEKFit `json:"keks,omitzero"`
	// Backup describes the file, unless that is a snapshot out of a data directory.
	Backup *Backup `json:"backup,omitzero"`
}

// Backup says where and when a backup was made.
type Backup struct {
	// ClusterID is the id of the cluster.
	ClusterID string `json:"clusterId"`
	// ClusterName is the name of the cluster.
	ClusterName string `json:"clusterName"`
	// NodeID is the id of the node that made the backup.
	NodeID string `json:"nodeId"`
	// Index is the last entry of the Raft log that the backup includes.
	Index uint64 `json:"index"`
	// TakenAt is when the backup was made.
	TakenAt Time `json:"takenAt"`
}
