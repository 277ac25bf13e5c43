package main

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/test/testcluster"
)

// hangUp starts a command, and returns a function that sends it SIGHUP and waits for one more of each text in its log.
func (n *oneNode) hangUp(line, started string) (send func(texts ...string)) {
	n.t.Helper()
	p, err := testcluster.StartProcess(n.command(line), filepath.Join(n.dir, "log"), nil)
	n.check(err)
	n.t.Cleanup(p.Kill)
	await := func(text string, before string) {
		n.t.Helper()
		testcluster.Eventually(n.t, text, func() bool {
			return p.HasExited() || strings.Count(n.read("log"), text) > strings.Count(before, text)
		}, func() string { return n.read("log") })
		if p.HasExited() {
			n.t.Fatalf("the process has ended: %s", n.read("log"))
		}
	}
	await(started, "")
	return func(texts ...string) {
		n.t.Helper()
		before := n.read("log")
		p.Signal(syscall.SIGHUP)
		for _, text := range texts {
			await(text, before)
		}
	}
}

func TestSIGHUPReloadsCertificatesAndKeys(t *testing.T) {
	t.Parallel()
	n := newOneNode(t)
	n.check(n.command("syllecta tls init n1=127.0.0.1").Run())
	send := n.hangUp(n.example+" --node-ca-file tls/ca.pem --node-cert-file tls/n1.pem --node-key-file tls/n1.key"+
		" --http-cert-file tls/n1-http.pem --http-key-file tls/n1-http.key --gossip-key-file tls/gossip.key", "ready to use")
	send("received SIGHUP", "reloaded the certificate of the HTTP API", "reloaded the file of key-encryption keys", "reloaded the CA",
		`"of":"the node certificate"`, `"of":"the gossip keys"`)

	n.check(os.WriteFile(filepath.Join(n.dir, "tls/n1-http.pem"), []byte("broken"), 0o600))
	for range 2 { // each signal gets its answer
		send("cannot reload the certificate of the HTTP API")
	}
	if out, err := n.command("syllecta ready --wait 1m --ca-file tls/ca.pem --server " + strings.TrimPrefix(n.url, "http://")).CombinedOutput(); err != nil {
		t.Errorf("with the old certificate: %v: %s", err, out)
	}
}

func TestSIGHUPReloadsTheAdminToken(t *testing.T) {
	t.Parallel()
	n := newOneNode(t)
	send := n.hangUp(n.example, "ready to use")
	n.check(os.Rename(filepath.Join(n.dir, "secrets/admin-token"), filepath.Join(n.dir, "old-token")))
	send("cannot reload the admin token")
	list := "syllecta tenant list --server " + n.url + " --admin-token-file "
	n.check(n.command(list + "old-token").Run())

	n.check(os.WriteFile(filepath.Join(n.dir, "secrets/admin-token"), []byte("the-admin-token-of-this-year"), 0o600))
	send("reloaded the admin token")
	n.check(n.command(list + "secrets/admin-token").Run())
	n.wantRefusal(list+"old-token", "does not know the admin token")
}

func TestProxyOutlivesSIGHUP(t *testing.T) {
	t.Parallel()
	n := newOneNode(t)
	node := clitest.NewNode(t, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "{}") })
	n.env = append(n.env, "SYLLECTA_API_KEY=key", "SYLLECTA_SERVER="+node.URL)
	send := n.hangUp("syllecta proxy --listen 127.0.0.1:0 --scope s --principal-header X-User --upstream "+node.URL, "proxy is listening")
	send("ignored SIGHUP")
}
