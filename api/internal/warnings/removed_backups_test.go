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
	}).want(t, "warning backups_of_removed_node: n1 finds backups of removed nodes (n4) in s3://b/p, which no node deletes. It finds 2, of which "+
		"the newest is f. This warning ends when they are moved or deleted")
}
