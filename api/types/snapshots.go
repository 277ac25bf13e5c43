package types

// SnapshotRestore says how a backup is restored.
type SnapshotRestore struct {
	// OtherCluster allows restoring a backup of another cluster, even if this cluster has tenants.
	OtherCluster bool `json:"otherCluster,omitzero"`
	// ReviveKeys reactivates the API keys that were revoked after the backup was made.
	ReviveKeys bool `json:"reviveKeys,omitzero"`
	// MinEpoch is the lowest epoch for new fences (fencing tokens). The epoch is the number in the upper bits of every
	// fence, so a higher epoch gives higher fences. If other clusters have continued from this backup, choose a value above
	// all of their epochs.
	MinEpoch int64 `json:"minEpoch,omitzero" maximum:"4096"`
}

// RestoredSnapshot is the state after a restore.
type RestoredSnapshot struct {
	// Index is the entry of the Raft log at which the backup took effect.
	Index uint64 `json:"index"`
	// Epoch is the number in the upper bits of all new fences. It is higher than before the restore.
	Epoch uint64 `json:"epoch"`
	// Records is the number of records in the backup.
	Records int `json:"records"`
	// DeliveriesHeld says that no events are delivered until an operator releases the deliveries.
	DeliveriesHeld bool `json:"deliveriesHeld"`
	// QueuedEvents is the number of events that wait for their delivery.
	QueuedEvents int `json:"queuedEvents"`
	// RevokedKeys is the number of API keys that are valid in the backup, but were revoked later or belong to a tenant that
	// was deleted later.
	RevokedKeys int `json:"revokedKeys"`
	// RevokedKeyIDs are the ids of the first 100 of these revoked keys.
	RevokedKeyIDs []string `json:"revokedKeyIds"`
	// UndoneDeletions is the number of deletions that the restore has undone. A deletion counts if it was made after the
	// backup, and concerns a tenant that is in the backup. The field is absent if there are no such deletions.
	UndoneDeletions int `json:"undoneDeletions,omitzero"`
	// UndoneDeletionEntries are the audit entries for up to 1,000 of the undone deletions. They come from the audit log as
	// it was before the restore. Deletions of tenants come first.
	UndoneDeletionEntries []AuditEntry `json:"undoneDeletionEntries,omitzero"`
	// KEKs says whether the nodes have the key-encryption keys that the backup needs. It is absent if the backup needs none.
	KEKs *KEKFit `json:"keks,omitzero"`
	// Backup describes the restored file. It is absent if the file is a snapshot from a data directory.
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
