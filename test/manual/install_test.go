//go:build machines

package manual

import (
	"testing"

	"github.com/syllecta/syllecta/test/testcluster"
)

// TestMachinesByHand follows the guide for three nodes without root. A result from before the changes must outlast them, and a
// crash of the node that has joined, which then starts in another directory.
func TestMachinesByHand(t *testing.T) {
	testcluster.Nightly(t)
	machines := []string{"node1", "node2", "node3", "node4"}
	s := newSite(t, machines...)
	s.withoutRoot = true
	for _, machine := range machines {
		s.sh(operator, "scp /usr/bin/syllecta "+machine+":; ssh "+machine+" sudo mv syllecta /usr/local/bin")
	}
	const onNode = "export SYLLECTA_ADMIN_TOKEN_FILE=secrets/admin-token SYLLECTA_SERVER=http://"

	page := openTask(s, "three-nodes.md")
	page.putIn("IP=10.0.0.1", "IP=192.168.56.1${HOSTNAME#node}")
	page.runUntil("Add a fourth node")
	page.putIn("ck_…", firstOf(s, `ck_\S{30,}`, s.sh(operator, onNode+"node1:4000; syllecta key create --tenant shop")))
	s.sh(operator, onNode+`node1:4000
		echo '"paid"' | syllecta record complete orders order-1 --tenant shop --body-file - --if-state absent`)
	page.run()

	s.await("node1", "test -z \"$(pgrep -x syllecta)\"")
	s.sh("node4", "pkill -KILL -x syllecta")
	s.await("node4", "test -z \"$(pgrep -x syllecta)\"")
	s.sh("node4", "cd /; nohup syllecta server --config ~/syllecta.toml >> ~/syllecta.log 2>&1 &")
	s.await(operator, onNode+`node4:4000
		syllecta cluster status | grep '^3 of 3 voters healthy'
		syllecta record show orders order-1 --tenant shop | grep paid`)
}

// TestMachinesWithoutPackage follows the guide for machines that have systemd, but cannot install the package.
func TestMachinesWithoutPackage(t *testing.T) {
	testcluster.Nightly(t)
	s := newSite(t, threeMachines...)
	s.onEach(threeMachines, "rm /usr/bin/apt* /usr/bin/dpkg*")
	s.sh(operator, "cp /usr/bin/syllecta .")

	page := openTask(s, "install-without-package.md")
	page.runUntil("Upgrade")
	s.createShop()
	s.saveResults(1)
	page.run()
	for _, machine := range threeMachines {
		s.wantInstalledProgram(machine)
	}

	s.apply(`log_level = "debug"`)
	s.reboot("node1")
	s.awaitVoters(3)
	s.wantResult()
}

// TestMachinesInstallWithBundles follows the guide for bundles, on one machine with the package and two without it.
func TestMachinesInstallWithBundles(t *testing.T) {
	testcluster.Nightly(t)
	s := newSite(t, threeMachines...)
	s.install(currentPackage, "node1")
	s.sh(operator, "cp /usr/bin/syllecta .")
	preparation := openTask(s, "install-without-package.md").without("Create the cluster").without("Upgrade")
	preparation.blocks[len(preparation.blocks)-1].machines = []string{"node2", "node3"}
	preparation.run()

	page := openTask(s, "install-with-bundles.md")
	page.runUntil("Renew certificates")
	s.createShop()
	s.saveResults(1)
	s.onEach(threeMachines, "cp /etc/syllecta/node.pem before.pem")
	page.run()

	s.onEach(threeMachines, "test \"$(cat before.pem)\" != \"$(cat /etc/syllecta/node.pem)\"")
	s.onEach(threeMachines, "test -z \"$(grep ^bootstrap "+siteSettings+")\"")
	s.awaitVoters(3)
	s.wantResult()
}
