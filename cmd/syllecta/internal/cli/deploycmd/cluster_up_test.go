package deploycmd

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/rollout"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestBundles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	run := func(args ...string) map[string]string {
		t.Helper()
		if _, errText, code := program.Run(t, nil, append([]string{"bundle", "--dir", dir, "a", "b=10.0.0.2", "[fd00::3]"}, args...)...); code != cli.ExitOK {
			t.Fatal(errText)
		}
		return clitest.ReadFiles(t, dir)
	}
	first := run()
	if !maps.Equal(first, run()) {
		t.Error("a second run has changed files")
	}
	for _, secret := range []string{"ca.key", "b.key", "b-http.key"} {
		if strings.Contains(first["a.tar"], first[secret]) {
			t.Errorf("the bundle of a has %s", secret)
		}
	}
	if last := first["fd00--3.tar"]; !strings.Contains(last, "bootstrap_expect = 3") || !strings.Contains(last, "http_advertise = '[fd00::3]:4000'") {
		t.Errorf("a founder has the bundle %q", last)
	}
	if err := os.WriteFile(filepath.Join(dir, "syllecta.toml"), []byte("\ufeffcallback_ports\u00a0= [\r\n443, 8443]\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	later := run("d", "--renew")
	assert.Lacks(t, "a later node's bundle", later["d.tar"], "bootstrap")
	assert.Contains(t, "a later node's bundle", later["d.tar"], "'10.0.0.2:4100'", "[443, 8443]")
	for file, same := range map[string]bool{"ca.pem": true, "kek": true, "admin-token": true, "gossip.key": true, "a.pem": false, "a-http.key": false} {
		if (first[file] == later[file]) != same || !strings.Contains(later["a.tar"], later[file]) {
			t.Errorf("%s after a renewal: want it unchanged: %t, and in the bundle", file, same)
		}
	}
}

func TestBundlesForADirectoryOfTLSInit(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	program.Run(t, nil, "tls", "init", "--dir", dir, "--cluster-name", "eu", "a=a,api.example")
	_, errText, _ := program.Run(t, nil, "bundle", "--dir", dir, "--renew", "a", "b")
	b := clitest.ReadFiles(t, dir)["b.tar"]
	assert.Lacks(t, "b.tar", b, "bootstrap")
	assert.Contains(t, "b.tar", b, "cluster_name = 'eu'")
	assert.Contains(t, "stderr", errText, "need an existing cluster")
	if err := clitest.ReadCert(t, dir, "a-http.pem").VerifyHostname("api.example"); err != nil {
		t.Error(err)
	}

	if err := os.WriteFile(filepath.Join(dir, "c.key"), []byte("the operator's"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, errText, _ := program.Run(t, nil, "bundle", "--dir", dir, "a", "c"); !strings.Contains(errText, "c.key is damaged or") {
		t.Errorf("the operator's own key: got %q", errText)
	}
	other := t.TempDir()
	program.Run(t, nil, "tls", "init", "--dir", other, "a=a")
	if err := os.Rename(filepath.Join(other, "a-http.pem"), filepath.Join(dir, "a-http.pem")); err != nil {
		t.Fatal(err)
	}
	if _, errText, _ := program.Run(t, nil, "bundle", "--dir", dir, "--renew", "a",
		"b"); !strings.Contains(errText, "issued by another CA") {
		t.Errorf("the operator's own certificate: got %q", errText)
	}
}

func TestMachinesThatAreRefused(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"bundle -- -oProxyCommand=x":    "invalid machine",
		"bundle -- -l@a":                "invalid machine",
		"bundle a;b":                    "invalid machine",
		"bundle $(id)@a":                "invalid machine",
		"bundle ../a=b":                 "invalid machine",
		"bundle admin@a:2222":           "~/.ssh/config",
		"bundle a admin@A":              "listed twice",
		"bundle n=a N=b":                "reserved or already in use",
		"bundle ca":                     "reserved or already in use",
		"bundle a b c d e f g h i j":    "at most 9",
		"bundle --followers proxy a":    "redirect or forward",
		"bundle --renew a":              "has no CA",
		"bundle --server a a":           "does not apply",
		"up --package tls.go a.invalid": "not a Debian package",
		"up":                            "cluster.toml does not exist",
		"up --remove a a.invalid":       "--remove cannot be combined with host arguments",
		"up --followers forward":        "requires host arguments",
		"rotate password":               "use admin-token, ca, gossip-key or kek",
		"rotate admin-token --finish":   "applies only to ca and kek",
	} {
		dir := t.TempDir()
		_, errText, code := program.Run(t, nil, slices.Insert(strings.Fields(args), 1, "--dir", dir)...)
		clitest.CheckExit(t, args, code, cli.ExitUsage, errText)
		assert.Contains(t, args+": stderr", errText, want)
		assert.Equal(t, args+": files", len(clitest.ReadFiles(t, dir)), 0)
	}
}

func TestBundlesFromAListWithCRLF(t *testing.T) {
	t.Parallel()
	for _, list := range [][]string{{"\ufeffa\r", "b=admin@b\r", "\r"}, {"a\r\nb\r\n"}} {
		dir := t.TempDir()
		_, errText, _ := program.Run(t, nil, append([]string{"bundle", "--dir", dir}, list...)...)
		if got := clitest.ReadFiles(t, dir)["founders"]; got != "a\nb\n" {
			t.Errorf("%q: got the founders %q, want a and b; %s", list, got, errText)
		}
	}
	if _, errText, _ := program.Run(t, nil, "up", "--dir", t.TempDir(), "\r"); !strings.Contains(errText, "host arguments are empty") {
		t.Errorf("an empty list: got %q", errText)
	}
}

func TestBundlesHaveNoDamagedSecret(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"kek", "admin-token", "gossip.key"} {
		for _, content := range []string{"", "\r\n", "damaged"} {
			dir := t.TempDir()
			program.Run(t, nil, "tls", "init", "--dir", dir, "a=a")
			if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
			_, errText, _ := program.Run(t, nil, "bundle", "--dir", dir, "a")
			if _, packed := clitest.ReadFiles(t, dir)["a.tar"]; packed || !strings.Contains(errText, filepath.Join(dir, name)) {
				t.Errorf("%s with %q: packed: %t, and got %q", name, content, packed, errText)
			}
		}
	}
}

// TestCAKeyIsNeededOnlyToSign also checks that a certificate gets the host of public_url as soon as the directory can sign.
func TestCAKeyIsNeededOnlyToSign(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	program.Run(t, nil, "bundle", "--dir", dir, "a", "b")
	key, away := filepath.Join(dir, "ca.key"), filepath.Join(dir, "away")
	if err := errors.Join(os.Rename(key, away), os.WriteFile(filepath.Join(dir, "syllecta.toml"), []byte("public_url = 'https://api.example:8443'"), 0o600)); err != nil {
		t.Fatal(err)
	}
	if _, errText, code := program.Run(t, nil, "bundle", "--dir", dir, "a", "b"); code != cli.ExitOK {
		t.Errorf("the same nodes: got %q", errText)
	}
	if _, errText, _ := program.Run(t, nil, "bundle", "--dir", dir, "a", "b", "c"); !strings.Contains(errText, "c needs a new certificate") {
		t.Errorf("a new node: got %q", errText)
	}
	if err := os.Rename(away, key); err != nil {
		t.Fatal(err)
	}
	program.Run(t, nil, "bundle", "--dir", dir, "a", "b")
	if err := clitest.ReadCert(t, dir, "a-http.pem").VerifyHostname("api.example"); err != nil {
		t.Error(err)
	}
}

func TestCertificatesThatEndSoonAreRenewed(t *testing.T) {
	t.Parallel()
	for days, want := range map[string]bool{"89": true, "91": false} {
		d := &clusterDir{tlsOptions: tlsOptions{dir: t.TempDir(), clusterName: "syllecta"}}
		program.Run(t, nil, "tls", "init", "--dir", d.dir, "--days", days, "a=a")
		until := time.Now().AddDate(0, 0, 90)
		before := clitest.ReadFiles(t, d.dir)
		if _, err := d.Bundle(rollout.Order{Host: &rollout.Host{ID: "a", Address: "a"}, RenewUntil: until}); err != nil {
			t.Fatal(err)
		}
		for _, file := range []string{"a.pem", "a-http.pem"} {
			if got := clitest.ReadFiles(t, d.dir)[file] != before[file]; got != want {
				t.Errorf("%s for %s days: renewed: %t, want %t", file, days, got, want)
			}
		}
	}
}

func TestExpiredCACannotSign(t *testing.T) {
	t.Parallel()
	d := &clusterDir{tlsOptions: tlsOptions{dir: t.TempDir()}}
	_, ca, err := newIssuer("syllecta", time.Now().AddDate(-caYears, 0, -1))
	if err := errors.Join(err, d.Put(caCertFile, ca.cert), d.Put(caKeyFile, ca.key)); err != nil {
		t.Fatal(err)
	}

	cause, _ := errors.AsType[rollout.NoCAKeyError](d.CanSign())

	if !strings.Contains(cause.Advice, "has expired") {
		t.Errorf("CanSign() = %v, want a NoCAKeyError about the expiry", d.CanSign())
	}
}

// A fresh checkout has no ca.pem. The survey fetches that file from the members, so the command must get as far as ssh.
func TestRenewInAFreshCheckoutSurveysTheMachines(t *testing.T) {
	checkout := t.TempDir()
	dir := filepath.Join(checkout, "tls")
	err := errors.Join(
		os.Mkdir(dir, 0o700),
		os.WriteFile(filepath.Join(dir, "ca.key"), []byte("from the secret store"), 0o600),
		os.WriteFile(filepath.Join(checkout, "cluster.toml"), []byte("[[nodes]]\nid = 'a'\nssh = 'a.invalid'\n"), 0o600),
		os.WriteFile(filepath.Join(checkout, "ssh"), []byte("#!/bin/sh\nexit 255\n"), 0o700))
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", checkout)

	_, errText, _ := program.Run(t, nil, "up", "--dir", dir, "--renew")

	if want := "a.invalid: ssh failed"; !strings.Contains(errText, want) {
		t.Errorf("got %q, want %q", errText, want)
	}
}
