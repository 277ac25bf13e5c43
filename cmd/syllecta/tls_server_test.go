package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
	"github.com/syllecta/syllecta/internal/secretfile"
	"github.com/syllecta/syllecta/test/testcluster"
)

// madeTLS has the fields of `tls init --json` that these tests need.
type madeTLS struct {
	Dir, CAFile string
	Nodes       []madeTLSNode
}

type madeTLSNode struct {
	Node     string
	Files    []string
	Settings map[string]string
}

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

// tlsNodeProcess is a node of a cluster all of whose wires are protected, on files of its own.
type tlsNodeProcess struct {
	plan nodeAddresses
	made madeTLSNode
	dir  string // its files, as on a machine of its own
	cmd  *exec.Cmd
}

func (n *tlsNodeProcess) url() string { return "https://" + n.plan.http }

func (n *tlsNodeProcess) logged(t *testing.T) string {
	t.Helper()
	raw, err := os.ReadFile(filepath.Join(n.dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	return string(raw)
}

// take copies the node's files to it.
func (n *tlsNodeProcess) take(t *testing.T, made madeTLS) {
	t.Helper()
	all := clitest.ReadFiles(t, made.Dir)
	for _, file := range n.made.Files {
		if err := os.WriteFile(filepath.Join(n.dir, file), []byte(all[file]), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// start runs the node with the settings that `syllecta tls init` has told, in the directory of its files.
func (n *tlsNodeProcess) start(t *testing.T, tokenFile string, join []string) {
	t.Helper()
	path, err := binary()
	if err != nil {
		t.Fatal(err)
	}
	n.cmd = exec.Command(path, append(strings.Fields("server "+settings.CommandLine(n.made.Settings)), "--data-dir=data",
		"--http-addr="+n.plan.http, "--raft-addr="+n.plan.raft,
		"--gossip-addr="+n.plan.gossip, "--admin-token-file="+tokenFile,
		fmt.Sprintf("--bootstrap-expect=%d", len(join)), "--join="+strings.Join(join, ","),
		"--followers=forward", "--log-format=json", "--log-level=debug")...)
	n.cmd.Dir = n.dir
	log, err := os.Create(filepath.Join(n.dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { log.Close() })
	n.cmd.Stderr = log
	if err := n.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = n.cmd.Process.Kill() // it may have ended
		_ = n.cmd.Wait()
	})
}

// startTLSCluster starts three nodes with what `syllecta tls init` makes, and waits until each carries out a change.
func startTLSCluster(t *testing.T) (nodes []*tlsNodeProcess, made madeTLS, verbs func(*tlsNodeProcess) map[string]string) {
	t.Helper()
	made = tlsInit(t, t.TempDir(), "n1=127.0.0.1", "n2=127.0.0.1", "n3=127.0.0.1")
	tokenFile := clitest.WriteFile(t, clitest.Token, 0o600)
	var join []string
	for i, plan := range freeAddresses(t, 3) {
		n := &tlsNodeProcess{plan: plan, made: made.Nodes[i], dir: t.TempDir()}
		n.take(t, made)
		nodes = append(nodes, n)
		join = append(join, plan.raft)
	}
	for _, n := range nodes {
		n.start(t, tokenFile, join)
	}
	verbs = func(n *tlsNodeProcess) map[string]string {
		return map[string]string{
			"SYLLECTA_SERVER": n.url(), "SYLLECTA_ADMIN_TOKEN": clitest.Token, "SYLLECTA_CA_FILE": made.CAFile,
		}
	}
	for _, n := range nodes {
		testcluster.Eventually(t, n.made.Node+" to carry out a change", func() bool {
			_, _, code := program.Run(t, verbs(n), "tenant", "create", "of-"+n.made.Node)
			return code == cli.ExitOK || code == cli.ExitConflict // an earlier attempt may have gone through
		})
	}
	return nodes, made, verbs
}

// TestTLSCluster runs a cluster as the help of `syllecta tls init` tells to, and renews a certificate meanwhile.
func TestTLSCluster(t *testing.T) {
	t.Parallel()
	nodes, made, verbs := startTLSCluster(t)
	for _, n := range nodes[:2] { // of which one follows, and forwards by TLS
		if _, errText, code := program.Run(t, verbs(n), "tenant", "create", "again-"+n.made.Node); code != cli.ExitOK {
			t.Errorf("%s: exit code %d, %s", n.made.Node, code, errText)
		}
	}
	renewed := nodes[0]
	for _, name := range []string{"n1.pem", "n1.key", "n1-http.pem", "n1-http.key"} {
		if err := os.Remove(filepath.Join(made.Dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	renewed.take(t, tlsInit(t, made.Dir, "n1=127.0.0.1"))
	want := clitest.ReadCert(t, made.Dir, "n1-http.pem")
	testcluster.Eventually(t, "the new HTTP certificate", func() bool { return want.Equal(servedCertificate(t, renewed, made.CAFile)) })
	testcluster.Eventually(t, "the new node certificate", func() bool {
		return strings.Contains(renewed.logged(t), `"of":"the node certificate"`)
	})
	if _, errText, code := program.Run(t, verbs(renewed), "tenant", "create", "renewed"); code != cli.ExitOK {
		t.Errorf("after the renewal: exit code %d, %s", code, errText)
	}
	secrets := append([]string{clitest.Token, "PRIVATE KEY"}, strings.TrimSpace(clitest.ReadFiles(t, made.Dir)["gossip.key"]))
	for _, n := range nodes {
		if err := n.cmd.Process.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range nodes {
		if err := n.cmd.Wait(); err != nil {
			t.Errorf("%s: %v", n.made.Node, err)
		}
		for _, secret := range secrets {
			if strings.Contains(n.logged(t), secret) {
				t.Errorf("%s has logged a secret", n.made.Node)
			}
		}
	}
}

// servedCertificate is what a node shows on its HTTP port.
func servedCertificate(t *testing.T, n *tlsNodeProcess, caFile string) *x509.Certificate {
	t.Helper()
	roots := x509.NewCertPool()
	if err := secretfile.AddCertificates(roots, caFile); err != nil {
		t.Fatal(err)
	}
	conn, err := tls.Dial("tcp", n.plan.http, &tls.Config{RootCAs: roots})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	return conn.ConnectionState().PeerCertificates[0]
}

// TestServerRefusesTheWrongCertificate: the mistake that is easy to make is told in words.
func TestServerRefusesTheWrongCertificate(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	tlsInit(t, dir, "n1=127.0.0.1", "n2=127.0.0.1")
	at := freeAddresses(t, 1)[0]
	for _, c := range []struct{ id, files, want string }{
		{"n1", "n1-http", "is not a node certificate"},
		{"n1", "n2", `is the certificate of node "n2"`},
	} {
		_, errText, code := program.Run(t, nil, "server", "--data-dir="+t.TempDir(), "--node-id="+c.id, "--bootstrap",
			"--http-addr="+at.http, "--raft-addr="+at.raft, "--gossip-addr=",
			"--node-ca-file="+filepath.Join(dir, "ca.pem"), "--node-cert-file="+filepath.Join(dir, c.files+".pem"),
			"--node-key-file="+filepath.Join(dir, c.files+".key"))
		if code != cli.ExitFailure || !strings.Contains(errText, c.want) {
			t.Errorf("%s with %s: exit code %d, %q; want %q", c.id, c.files, code, errText, c.want)
		}
	}
	if cluster.NodeURI("syllecta", "n1").String() != clitest.ReadCert(t, dir, "n1.pem").URIs[0].String() {
		t.Error("the certificate maker and the rule for nodes disagree")
	}
}

func TestTLSInitTellsWhatToDo(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	out, _, code := program.Run(t, nil, "tls", "init", "--dir", dir, "--cluster-name=shop", "n1=10.0.0.1", "n2=10.0.0.2")
	for _, want := range []string{
		"Made a CA, a gossip key and certificates, in " + dir,
		"n1    ca.pem gossip.key n1.pem n1.key n1-http.pem n1-http.key  ",
		"Settings of n2:\n  --node-id n2 --cluster-name shop --node-ca-file ca.pem --node-cert-file n2.pem " +
			"--node-key-file n2.key --http-cert-file n2-http.pem --http-key-file n2-http.key --gossip-key-file gossip.key\n",
		"--ca-file " + filepath.Join(dir, "ca.pem"),
	} {
		if code != cli.ExitOK || !strings.Contains(out, want) {
			t.Errorf("exit code %d, lacks %q:\n%s", code, want, out)
		}
	}
	if strings.Contains(out, "PRIVATE") {
		t.Error("a key is shown")
	}
	// A server takes the settings as they are told.
	_, rest, _ := strings.Cut(out, "Settings of n1:\n")
	line, _, _ := strings.Cut(rest, "\n")
	settingsOf(t, append(strings.Fields(line), "--raft-addr=10.0.0.1:4100", "--gossip-addr=10.0.0.1:4200",
		"--http-addr=10.0.0.1:4000")...)
}

// TestCAFile: a verb trusts the servers of that CA, and without it none of them.
func TestCAFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	made, other := tlsInit(t, dir, "n1=127.0.0.1"), tlsInit(t, t.TempDir(), "n1=127.0.0.1")
	pair, err := cluster.ReadKeyPair(filepath.Join(dir, "n1-http.pem"), filepath.Join(dir, "n1-http.key"))
	if err != nil {
		t.Fatal(err)
	}
	node := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"tenants":[]}`)
	}))
	node.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug)
	node.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
	node.StartTLS()
	t.Cleanup(node.Close)
	env := map[string]string{"SYLLECTA_SERVER": node.URL, "SYLLECTA_ADMIN_TOKEN": clitest.Token}
	withCA := map[string]string{"SYLLECTA_CA_FILE": made.CAFile}
	for k, v := range env {
		withCA[k] = v
	}
	for _, c := range []struct {
		name string
		env  map[string]string
		args []string
		code int
		want string
	}{
		{"by flag", env, []string{"--ca-file", made.CAFile}, cli.ExitOK, ""},
		{"by environment", withCA, nil, cli.ExitOK, ""},
		{"the flag wins", withCA, []string{"--ca-file", other.CAFile}, cli.ExitUnreachable,
			"specify the CA that signed it with --ca-file"},
		{"without", env, nil, cli.ExitUnreachable, "specify the CA that signed it with --ca-file"},
		{"no file", env, []string{"--ca-file", "none"}, cli.ExitUsage, "CA file: open none"},
		{"plain", env, []string{"--server", strings.Replace(node.URL, "https", "http", 1)}, cli.ExitUsage,
			"speaks TLS; use an https:// URL"},
	} {
		_, errText, code := program.Run(t, c.env, append([]string{"tenant", "list"}, c.args...)...)
		if code != c.code || !strings.Contains(errText, c.want) {
			t.Errorf("%s: exit code %d, %q; want %d, %q", c.name, code, errText, c.code, c.want)
		}
	}
}
