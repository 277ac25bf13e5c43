//go:build machines

package manual

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"regexp"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// In these tests, a colleague who lacks ca.key repairs the cluster by running the commands that the messages print.

// advised returns the command that a message prints after some words.
func (s *site) advised(message, after string) string {
	s.t.Helper()
	found := regexp.MustCompile(regexp.QuoteMeta(after) + `: (syllecta cluster [\w -]+)`).FindStringSubmatch(message)
	if found == nil {
		s.t.Fatalf("no command follows %q in:\n%s", after, message)
	}
	return found[1]
}

// rejection returns the output of a colleague's command that must fail.
func (s *site) rejection(command string) string {
	s.t.Helper()
	out, err := s.try(operator, asColleague+command)
	if err == nil {
		s.t.Fatalf("this succeeded: %s\n%s", command, out)
	}
	s.t.Log(out)
	return out
}

// expireCertificates gives the nodes expired copies of their certificates.
func (s *site) expireCertificates(machines ...string) {
	s.t.Helper()
	ca, err := tls.X509KeyPair(s.read(operator, operatorHome+"/tls/ca.pem"), s.read(operator, operatorHome+"/tls/ca.key"))
	assert.Must(s.t, err)
	for _, machine := range machines {
		for _, path := range []string{"/etc/syllecta/node.pem", "/etc/syllecta/http.pem"} {
			block, _ := pem.Decode(s.read(machine, path))
			cert, err := x509.ParseCertificate(block.Bytes)
			assert.Must(s.t, err)
			cert.NotBefore = time.Now().AddDate(-2, 0, 0)
			cert.NotAfter = time.Now().Add(-time.Hour)
			block.Bytes, err = x509.CreateCertificate(rand.Reader, cert, ca.Leaf, cert.PublicKey, ca.PrivateKey)
			assert.Must(s.t, err)
			s.write(machine, path, pem.EncodeToMemory(block))
		}
	}
}

// wantOnlyTheColleaguesCA checks the end of a rotation, and then gives the new CA to the test's client.
func (s *site) wantOnlyTheColleaguesCA() {
	s.t.Helper()
	s.sh(operator, asColleague+`test "$(grep -c BEGIN tls/ca.pem)" = 1; test ! -e tls/ca.key.next; ! cmp tls/ca.pem ../tls/ca.pem`)
	s.wantOnNodes("colleague/tls/ca.pem", "ca.pem", threeMachines...)
	s.sh(operator, `for n in 1 2 3; do
		ssh node$n 'sudo sh -c "cat /etc/syllecta/*"' > files
		if grep -F -e "$(sed -n 2p colleague/tls/ca.key)" files; then exit 1; fi
		done
		cp colleague/tls/ca.pem tls`)
	s.awaitVoters(3)
	s.wantResult()
}

// TestMachinesExpiredWithoutKey leaves one node running, lets systemd restart one in vain, and stops one. The
// colleague begins with an empty directory.
func TestMachinesExpiredWithoutKey(t *testing.T) {
	testcluster.Nightly(t)
	s := newSiteWithCluster(t, 3)
	s.saveResults(1)
	s.expireCertificates(threeMachines...)
	s.sh("node2", "systemctl restart --no-block syllecta")
	s.sh("node3", "systemctl stop syllecta")

	message := s.rejection(upWithFile + " " + threeLogins)
	s.contains(message, "node1, node2, node3 have expired", "your team's secret store", "every client will need")
	s.contains(s.sh(operator, asColleague+s.advised(message, "every client will need, with")),
		"does both steps of the rotation at once", "to every client now")

	s.wantOnlyTheColleaguesCA()
	s.contains(s.sh(operator, asColleague+upWithFile), "Nothing was changed")
}

func TestMachinesDeadMachineWithoutKey(t *testing.T) {
	testcluster.Nightly(t)
	s := newSiteWithCluster(t, 3)
	s.saveResults(1)
	const withPackage = " --package ../syllecta.deb"
	s.powerOff("node3")
	s.contains(s.rejection(pull+upWithFile), "--replace or --remove")
	s.add("node3")

	message := s.rejection(upWithFile + " --replace node3" + withPackage)
	message = s.sh(operator, asColleague+s.advised(message, "every client will need, with"))
	s.contains(message, "skips node3", "Give tls/ca.pem to every client")
	s.wantResult() // with the old CA

	message = s.rejection(s.advised(message, "and then run"))
	s.contains(s.sh(operator, asColleague+s.advised(message, "if a node is lost, run")+withPackage),
		"node3b has joined", "ca.key into your team's secret store")
	s.sh(operator, asColleague+s.advised(message, "afterwards, run"))

	s.wantOnlyTheColleaguesCA()
}

// TestMachinesExpiredWithAMachineOff follows the runbook, with the key and then without it. node3 misses the
// rotation, and catches up.
func TestMachinesExpiredWithAMachineOff(t *testing.T) {
	testcluster.Nightly(t)
	s := newSiteWithCluster(t, 3)
	s.saveResults(1)
	s.expireCertificates(threeMachines...)
	s.sh("node2", "systemctl restart --no-block syllecta")
	s.sh(operator, "rm tls/node*") // these certificates have not expired
	s.emergency("certificates-expired").run()
	s.wantResult()

	s.expireCertificates(threeMachines...)
	s.powerOff("node3")
	s.contains(s.rejection(pull+"syllecta cluster rotate ca"), "at once", "it skipped node3")
	s.sh(operator, asAdmin+"syllecta cluster status --ca-file colleague/tls/ca.pem | grep '^2 of 3 voters healthy'")

	s.powerOn("node3")
	message := s.rejection(upWithFile)
	message = s.sh(operator, asColleague+s.advised(message, "the CA was rotated without node3; first run"))
	s.sh(operator, asColleague+s.advised(message, "and then run"))
	s.wantOnlyTheColleaguesCA()
}
