//go:build machines

package manual

import (
	"fmt"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

const upgradePackage = "Upgrade the package"

// upgradeWithAStop takes the first of the two ways to upgrade a cluster that is older than the last release.
func (s *site) upgradeWithAStop(page *manualPage) {
	s.t.Helper()
	s.stopNodes(threeMachines...)
	page.follow(upgradePackage)
}

// rollingRestart follows that section of UPGRADING.md for each node.
func (s *site) rollingRestart() {
	s.t.Helper()
	blocks := s.visit("UPGRADING.md").under("Rolling restart")
	assert.MustEqual(s.t, "the blocks of a rolling restart", len(blocks), 2)
	for _, machine := range threeMachines {
		s.await(machine, "syllecta cluster status | grep '1 more node may fail'")
		s.withVariables(machine, blocks[0].commands)
		s.stopNodes(machine)
		s.startNodes(machine)
		s.withVariables(machine, blocks[1].commands)
	}
}

// wantTooOld requires that a command names both ways, and changes no machine.
func (s *site) wantTooOld(command string) {
	s.t.Helper()
	const show = showProcess + showSums + "\ndpkg-query -W syllecta"
	before := s.onEach(threeMachines, show)
	s.refuses(operator, command, "nothing was changed", "save a backup", "stop all nodes", "upgrade to 0.17.0 first")
	assert.Equal(s.t, "the machines", s.onEach(threeMachines, show), before)
}

func (s *site) wantUpgraded() {
	s.t.Helper()
	for _, machine := range threeMachines {
		s.sh(operator, `test "$(ssh `+machine+` syllecta version)" = "$(syllecta version)"`)
		s.wantInstalledProgram(machine)
	}
	s.awaitVoters(3)
	s.wantResult()
}

// newSiteThatIsTooOld returns a cluster that the release before the last one has set up. The operator has today's version.
func newSiteThatIsTooOld(t *testing.T) *site {
	t.Helper()
	s := newSite(t, threeMachines...)
	old := s.download(tooOldPackage)
	s.sh(operator, "dpkg-deb -x "+old+" old; old/usr/bin/syllecta cluster up --package "+old+" "+threeLogins)
	s.createShop()
	s.saveResults(1)
	return s
}

func TestMachinesUpgradeThroughTheLastRelease(t *testing.T) {
	testcluster.Nightly(t)
	s := newSiteThatIsTooOld(t)
	stop := s.startTraffic()
	s.wantTooOld(upWithPackage)
	s.wantTooOld(upWithFile)
	last := s.download(lastPackage)
	s.sh(operator, "dpkg-deb -x "+last+" last; last/usr/bin/syllecta cluster up --package "+last)
	s.await("node1", fmt.Sprintf("syllecta cluster status | grep 'feature level %d'", testcluster.LastRelease().Level()))
	s.visit("UPGRADING.md").follow(upgradePackage)
	s.wantUpgraded()
	stop()
	s.refuses(operator, upWithFile+" --package "+tooOldPackage, "the package has version 0.16.0")
}

// TestMachinesUpgradeWithAStop begins with one node that apt has upgraded beside the others.
func TestMachinesUpgradeWithAStop(t *testing.T) {
	testcluster.Nightly(t)
	s := newSiteThatIsTooOld(t)
	s.sh("node3", "systemctl stop syllecta")
	s.install(currentPackage, "node3")
	s.sh("node3", "systemctl start --no-block syllecta")
	s.await("node3", "{ syllecta ready 2>&1 || true; } | grep 'stop all nodes'")
	s.wantTooOld(upWithPackage)

	s.sh(operator, "echo 'max_feature_level = 17' >> cluster.toml")
	s.upgradeWithAStop(s.visit("UPGRADING.md"))
	s.wantUpgraded()
}

// TestMachinesUpgradeWithoutAFile upgrades a cluster that the release's page has set up, with lines that the release ignores.
func TestMachinesUpgradeWithoutAFile(t *testing.T) {
	testcluster.Nightly(t)
	s := newSiteAsReleased(t, releasedPackage)
	s.saveResults(1)
	s.sh("node2", `printf 'node_id = "other"\ndata_dir = "/srv/other"\nraft_advertise = "other:4100"\n' >> `+siteSettings+`
		hostname node2.example.net`)
	// The certificate of node3 lacks this address, so the command must replace that certificate before it can see the node's health.
	s.sh("node3", "echo SYLLECTA_HTTP_ADVERTISE="+s.address("node3")+":4000 > /etc/default/syllecta; systemctl restart syllecta")
	s.install(currentPackage, operator)
	s.wantTooOld(upWithPackage + threeLogins)
	s.wantTooOld(upWithFile + " " + threeLogins)

	before := s.onEach(threeMachines[:2], showSums)
	s.upgradeWithAStop(s.visit("UPGRADING.md").putIn("cluster up --package syllecta.deb", "cluster up --package syllecta.deb "+threeLogins))
	assert.Equal(t, "the files of node1 and node2", s.onEach(threeMachines[:2], showSums), before)
	s.wantUpgraded()
	s.contains(s.sh("node2", "syllecta server --check; syllecta cluster status"), "node2:4100", "with its data in /var/lib/syllecta",
		"node_id in the settings file does not apply", "data_dir in the settings file", "raft_advertise in the settings file")
	s.await("node2", `journalctl -u syllecta | grep 'is overridden.*data_dir.*/etc/syllecta/upgraded'`)
}
