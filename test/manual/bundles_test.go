//go:build machines

package manual

import (
	"slices"
	"testing"

	"github.com/syllecta/syllecta/test/testcluster"
)

// TestMachinesNodesWithBundles adds, joins, removes and replaces nodes of a cluster that has never seen `cluster up`.
func TestMachinesNodesWithBundles(t *testing.T) {
	testcluster.Nightly(t)
	s := newSite(t, "node1", "node2", "node3", "node4", "node5")
	s.install(currentPackage, "node1", "node2", "node3", "node4", "node5")
	s.sh(operator, `syllecta cluster bundle node1 node2 node3
		for node in node1 node2 node3; do ssh $node sudo syllecta install - < tls/$node.tar; done`)
	s.awaitVoters(3)
	s.createShop()
	s.saveResults(1)

	page := openTask(s, "nodes-with-bundles.md")
	page.runUntil("Replace a failed node")
	s.awaitVoters(3)
	replacement := slices.Clone(page.blocks)

	t.Log("the old machine is reused")
	s.kill("node3")
	page.run()
	s.wantResult()

	t.Log("the machine is lost")
	s.add("node3")
	s.install(currentPackage, "node3")
	page.blocks = slices.DeleteFunc(replacement, func(b pageBlock) bool { return b.heading == "Prepare the machine" })
	page.putIn("node3b", "node3c").putIn("remove node3 ", "remove node3b ")
	page.blocks[len(page.blocks)-1].output = "node3c …\n3 of 3 voters healthy…"
	page.run()
	s.wantResult()
}
