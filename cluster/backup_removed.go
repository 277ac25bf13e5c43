package cluster

import (
	"cmp"
	"slices"
	"strings"
)

// maxNamedNodes bounds RemovedBackups.Nodes, which every reply to a ping carries.
const maxNamedNodes = 10

// RemovedBackups are the backups of nodes that were removed from the cluster. No node rotates them.
type RemovedBackups struct {
	Count int64
	// Place is the directory or the URL of the bucket, Nodes lists the ids, and Newest is the name of a backup.
	Place, Nodes, Newest string
}

func (b *backups) removedIDs() (ids []string) {
	if d := b.roster.directory(); d != nil {
		for _, m := range d.Members() {
			if m.Removed() {
				ids = append(ids, m.NodeID)
			}
		}
	}
	return ids
}

// ofRemovedNodes picks from the backups of a place, which are sorted by age. It includes those from before a recovery.
func (b *backups) ofRemovedNodes(s *backupSeries, all []StoredBackup, clusterID string) (removed RemovedBackups) {
	if s.uploads && b.cfg.BackupBucketRotates {
		return removed
	}
	var ids []string
	for _, found := range all {
		id := cmp.Or(found.nodeID, strings.TrimPrefix(found.maker, b.cfg.ClusterName+"-"))
		if originOf(found.ClusterID) != originOf(clusterID) || !slices.Contains(s.removedIDs, id) {
			continue
		}
		if len(ids) < maxNamedNodes && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
		removed = RemovedBackups{removed.Count + 1, s.place.String(), strings.Join(ids, ", "), found.Name}
	}
	return removed
}
