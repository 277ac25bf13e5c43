package autobackup

import (
	"cmp"
	"slices"
	"strings"
)

// maxNamedNodes limits the number of ids in RemovedBackups.Nodes, because that field is sent in every reply to a ping.
const maxNamedNodes = 10

// RemovedBackups describes the backups that were made by nodes that have since been removed from the cluster. No node
// rotates these backups, so they are never deleted automatically.
type RemovedBackups struct {
	Count  int64
	Place  string // the directory, or the URL of the bucket
	Nodes  string // the ids of the nodes, separated by commas
	Newest string // the name of the newest backup
}

// Origin returns the part of a cluster id that stays the same when a new cluster is recovered from an old one. Clusters with
// the same origin do not talk to each other, but the data in their backups goes back to the same original cluster.
func Origin(clusterID string) string {
	origin, _, _ := strings.Cut(clusterID, ".")
	return origin
}

// ofRemovedNodes summarizes the backups that removed nodes have made, including backups from before a recovery of the
// cluster. It looks for them in the list `all`, which must be sorted oldest first.
func (s *Series) ofRemovedNodes(all []StoredBackup, clusterID string) (removed RemovedBackups) {
	if s.uploads && s.cfg.BucketRotates {
		return removed
	}
	var ids []string
	for _, found := range all {
		id := cmp.Or(found.nodeID, strings.TrimPrefix(found.maker, s.cfg.ClusterName+"-"))
		if Origin(found.ClusterID) != Origin(clusterID) || !slices.Contains(s.removedIDs, id) {
			continue
		}
		if len(ids) < maxNamedNodes && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
		removed = RemovedBackups{
			Count:  removed.Count + 1,
			Place:  s.location.String(),
			Nodes:  strings.Join(ids, ", "),
			Newest: found.Name,
		}
	}
	return removed
}
