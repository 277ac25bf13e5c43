package deploycmd

import (
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/internal/secretfile"
)

// tlsInit runs the verb in a new directory, or in one that there is, and returns what it made.
func tlsInit(t *testing.T, dir string, args ...string) madeTLS {
	t.Helper()
	out, errText, code := program.Run(t, nil, append([]string{"tls", "init", "--json", "--dir", dir}, args...)...)
	if code != cli.ExitOK {
		t.Fatalf("%v: exit code %d: %s", args, code, errText)
	}
	var made madeTLS
	if err := json.Unmarshal([]byte(out), &made); err != nil {
		t.Fatalf("%q: %v", out, err)
	}
	return made
}

func TestTLSInit(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "made", "tls")
	made := tlsInit(t, dir, "n1=10.0.0.1", "n2=10.0.0.2,n2.example.net,fd00::2")
	assert.Equal(t, "NewCA", made.NewCA, true)
	assert.Equal(t, "ClusterName", made.ClusterName, "syllecta")
	assert.Equal(t, "nodes", len(made.Nodes), 2)
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) != 5+2*4 {
		t.Errorf("%d files, %v", len(entries), err)
	}
	for _, e := range entries {
		if info, err := e.Info(); err != nil || info.Mode() != 0o600 {
			t.Errorf("%s: mode %v, %v", e.Name(), info.Mode(), err)
		}
	}
	if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("the directory: mode %v, %v", info.Mode(), err)
	}
	roots := x509.NewCertPool()
	if err := secretfile.AddCertificates(roots, made.CAFile); err != nil {
		t.Fatal(err)
	}
	node, http := clitest.ReadCert(t, dir, "n2.pem"), clitest.ReadCert(t, dir, "n2-http.pem")
	clusterName, id, err := cluster.ParseNodeURI(node)
	if assert.NoError(t, "parsing the node's URI", err) {
		assert.Equal(t, "the node's cluster", clusterName, "syllecta")
		assert.Equal(t, "the node's ID", id, "n2")
	}
	assert.SliceEqual(t, "the node's DNS names", node.DNSNames, nil)
	assert.Equal(t, "the node's IP addresses", fmt.Sprint(node.IPAddresses), "[]")
	if _, _, err := cluster.ParseNodeURI(http); err == nil {
		t.Error("the HTTP certificate is that of a node")
	}
	for _, use := range []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth} {
		if _, err := node.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{use}}); err != nil {
			t.Error(err)
		}
	}
	for _, name := range []string{"10.0.0.2", "n2.example.net", "fd00::2", "localhost", "127.0.0.1", "::1"} {
		if _, err := http.Verify(x509.VerifyOptions{Roots: roots, DNSName: name}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	if len(http.ExtKeyUsage) != 1 {
		t.Errorf("the HTTP certificate has uses %v", http.ExtKeyUsage)
	}
	// Two years and a quarter, whatever the days of February.
	if got := time.Until(node.NotAfter).Round(24*time.Hour).Hours() / 24; got != defaultCertDays {
		t.Errorf("valid for %v days", got)
	}
}

func TestTLSInitAgain(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	tlsInit(t, dir, "n1=10.0.0.1")
	before := clitest.ReadFiles(t, dir)
	made := tlsInit(t, dir, "--no-localhost", "--days=1", "n2=10.0.0.2")
	assert.Equal(t, "NewCA", made.NewCA, false)
	if assert.Equal(t, "nodes", len(made.Nodes), 1) {
		assert.Equal(t, "node", made.Nodes[0].Node, "n2")
	}
	after := clitest.ReadFiles(t, dir)
	for name, content := range before {
		if after[name] != content {
			t.Errorf("%s has changed", name)
		}
	}
	http := clitest.ReadCert(t, dir, "n2-http.pem")
	if len(http.DNSNames) != 0 || len(http.IPAddresses) != 1 {
		t.Errorf("names %v %v", http.DNSNames, http.IPAddresses)
	}
	if err := http.CheckSignatureFrom(clitest.ReadCert(t, dir, caCertFile)); err != nil {
		t.Error(err)
	}
}

// tlsWithout returns a directory with the files for the node n1, except for some.
func tlsWithout(t *testing.T, names ...string) string {
	t.Helper()
	dir := t.TempDir()
	tlsInit(t, dir, "n1=h,n1.syllecta")
	for _, name := range names {
		if err := os.Remove(filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestTLSInitKeepsSecrets(t *testing.T) {
	t.Parallel()
	newCA := append(tlsNode{id: "n1"}.ownFiles(), caCertFile, caKeyFile, gossipKeyFile)
	for _, removed := range [][]string{nil, newCA} {
		dir := tlsWithout(t, removed...)
		before := clitest.ReadFiles(t, dir)
		if made := tlsInit(t, dir, "--if-missing", "n1=h", "n2=h"); made.Nodes[0].Kept != (removed == nil) || made.Nodes[1].Kept {
			t.Errorf("without %v: got %+v", removed, made)
		}
		for name, content := range clitest.ReadFiles(t, dir) {
			if old, ok := before[name]; ok && old != content {
				t.Errorf("without %v: %s has changed", removed, name)
			}
		}
	}
}

// A node that reads a file of root by its group must still read it after a rotation.
func TestReplacedSecretKeepsItsMode(t *testing.T) {
	t.Parallel()
	path := filepath.Join(tlsWithout(t), kekFile)
	if err := os.Chmod(path, 0o640); err != nil {
		t.Fatal(err)
	}
	if err := replaceSecretFile(path, "new"); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode() != 0o640 {
		t.Errorf("got %v, %v", info, err)
	}
}

func TestTLSInitRefuses(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	tlsInit(t, dir, "n1=10.0.0.1")
	partial := tlsWithout(t, caKeyFile)
	for _, c := range []struct {
		dir  string
		args []string
		code int
		want string
	}{
		{dir, nil, cli.ExitUsage, "tls init needs a node"},
		{dir, []string{"n2=10.0.0.2", "n1=10.0.0.1"}, cli.ExitConflict, "n1.pem already exists and was not changed"},
		{dir, []string{"n2=10.0.0.2", "n2=10.0.0.3"}, cli.ExitUsage, `node "n2": its file name n2.pem conflicts with`},
		{dir, []string{"n2=h", "n2-http=h"}, cli.ExitUsage, `node "n2-http": its file name n2-http.pem`},
		{dir, []string{"--if-missing", "n2=h", "n1=10.0.0.9"}, cli.ExitFailure, `node "n1" is not valid for 10.0.0.9`},
		{tlsWithout(t, "n1.key"), []string{"--if-missing", "n1=h"}, cli.ExitConflict, "n1.pem already exists and was not changed"},
		{tlsWithout(t, caCertFile, caKeyFile, gossipKeyFile), []string{"--if-missing",
			"n1=h"}, cli.ExitFailure, "n1.pem was issued by another CA"},
		{tlsWithout(t, kekFile), []string{"--kubernetes", "n1=h"}, cli.ExitFailure, "the Secret needs the cluster's kek"},
		{dir, []string{"ca=h"}, cli.ExitUsage, `node "ca": its file name ca.pem`},
		{dir, []string{"gossip=h"}, cli.ExitUsage, `node "gossip": its file name gossip.key`},
		{dir, []string{"n2"}, cli.ExitUsage, `invalid node "n2"`},
		{dir, []string{"n2="}, cli.ExitUsage, `invalid node "n2="`},
		{dir, []string{"n2=h,"}, cli.ExitUsage, "invalid node"},
		{dir, []string{"n2=10.0.0.2:4100"}, cli.ExitUsage, "without ports"},
		{dir, []string{"n2=fe80::1%eth0"}, cli.ExitUsage, "invalid node"},
		{dir, []string{"n2=*.example.net"}, cli.ExitUsage, "invalid node"},
		{dir, []string{"../n2=h"}, cli.ExitUsage, "invalid node"},
		{dir, []string{"n2=h" + strings.Repeat(",h", maxNodeAddresses)}, cli.ExitUsage, "invalid node"},
		{dir, slices.Repeat([]string{"n2=h"}, maxTLSNodes+1), cli.ExitUsage, "the limit is 64"},
		{dir, []string{"--days=0", "n2=h"}, cli.ExitUsage, "--days: invalid value 0"},
		{dir, []string{"--days=3651", "n2=h"}, cli.ExitUsage, "--days: invalid value 3651"},
		{dir, []string{"--cluster-name=a b", "n2=h"}, cli.ExitUsage, `--cluster-name: invalid name "a b"`},
		{dir, []string{"--cluster-name=shop", "n2=h"}, cli.ExitUsage, `contains "syllecta CA", not the CA of cluster "shop"`},
		{partial, []string{"n2=h"}, cli.ExitFailure, "missing " + filepath.Join(partial, caKeyFile)},
		{t.TempDir(), []string{"--cluster-name=shop.", "n1=h"}, cli.ExitFailure,
			`a certificate cannot contain the names of "n1"`},
	} {
		before := clitest.ReadFiles(t, c.dir)
		_, errText, code := program.Run(t, nil, append([]string{"tls", "init", "--dir", c.dir}, c.args...)...)
		if code != c.code || !strings.Contains(errText, c.want) {
			t.Errorf("%v: got exit code %d, %q; want %d, %q", c.args, code, errText, c.code, c.want)
		}
		if len(clitest.ReadFiles(t, c.dir)) != len(before) {
			t.Errorf("%v: something was written", c.args)
		}
	}
}

func TestTLSShow(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	tlsInit(t, dir, "n1=10.0.0.1,n1.example.net")
	for file, want := range map[string]shownCertificate{
		"ca.pem": {Role: "ca", Subject: "CN=syllecta CA", Names: []string{}},
		"n1.pem": {Role: "node", Cluster: "syllecta", Node: "n1", Subject: "CN=n1",
			Names: []string{"syllecta://syllecta/node/n1"}},
		"n1-http.pem": {Role: "http", Subject: "CN=n1 HTTP",
			Names: []string{"n1.example.net", "localhost", "10.0.0.1", "127.0.0.1", "::1"}},
	} {
		out, _, code := program.Run(t, nil, "tls", "show", filepath.Join(dir, file), "--json")
		var got struct{ Certificates []shownCertificate }
		clitest.MustExit(t, file, code, cli.ExitOK, out)
		assert.MustEqual(t, file+": error in decoding "+out, json.Unmarshal([]byte(out), &got), nil)
		assert.MustEqual(t, file+": certificates", len(got.Certificates), 1)
		c := got.Certificates[0]
		assert.Equal(t, file+": Role", c.Role, want.Role)
		assert.Equal(t, file+": Cluster", c.Cluster, want.Cluster)
		assert.Equal(t, file+": Node", c.Node, want.Node)
		assert.Equal(t, file+": Subject", c.Subject, want.Subject)
		assert.SliceEqual(t, file+": Names", c.Names, want.Names)
		assert.Equal(t, file+": Issuer", c.Issuer, "CN=syllecta CA")
		assert.Equal(t, file+": Valid", c.Valid, true)
	}
	out, _, code := program.Run(t, nil, "tls", "show", filepath.Join(dir, "n1.pem"))
	clitest.CheckExit(t, "tls show", code, cli.ExitOK, out)
	assert.Contains(t, "stdout", out, "node  CN=n1    syllecta://syllecta/node/n1  CN=syllecta CA  ")
	assert.Lacks(t, "stdout", out, "not valid")
	_, errText, code := program.Run(t, nil, "tls", "show", filepath.Join(dir, "n1.key"))
	if code != cli.ExitFailure || !strings.Contains(errText, `of type "PRIVATE KEY", but must contain only certificates`) {
		t.Errorf("exit code %d, %s", code, errText)
	}
	old := showCertificate(clitest.ReadCert(t, dir, "n1.pem"), time.Now().AddDate(9, 0, 0))
	if old.Valid || old.Role != "node" {
		t.Errorf("got %+v", old)
	}
}

func TestRotateGossip(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	tlsInit(t, dir, "n1=10.0.0.1")
	path := filepath.Join(dir, gossipKeyFile)
	fingerprints := func() (all []string) {
		keys, err := cluster.ReadGossipKeys(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, key := range keys {
			all = append(all, cluster.GossipKeyFingerprint(key))
		}
		return all
	}
	step := func(flag string, want int) (string, []string) {
		out, errText, code := program.Run(t, nil, "tls", "rotate-gossip", path, flag)
		if code != want {
			t.Fatalf("%s: exit code %d, %s", flag, code, errText)
		}
		return out, fingerprints()
	}
	old := fingerprints()[0]
	if _, keys := step("--promote", cli.ExitUsage); len(keys) != 1 {
		t.Errorf("promoted nothing: %v", keys)
	}
	step("--prune", cli.ExitUsage)
	out, keys := step("--add", cli.ExitOK)
	assert.MustEqual(t, "keys after --add", len(keys), 2)
	assert.Equal(t, "first key after --add", keys[0], old)
	assert.Contains(t, "output of --add", out, old+"  encrypts and decrypts\n"+keys[1]+"  decrypts\n")
	next := keys[1]
	if _, keys = step("--promote", cli.ExitOK); !slices.Equal(keys, []string{next, old}) {
		t.Errorf("promoted: %v", keys)
	}
	if _, keys = step("--prune", cli.ExitOK); !slices.Equal(keys, []string{next}) {
		t.Errorf("pruned: %v", keys)
	}
	for range cluster.MaxGossipKeys - 1 {
		step("--add", cli.ExitOK)
	}
	step("--add", cli.ExitUsage)
	for _, args := range [][]string{{}, {"--add", "--prune"}} {
		_, errText, code := program.Run(t, nil, append([]string{"tls", "rotate-gossip", path}, args...)...)
		if code != cli.ExitUsage {
			t.Errorf("%v: exit code %d, %s", args, code, errText)
		}
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != 5+4 {
		t.Errorf("%d files, %v", len(entries), err)
	}
}

func TestKeyFilesAsPeopleSaveThem(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if _, errText, code := program.Run(t, nil, "tls", "init", "--dir", dir+"\r", "n=127.0.0.1"); code != cli.ExitOK {
		t.Fatal(errText)
	}
	in := func(name string) string { return filepath.Join(dir, name) }
	for _, c := range []struct {
		name string
		read func(path string) (any, error)
	}{
		{"kek", func(path string) (any, error) { return envelope.LoadKEKs(path) }},
		{"gossip.key", func(path string) (any, error) { return cluster.ReadGossipKeys(path) }},
		{"ca.pem", func(path string) (any, error) { return cluster.ReadCertificates(path) }},
		{"ca.pem", func(path string) (any, error) {
			_, err := client.New(client.WithCAFile(path), client.WithAPIKey("k"))
			return nil, err
		}},
		{"ca.key", func(path string) (any, error) { return cluster.ReadKeyPair(in("ca.pem"), path) }},
	} {
		text, err := os.ReadFile(in(c.name))
		if err != nil {
			t.Fatal(err)
		}
		want, _ := c.read(in(c.name))
		for _, saved := range clitest.SavedAs(string(text)) {
			if got, err := c.read(clitest.WriteFile(t, saved, 0o600)); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("%s, beginning with %q: read differently (%v)", c.name, saved[:4], err)
			}
		}
	}
}
