package deploycmd

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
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
	if d := later["d.tar"]; strings.Contains(d, "bootstrap") || !strings.Contains(d, "'10.0.0.2:4100'") || !strings.Contains(d, "[443, 8443]") {
		t.Errorf("a later node has the bundle %q", d)
	}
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
	if b := clitest.ReadFiles(t, dir)["b.tar"]; strings.Contains(b, "bootstrap") || !strings.Contains(b, "cluster_name = 'eu'") ||
		!strings.Contains(errText, "need an existing cluster") {
		t.Errorf("got %s %q", errText, b)
	}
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
	if _, errText, _ := program.Run(t, nil, "bundle", "--dir", dir, "--renew", "a", "b"); !strings.Contains(errText, "of another CA") {
		t.Errorf("the operator's own certificate: got %q", errText)
	}
}

func TestMachinesThatAreRefused(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"bundle -- -oProxyCommand=x":    "is not allowed",
		"bundle -- -l@a":                "is not allowed",
		"bundle a;b":                    "is not allowed",
		"bundle $(id)@a":                "is not allowed",
		"bundle ../a=b":                 "is not allowed",
		"bundle admin@a:2222":           "~/.ssh/config",
		"bundle a admin@A":              "named twice",
		"bundle n=a N=b":                "is taken",
		"bundle ca":                     "is taken",
		"bundle a b c d e f g h i j":    "at most 9",
		"bundle --followers proxy a":    "redirect or forward",
		"bundle --renew a":              "has no CA",
		"bundle --server a a":           "does not apply",
		"up --package tls.go a.invalid": "not a Debian package",
	} {
		dir := t.TempDir()
		_, errText, code := program.Run(t, nil, slices.Insert(strings.Fields(args), 1, "--dir", dir)...)
		if code != cli.ExitUsage || !strings.Contains(errText, want) || len(clitest.ReadFiles(t, dir)) > 0 {
			t.Errorf("%s: got %d, %q, want %q and no files", args, code, errText, want)
		}
	}
}
