//go:build machines

package manual

import (
	"fmt"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

var threeMachines = []string{"node1", "node2", "node3"}

// asAdmin begins commands on the operator's machine that call node1 with the admin token.
const asAdmin = "export SYLLECTA_SERVER=https://node1:4000 SYLLECTA_CA_FILE=tls/ca.pem SYLLECTA_ADMIN_TOKEN_FILE=tls/admin-token\n"

// allowDeliveries is the setting that lets nodes deliver events to a server of the test.
const allowDeliveries = `callback_allow_cidr = ["` + switchAddress + `/32"]`

// newSiteWithCluster returns a site whose machines are a ready cluster with the tenant shop. The settings are further lines of
// cluster.toml.
func newSiteWithCluster(t *testing.T, size int, settings ...string) *site {
	t.Helper()
	s := newSite(t, threeMachines[:size]...)
	s.startCluster(size, settings...)
	return s
}

// startCluster does the work of newSiteWithCluster.
func (s *site) startCluster(size int, settings ...string) {
	s.t.Helper()
	s.sh(operator, "syllecta cluster up --package syllecta.deb admin@"+strings.Join(threeMachines[:size], " admin@"))
	if len(settings) > 0 {
		s.apply(settings...)
	}
	s.awaitVoters(size)
	s.createShop()
}

// apply appends lines to cluster.toml, and returns what cluster up prints.
func (s *site) apply(lines ...string) string {
	s.t.Helper()
	return s.sh(operator, "cat >> cluster.toml <<'END'\n"+strings.Join(lines, "\n")+"\nEND\nsyllecta cluster up")
}

// newSiteAsReleased returns three machines with a package, which the install page of the release has made a cluster.
func newSiteAsReleased(t *testing.T, deb string) *site {
	t.Helper()
	s := newSite(t, threeMachines...)
	s.sh(operator, "sudo dpkg --purge syllecta")
	s.install(deb, s.machines...)
	for _, machine := range threeMachines {
		// That page logs in as root, and its text asks for this change of /etc/hosts.
		s.sh(machine, "install -D -m 600 -t .ssh ~admin/.ssh/authorized_keys; sed -i s/127.0.1.1/"+s.address(machine)+"/ /etc/hosts")
	}
	source, err := release.Source()
	assert.Must(s.t, err)
	s.openFile(source+"/docs/tasks/install.md", varyingInTasks...).run()
	s.createShop()
	return s
}

// createShop creates the tenant shop. The operator has its API key in the file api-key.
func (s *site) createShop() {
	s.t.Helper()
	s.await(operator, asAdmin+`syllecta tenant show shop || syllecta tenant create shop
		syllecta key create --tenant shop --json | grep -o '"ck_[^"]*"' | tr -d '"' | awk 'length > 30' > api-key`)
}

// saveResults completes the records order-1 and so on. Each is a log entry.
func (s *site) saveResults(count int) {
	s.t.Helper()
	s.await(operator, asAdmin+fmt.Sprintf(`for n in $(seq %d); do
		echo '"paid"' | syllecta record complete orders order-$n --tenant shop --body-file - --if-state absent ||
			syllecta record show orders order-$n --tenant shop | grep paid
		done`, count))
}

// wantResult waits until the tenant's API key reads the first result of saveResults.
func (s *site) wantResult() {
	s.t.Helper()
	s.await(operator, asAdmin+`SYLLECTA_ADMIN_TOKEN_FILE= SYLLECTA_API_KEY=$(cat api-key) syllecta record show orders order-1 | grep paid`)
}

// awaitClaim waits until a claim of a new key gets a status.
func (s *site) awaitClaim(status int) {
	s.t.Helper()
	s.await(operator, fmt.Sprintf(`curl -s --location-trusted --cacert tls/ca.pem https://node1:4000/v1/record -H "Authorization: Bearer $(cat api-key)" \
		--json '{"scope": "new", "key": "'$RANDOM$RANDOM'"}' -w '\n%%{http_code}\n' | grep -x %d`, status))
}

// awaitVoters waits until the cluster has so many voters, and all are healthy.
func (s *site) awaitVoters(count int) {
	s.t.Helper()
	s.await(operator, asAdmin+fmt.Sprintf(`syllecta cluster status | tee -a /dev/stderr | grep '^%d of %[1]d voters\? healthy'`, count))
}

// awaitApplied waits until all nodes have applied the same entries.
func (s *site) awaitApplied() {
	s.t.Helper()
	s.await(operator, asAdmin+`syllecta cluster status | awk -F '  +' 'NF > 9 && NR > 1 {print $6}' | uniq | wc -l | grep -x 1`)
}

// kill ends nodes with SIGKILL, and keeps systemd from starting them again.
func (s *site) kill(machines ...string) {
	s.t.Helper()
	for _, machine := range machines {
		s.sh(machine, "systemctl kill --kill-whom=main --signal=KILL syllecta; systemctl stop syllecta")
	}
}
