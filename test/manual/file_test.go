//go:build machines

package manual

import (
	"fmt"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/testcluster"
)

// These tests change running clusters through cluster.toml and cluster rotate.

const upWithFile = "syllecta cluster up"

// startTraffic lets node1 ask twice for one job after the other, at any node. The returned function stops that, and fails the test
// unless every request has succeeded and every job has run once.
func (s *site) startTraffic() (stop func()) {
	s.t.Helper()
	s.write("node1", "/root/api-key", []byte(s.sh(operator, "cat tls/api-key")))
	s.sh("node1", `export SYLLECTA_SERVER=https://node1:4000,https://node2:4000,https://node3:4000
		export SYLLECTA_CA_FILE=/etc/syllecta/ca.pem SYLLECTA_API_KEY=$(cat api-key)
		cp /usr/bin/syllecta client; touch failed
		setsid bash -c 'for ((n = 1; ; n++)); do
			for try in 1 2; do ./client once --scope traffic --key $n -- sh -c "echo $n >> ran" 2> error || cat error >> failed; done
			[ ! -e stop ] || { echo $n > stopped; exit; }
			sleep 0.3
		done' > traffic.log 2>&1 &`)
	s.await("node1", "test -s ran || { cat error; false; }")
	return func() {
		s.t.Helper()
		s.await("node1", "touch stop; test -s stopped")
		s.sh("node1", "diff /dev/null failed; seq $(cat stopped) | diff - ran")
	}
}

// interrupt kills a command of the operator, with its processes of ssh, as soon as it has printed a text.
func (s *site) interrupt(command, text string) {
	s.t.Helper()
	s.sh(operator, `set -m; `+command+` > interrupted 2>&1 &
		until grep -qE '`+text+`|syllecta:' interrupted; do sleep 0.02; done; kill -KILL -- -$!; cat interrupted; ! grep syllecta: interrupted`)
}

// TestMachinesFile works through a bastion, on which the cluster's names mean nothing to the operator's machine.
func TestMachinesFile(t *testing.T) {
	testcluster.Nightly(t)
	s := newSite(t, "node1", "node2", "node3")
	s.sh(operator, `sudo sed -i /node/d /etc/hosts
		printf 'Host bastion\nHostName 192.168.56.11\nHost node*\nProxyJump bastion\n' > .ssh/config
		sudo nft 'add table inet wall; add chain inet wall out { type filter hook output priority 0; }'
		sudo nft add rule inet wall out tcp flags == syn ip daddr . tcp dport != { 192.168.56.11 . 22 } reject`)
	s.sh("node2", "echo 'AllowTcpForwarding no' > /etc/ssh/sshd_config.d/strict.conf; systemctl reload ssh")
	s.contains(s.sh(operator, upWithPackage+threeLogins), "3 of 3 voters healthy", "scheduled backups are not configured")
	s.onEach(threeMachines, "! grep ^bootstrap "+siteSettings)
	stop := s.startTraffic()
	state := func() string { return s.onEach(threeMachines, showProcess+showFiles) }

	// What a node refuses, or what somebody else has changed there, stops the run before its first change.
	s.sh("node3", "echo SYLLECTA_LOG_LEVEL=warn > /etc/default/syllecta")
	before := state()
	s.sh(operator, `cp cluster.toml first.toml; echo short > tls/operator-token
		printf 'public_url = "https://api.example"\noperator_token_file = "tls/operator-token"\n' >> cluster.toml`)
	s.refuses(operator, upWithFile, "node3 has log_level = warn", "--overwrite")
	s.refuses(operator, upWithFile+" --overwrite", "nothing was changed", "operator-token contains 5 bytes")
	s.sh(operator, "openssl rand -hex 16 > tls/operator-token")
	s.contains(s.sh(operator, upWithFile+" --overwrite --dry-run"), "node1, node2, node3: public_url: (not set) → https://api.example")
	if after := state(); after != before {
		t.Fatalf("before:\n%s\nafter:\n%s", before, after)
	}

	s.contains(s.sh(operator, upWithFile+" --overwrite"), "node3: log_level: warn → (not set)", "saved cluster.toml with revision 2")
	s.sh("node3", `test ! -s /etc/default/syllecta
		curl -fsS --cacert /etc/syllecta/ca.pem --resolve api.example:4000:127.0.0.1 https://api.example:4000/v1/admin/status \
			-H "Authorization: Bearer $(cat /etc/syllecta/operator-token)"`)

	// A colleague has no directory, and a file that lacks that change.
	const colleague = "mkdir -p colleague; cd colleague; "
	s.refuses(operator, colleague+"cp ../first.toml cluster.toml; "+upWithFile, "somebody has applied revision 2", "public_url = https://api.example")
	s.contains(s.sh(operator, colleague+"cp ../cluster.toml .; "+upWithFile+`
		cmp tls/admin-token ../tls/admin-token; cmp tls/operator-token ../tls/operator-token`), "Nothing was changed")

	// The check does not try ports, and the node may not open this one.
	files := s.onEach(threeMachines, "cat "+siteSettings+" /etc/syllecta/cluster.toml")
	s.refuses(operator, `echo 'redis_addr = "0.0.0.0:22"' >> cluster.toml; `+upWithFile, "failed to start", "were rolled back")
	if after := s.onEach(threeMachines, "systemctl --quiet is-active syllecta; cat "+siteSettings+" /etc/syllecta/cluster.toml"); after != files {
		t.Fatalf("before:\n%s\nafter:\n%s", files, after)
	}
	stop()
}

// TestMachinesRotations interrupts each rotation where the nodes differ most.
func TestMachinesRotations(t *testing.T) {
	testcluster.Nightly(t)
	s := newSiteWithCluster(t, 3)
	s.sh("node1", "echo a-secret-of-the-provider | syllecta source create generic --tenant shop --secret-file -")
	s.sh(operator, "mkdir stale; cp -a tls cluster.toml stale; echo kek_mine:$(openssl rand -base64 32) >> stale/tls/kek; cp -a tls first")
	stop := s.startTraffic()
	for _, c := range []struct{ rotation, stopAt, file string }{
		{"gossip-key", "node1 uses the new key", "gossip.key"},
		{"kek", "node1 uses the new key", "kek"},
		{"admin-token", "node1 has only the new key", "admin-token"},
		{"ca", "node1 trusts the new CA", "ca.pem"},
		{"ca --finish", "has up-to-date certificates", "ca.pem"},
	} {
		s.interrupt("syllecta cluster rotate "+c.rotation, c.stopAt)
		s.contains(s.sh(operator, upWithFile), "3 of 3 voters healthy")
		s.sh("node2", "systemctl restart syllecta") // it must get back in with what it has
		s.sh(operator, "syllecta cluster rotate "+c.rotation+"; ! cmp first/"+c.file+" tls/"+c.file)
		for _, machine := range threeMachines {
			s.sh(operator, "ssh "+machine+" sudo cat /etc/syllecta/"+c.file+" | cmp - tls/"+c.file)
		}
	}
	s.sh(operator, `test "$(wc -l < tls/gossip.key) $(grep -c BEGIN tls/ca.pem)" = "1 1"; grep -Fx "$(head -n 1 first/kek)" tls/kek`)
	s.refuses(operator, asAdmin+"syllecta tenant list --admin-token-file first/admin-token", "does not know the admin token")

	s.sh(operator, `syllecta cluster rotate kek --finish; test "$(wc -l < tls/kek)" = 1; grep -Fx "$(head -n 1 first/kek)" tls/kek.retired`)
	s.sh("node3", "systemctl restart syllecta")
	s.await("node3", "syllecta kek rewrap; { syllecta doctor || true; } | tee -a /dev/stderr | grep -q 'syllecta works'")

	// A directory that has missed all of that catches up, and loses no key. Its CA's key can no longer sign.
	s.sh(operator, "cd stale; "+upWithFile+`; grep kek_mine tls/kek; grep -Fxf ../tls/kek tls/kek
		for file in admin-token gossip.key ca.pem node2.pem; do cmp tls/$file ../tls/$file; done`)
	s.sh("node2", "test $(grep -c : /etc/syllecta/kek) = 1") // the retired keys stay away
	s.refuses(operator, "cd stale; "+upWithFile+" --renew", "ca.key is not the key of a CA")
	stop()

	// A copy of the directory that has got a cluster of its own takes nothing from this one.
	s.refuses(operator, `mkdir drill; cp -a tls cluster.toml drill; cd drill; cp ../first/admin-token ../first/kek tls
		echo 0123 > tls/cluster-id; `+upWithFile, "belongs to cluster 0123")
	s.sh(operator, "cd drill; "+upWithFile+" "+threeLogins+"; cmp tls/admin-token ../first/admin-token; cmp tls/kek ../first/kek")
}

// TestMachinesFileIsImported writes the file for a cluster that has none, and whose settings were changed by hand.
func TestMachinesFileIsImported(t *testing.T) {
	testcluster.Nightly(t)
	s := newSite(t, threeMachines...)
	s.sh(operator, upWithPackage+threeLogins+"; rm cluster.toml")
	s.onEach(threeMachines, "rm /etc/syllecta/cluster.toml; echo 'bootstrap_expect = 3' >> "+siteSettings)
	s.onEach(threeMachines, `printf 'SYLLECTA_DEFAULT_TTL_SECONDS=7d\nAWS_SHARED_CREDENTIALS_FILE=/etc/syllecta/aws\nOTHER=1\n' > /etc/default/syllecta
		echo '[default]' > /etc/syllecta/aws; echo 'callback_proxy = "http://me:hunter2@node9:3128"' >> `+siteSettings+`
		systemctl restart syllecta`)
	s.sh("node2", "echo 'log_level = \"warn\"' >> "+siteSettings)
	stop := s.startTraffic()

	before := s.onEach(threeMachines, showProcess+showSums)
	s.refuses(operator, upWithFile, "cluster up USER@HOST1 USER@HOST2 USER@HOST3")
	s.contains(s.sh(operator, "echo 'max_feature_level = 17' > tls/syllecta.toml; "+upWithFile+" "+threeLogins+"; rm tls/syllecta.toml"),
		"ignore its max_feature_level", "keeps OTHER")
	file := s.sh(operator, "cat cluster.toml")
	s.contains(file, `default_ttl_seconds = "7d"`, `AWS_SHARED_CREDENTIALS_FILE = "tls/aws"`, "ssh = \"admin@node2\"\nlog_level = \"warn\"")
	if after := s.onEach(threeMachines, showProcess+showSums); after != before || strings.Contains(file, "hunter2") {
		t.Fatalf("the import has changed a node, or has a password; before:\n%s\nafter:\n%s", before, after)
	}

	s.sh(operator, upWithFile+" 2>&1 | tee out; ! grep hunter2 out")
	s.onEach(threeMachines, "! grep ^bootstrap "+siteSettings)

	// A colleague who has neither the directory nor the file upgrades.
	s.sh(operator, "mkdir colleague; cd colleague; syllecta cluster up --package ../"+s.download(nextPackage)+" "+threeLogins+
		"; cmp cluster.toml ../cluster.toml")
	stop()
}

// TestMachinesFileOfTheLastRelease upgrades a cluster whose file the last release has written, goes back, and upgrades it for good.
func TestMachinesFileOfTheLastRelease(t *testing.T) {
	testcluster.Nightly(t)
	s := newSite(t, threeMachines...)
	last := testcluster.LastRelease()
	old := s.download(lastPackage)
	const oldUp = "old/usr/bin/syllecta cluster up "
	s.sh(operator, "dpkg-deb -x "+old+" old; "+oldUp+"--package "+old+" "+threeLogins)
	s.sh(operator, fmt.Sprintf(`printf 'default_ttl_seconds = "7d"\nmax_feature_level = %d\n' >> cluster.toml; %s`, last.Level(), oldUp))
	stop := s.startTraffic()
	wantVersion := func(version string) {
		t.Helper()
		for _, machine := range threeMachines {
			s.wantInstalledProgram(machine)
			s.sh(machine, "syllecta version | grep -F "+version+"; grep '^default_ttl_seconds.*7d' "+siteSettings)
		}
	}

	s.contains(s.sh(operator, upWithFile), "Nothing was changed")
	s.contains(s.sh(operator, upWithPackage+" 2>&1 | tee out; ! grep raises out"), "3 of 3 voters healthy")
	wantVersion("0.18.0")

	s.contains(s.sh(operator, upWithFile+" --package "+old), "3 of 3 voters healthy")
	wantVersion(last.Version())
	s.contains(s.sh(operator, oldUp), "Nothing was changed") // the release still understands the file and the directory

	raises := fmt.Sprintf("raises the feature level from %d to %d", last.Level(), fsm.FeatureLevel)
	s.contains(s.sh(operator, "sed -i /^max_feature_level/d cluster.toml; "+upWithPackage+"--dry-run"), raises)
	s.contains(s.sh(operator, upWithPackage), raises, "3 of 3 voters healthy")
	wantVersion("0.18.0")
	s.await("node1", fmt.Sprintf(`syllecta cluster status --json | grep '"featureLevel":%d,"role"'`, fsm.FeatureLevel))
	s.refuses(operator, upWithFile+" --package "+old, fmt.Sprint("at feature level ", fsm.FeatureLevel))
	stop()
}

// TestMachinesFileFromTheStart begins with a file that the operator has written, and grows from one node. Its disks then go away.
func TestMachinesFileFromTheStart(t *testing.T) {
	testcluster.Nightly(t)
	s := newSite(t, threeMachines...)
	table := func(machine string) string {
		return "[[nodes]]\nid = '" + machine + "'\nssh = 'admin@" + s.address(machine) + "'\naddress = '" + machine + "'\n"
	}
	s.onEach(threeMachines, "mkdir /srv/disk /srv/backups; mount --bind /srv/disk /srv/backups")
	s.write(operator, operatorHome+"/cluster.toml", []byte("\ufeff[settings]\r\nbackup_dir\u00a0= '/srv/backups'\r\n"+table("node1")))
	s.sh(operator, "sudo chown admin cluster.toml")
	s.refuses(operator, upWithPackage, "add --bootstrap")
	s.interrupt(upWithPackage+"--bootstrap", "node1 has started")
	s.sh(operator, upWithPackage+"--bootstrap")
	s.sh(operator, "cat >> cluster.toml <<'END'\n"+table("node2")+table("node3")+"non_voter = true\nEND\n"+upWithPackage)
	s.await("node1", "syllecta cluster status | grep 'node3 .* never .* healthy'; syllecta cluster promote node3")
	stop := s.startTraffic()

	for _, fault := range []string{"mount -o remount,bind,ro /srv/backups", "umount /srv/backups"} {
		s.sh("node2", fault+"; systemctl restart syllecta")
		s.await("node2", "{ syllecta doctor || true; } | grep 'node2 .*/srv/backups'")
	}

	// The first machine boots without its disk. It waits, and only the operator can have it replaced.
	s.sh("node1", "systemctl stop syllecta; mv /var/lib/syllecta /srv/data; systemctl start --no-block syllecta")
	s.await("node1", "systemctl show -P StatusText syllecta | grep 'check that its disk is mounted'")
	s.refuses(operator, upWithFile, "is missing the data of member node1", "--replace node1")
	s.refuses(operator, upWithFile+" --bootstrap", "is missing the data of member node1")
	s.sh("node1", "systemctl stop syllecta; rm -r /var/lib/syllecta; mv /srv/data /var/lib/syllecta")
	s.contains(s.sh(operator, upWithFile), "node1 has started", "3 of 3 voters healthy")

	s.contains(s.sh(operator, "sed -i '/^non_voter/d' cluster.toml; head -n -4 cluster.toml > less; mv less cluster.toml; "+upWithFile),
		"node3 is not in cluster.toml, and remains a member", "3 of 3 voters healthy")
	s.sh(operator, "cat >> cluster.toml <<'END'\n"+table("node3")+"END")
	s.interrupt(upWithFile+" --overwrite --replace node3", "node3 was removed")
	s.contains(s.sh(operator, upWithFile+" --overwrite --replace node3"), "node3b has joined", "3 of 3 voters healthy")
	s.sh("node3", "ls /var/lib/syllecta/replaced.*/cluster.json")
	s.contains(s.sh(operator, upWithFile+" --replace node3"), "Nothing was changed")
	stop()
}

// TestMachinesFileAfterLosses loses the system disk of a machine, fills the disks of the settings, and then loses all data and the directory.
func TestMachinesFileAfterLosses(t *testing.T) {
	testcluster.Nightly(t)
	s := newSite(t, threeMachines...)
	s.sh(operator, `mkdir tls; echo 'data_dir = "/srv/data"' > tls/syllecta.toml; `+upWithPackage+threeLogins)
	s.sh("node3", "apt-get purge -y syllecta; rm -r /etc/syllecta")
	s.contains(s.sh(operator, upWithPackage), "node3 has started", "3 of 3 voters healthy")

	s.onEach(threeMachines, `cp -a /etc/syllecta settings; mount -t tmpfs -o size=256k,mode=750,gid=syllecta small /etc/syllecta
		cp -a settings/. /etc/syllecta; ! cp /dev/zero /etc/syllecta/filler`)
	s.refuses(operator, `echo 'log_level = "warn"' >> cluster.toml; `+upWithFile, "cannot write "+siteSettings, "were rolled back")
	s.onEach(threeMachines, "rm /etc/syllecta/filler; diff -r settings /etc/syllecta; systemctl is-active syllecta")

	s.kill(threeMachines...)
	s.onEach(threeMachines, "rm -r /srv/data")
	s.sh(operator, "mv tls lost; cp -a lost tls; openssl rand -hex 16 > tls/admin-token")
	s.refuses(operator, upWithFile+" --bootstrap", "node1 has a version of /etc/syllecta/admin-token")
	s.contains(s.sh(operator, "rm -r tls cluster.toml; "+upWithFile+" --bootstrap "+threeLogins+"; cat cluster.toml"),
		"3 of 3 voters healthy", `data_dir = "/srv/data"`)
	s.sh(operator, `cmp tls/admin-token lost/admin-token; grep -Fxf tls/kek lost/kek`)
	s.onEach(threeMachines, "! grep ^bootstrap "+siteSettings)
}

// TestMachinesAllNodesMove gives all nodes new addresses in one run, as the page for nodes says. A killed node then
// returns at yet another address, while gossip still takes it for alive at the old one.
func TestMachinesAllNodesMove(t *testing.T) {
	testcluster.Nightly(t)
	s := newSiteWithCluster(t, 3)
	s.saveResults(1)
	s.onEach(threeMachines, "systemctl stop syllecta")
	for _, machine := range threeMachines {
		s.sh(operator, `sed -i '/^id = "`+machine+`"/a address = "`+s.address(machine)+`"\nraft_addr = "0.0.0.0:4101"' cluster.toml`)
	}
	s.contains(s.sh(operator, upWithFile), "3 of 3 voters healthy")
	s.await("node1", "syllecta cluster status | grep "+s.address("node3")+":4101")
	s.wantResult()

	s.sh("node3", "sed -i s/:4200/:4201/ "+siteSettings+"; kill -KILL $(systemctl show -P MainPID syllecta)")
	s.await("node3", "systemctl show -P NRestarts syllecta | grep -x 1; systemctl is-active syllecta")
	s.awaitVoters(3)
	for _, machine := range threeMachines {
		s.sh(machine, "journalctl --sync")
		if strings.Contains(s.log(machine), "two nodes have the same id") {
			t.Errorf("%s takes a node that has moved for a clone", machine)
		}
	}
}
