package warnings

import (
	"testing"

	"github.com/syllecta/syllecta/cluster"
)

func TestRemovedBackupsAreNamedOnce(t *testing.T) {
	t.Parallel()
	healthyBut(func(m []cluster.NodeStatus) {
		for i := range m {
			m[i].Backups.Removed = cluster.RemovedBackups{Count: 2, Place: "s3://b/p", Nodes: "n4", Newest: "f"}
		}
	}).want(t, "warning backups_of_removed_node: n1 found backups of removed nodes (n4) in s3://b/p, which are never deleted automatically. It found 2; "+
		"the newest is f. Move or delete them to clear this warning")
}
