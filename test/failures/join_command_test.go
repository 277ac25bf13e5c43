package failures

import (
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/internal/faults"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

var joinCommandInPage = regexp.MustCompile(`(?s)Add a node.*?<pre>(.*?)</pre>`)

// joinCommandOf signs in to a node's Backoffice, and returns the command under "Add a node".
func joinCommandOf(t *testing.T, n *harness.Node) string {
	t.Helper()
	browser := &http.Client{Transport: harness.SharedHTTP.Transport, Jar: assert.MustGet(cookiejar.New(nil)), Timeout: testcluster.Patience}
	read := func(response *http.Response, err error) string {
		assert.Must(t, err)
		defer response.Body.Close()
		return string(assert.MustGet(io.ReadAll(response.Body)))
	}
	var page string
	testcluster.Eventually(t, "the page shows the command", func() bool {
		read(browser.PostForm(n.URL()+"/backoffice/sign-in", url.Values{"key": {harness.AdminToken}}))
		page = read(browser.Get(n.URL() + "/backoffice/cluster"))
		return joinCommandInPage.MatchString(page)
	}, func() string { return page })
	return html.UnescapeString(joinCommandInPage.FindStringSubmatch(page)[1])
}

// pasteJoinCommand runs the command in a shell on the new node's host. The hosts share one file system, so the node's own
// directories replace the two that the command names.
func pasteJoinCommand(t *testing.T, n *harness.Node, command string, variables ...string) {
	t.Helper()
	bin := t.TempDir()
	assert.Must(t, os.Symlink(harness.Binary(), filepath.Join(bin, "syllecta")))
	command = strings.NewReplacer("/etc/syllecta", n.SecretPath(""), "/var/lib/syllecta", n.Dir).Replace(command)
	shell := exec.Command("sh", "-c", "exec "+command)
	shell.Env = append(variables, "PATH="+bin, "IP="+n.Host.IP.String())
	var err error
	n.Process, err = testcluster.StartProcess(shell, n.Log, n.Host.Do)
	assert.Must(t, err)
}

func TestJoinCommandOfTheBackoffice(t *testing.T) {
	t.Parallel()
	const plaintext = "--allow-public-plaintext"
	kek := string(harness.ReadFile(t, harness.WriteKEK(t)))
	for name, c := range map[string]struct {
		tls       bool
		secrets   map[string]string // in addition to the admin token
		args      []string
		variables []string
	}{
		"neither TLS nor a KEK": {args: []string{plaintext}},
		"TLS and all secrets":   {tls: true, secrets: map[string]string{"kek": kek, "operator-token": "an-operator-token-for-tests"}},
		"changed settings": {
			secrets: map[string]string{"kek": kek, "callback-proxy-password": "a password"},
			args: []string{
				plaintext, "--cluster-name=prod", "--default-ttl-seconds=7d", "--request-timeout=20s", "--callback-allow-listeners",
				"--callback-allow-cidr=10.1.0.0/16,fd00::/8", "--callback-proxy=http://user@127.0.0.1:3128",
			},
			variables: []string{"CALLBACK_PROXY=http://user@127.0.0.1:3128"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := faults.NewNetwork(t)
			cluster := harness.PlanOn(t, w, 1, c.args...)
			first := cluster.Nodes[0]
			host := assert.MustGet(w.NewHost())
			second := harness.NewNode(t, "node2", t.TempDir(), harness.PortsOn(host))
			second.Host = host

			var trust []string
			if c.tls {
				dir := filepath.Join(t.TempDir(), "tls")
				harness.RunBinary(t, "tls", "init", "--dir="+dir, "node1="+first.Host.IP.String(), "node2="+host.IP.String())
				first.SecureWith(t, dir)
				second.SecureWith(t, dir)
				trust = []string{"--ca-file=" + filepath.Join(dir, "ca.pem")}
			}
			for file, content := range c.secrets {
				giveSecret(t, first, file, []byte(content))
				giveSecret(t, second, file, []byte(content))
			}
			giveSecret(t, second, "admin-token", []byte(harness.AdminToken))
			cluster.RestartAll()

			cluster.Nodes = append(cluster.Nodes, second)
			pasteJoinCommand(t, second, joinCommandOf(t, first), c.variables...)
			second.WaitReady()
			awaitStatus(t, second, "2 of 2 voters healthy", trust...)
			awaitDoctor(t, second, "do not have the same", false, trust...)
			awaitDoctor(t, second, "but is", false, trust...)
		})
	}
}
