package warnings

import (
	"fmt"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cluster"
)

// removedBackups warns of backups that removed nodes have left. If several nodes find the same backups in a shared location,
// it warns only once.
func (v *clusterView) removedBackups() []types.Warning {
	seen := map[cluster.RemovedBackups]bool{}
	return eachNode("tasks/backup.md", func(_ *clusterView, n *cluster.NodeStatus) (text string, fails bool) {
		r := n.Backups.Removed
		if r.Count == 0 || seen[r] {
			return "", false
		}
		// eachNode drops the warning of an unreachable node, so only a reachable node marks the backups as reported.
		seen[r] = n.Reachable
		return fmt.Sprintf("found backups of removed nodes (%s) in %s, which are never deleted automatically. "+
			"It found %d; the newest is %s. Move or delete them to clear this warning", r.Nodes, r.Place, r.Count, r.Newest), false
	})(v)
}
