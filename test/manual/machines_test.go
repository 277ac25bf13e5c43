//go:build machines

package manual

import "testing"

// The stage machines runs the tests whose names begin with TestMachines. The stage long runs the others.

func TestMachinesMajorityLost(t *testing.T) {
	s := newSiteAsReleased(t, currentPackage)
	s.saveResults(1)
	s.reboot("node2")
	s.awaitVoters(3)
	loseMajority(s)
}

// loseMajority follows the page "Majority lost", in a cluster that has a result.
func loseMajority(s *site) {
	s.t.Helper()
	s.await(operator, asAdmin+`syllecta cluster status | awk -F '  +' 'NF > 9 && NR > 1 {print $6}' | uniq | wc -l | grep -x 1`) // all have applied it
	s.kill("node2", "node3")
	p := s.emergency("majority-lost")
	p.runUntil("Recover a survivor")
	s.kill("node2", "node3")
	p.run()
	s.wantResult()
}
