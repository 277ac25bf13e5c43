package clients

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/internal/faults"
	"github.com/syllecta/syllecta/test/testcluster"
)

// ownCluster is three nodes that one test may break. Unlike the shared cluster, it can use TLS or a virtual network. The
// test reaches it only through other processes, which start within that network.
type ownCluster struct {
	dir     string
	nodes   []*ownNode
	network *faults.Network // nil on loopback
	caFile  string          // "" without TLS
	apiKey  string
}

type ownNode struct {
	*testcluster.Process
	name               string
	http, raft, gossip string
	flags              []string
	within             func(func() error) error // nil on loopback
}

func planOwnCluster(t *testing.T) *ownCluster {
	c := &ownCluster{dir: t.TempDir()}
	for _, name := range []string{"node1", "node2", "node3"} {
		c.nodes = append(c.nodes, &ownNode{
			name: name, http: testcluster.FreeAddress(t), raft: testcluster.FreeAddress(t), gossip: testcluster.FreeAddress(t),
		})
	}
	assert.Must(t, os.WriteFile(c.path("admin-token"), []byte(testcluster.AdminToken), 0o600))
	return c
}

func (c *ownCluster) path(name string) string { return filepath.Join(c.dir, name) }

// moveTo gives each node a host of its own.
func (c *ownCluster) moveTo(t *testing.T, network *faults.Network) {
	c.network = network
	for _, n := range c.nodes {
		host, err := network.NewHost()
		assert.Must(t, err)
		n.http = host.IP.String() + ":4000"
		n.raft = host.IP.String() + ":4100"
		n.gossip = host.IP.String() + ":4200"
		n.flags = append(n.flags, "--allow-public-plaintext")
		n.within = host.Do
	}
}

// useTLS gives the HTTP API of each node a certificate.
func (c *ownCluster) useTLS(t *testing.T) {
	args := []string{"tls", "init", "--dir=" + c.path("tls")}
	for _, n := range c.nodes {
		args = append(args, n.name+"=127.0.0.1")
		files := c.path("tls/" + n.name + "-http")
		n.flags = append(n.flags, "--http-cert-file="+files+".pem", "--http-key-file="+files+".key")
	}
	assert.Must(t, c.syllecta(args...))
	c.caFile = c.path("tls/ca.pem")
}

// expireCertificate signs the certificate of a node's HTTP API again, with an end in the past.
func (c *ownCluster) expireCertificate(t *testing.T, n *ownNode) {
	ca, err := tls.LoadX509KeyPair(c.caFile, c.path("tls/ca.key"))
	assert.Must(t, err)
	files := c.path("tls/" + n.name + "-http")
	own, err := tls.LoadX509KeyPair(files+".pem", files+".key")
	assert.Must(t, err)

	own.Leaf.NotBefore = time.Now().Add(-2 * time.Hour)
	own.Leaf.NotAfter = time.Now().Add(-time.Hour)
	expired, err := x509.CreateCertificate(rand.Reader, own.Leaf, ca.Leaf, own.Leaf.PublicKey, ca.PrivateKey)
	assert.Must(t, err)
	assert.Must(t, os.WriteFile(files+".pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: expired}), 0o600))
}

// start starts the nodes, and creates an API key.
func (c *ownCluster) start(t *testing.T) {
	for _, n := range c.nodes {
		c.startNode(t, n)
		t.Cleanup(func() {
			n.Kill()
			if t.Failed() {
				log, _ := os.ReadFile(c.path(n.name + ".log"))
				t.Logf("log of %s:\n%s", n.name, log)
			}
		})
	}
	c.makeLeader(t, c.nodes[1])

	var key types.Key
	assert.Must(t, testcluster.Poll(func() error {
		slug := strings.ToLower(rand.Text()) // an attempt with a lost response may have taken the last one
		if err := c.ask(c.nodes[1], new(types.Tenant), "tenant", "create", slug); err != nil {
			return err
		}
		return c.ask(c.nodes[1], &key, "key", "create", "--tenant="+slug)
	}))
	c.apiKey = key.Secret
}

func (c *ownCluster) startNode(t *testing.T, n *ownNode) {
	var seeds []string
	for _, peer := range c.nodes {
		seeds = append(seeds, peer.raft)
	}
	cmd := exec.Command(*binary, slices.Concat([]string{
		"server", "--exit-with-stdin", "--log-format=text", "--bootstrap-expect=3", fmt.Sprint("--raft-multiplier=", *multiplier),
		"--node-id=" + n.name, "--data-dir=" + c.path(n.name), "--admin-token-file=" + c.path("admin-token"),
		"--http-addr=" + n.http, "--raft-addr=" + n.raft, "--gossip-addr=" + n.gossip, "--join=" + strings.Join(seeds, ","),
	}, n.flags)...)
	cmd.Env = []string{}
	process, err := testcluster.StartProcess(cmd, c.path(n.name+".log"), n.within)
	assert.Must(t, err)
	n.Process = process
}

// makeLeader waits until that node leads, and all nodes are healthy.
func (c *ownCluster) makeLeader(t *testing.T, leader *ownNode) {
	assert.Must(t, testcluster.Poll(func() error {
		var view types.Cluster
		err := c.ask(c.nodes[1], &view, "cluster", "status")
		if err == nil && view.LeaderID == leader.name && view.HealthyVoters == len(c.nodes) {
			return nil
		}

		isOtherLeader := func(n *ownNode) bool { return n.name == view.LeaderID && n != leader }
		if i := slices.IndexFunc(c.nodes, isOtherLeader); i >= 0 {
			err = c.transfer(c.nodes[i], leader)
		}
		time.Sleep(100 * time.Millisecond) // each check starts a process
		return fmt.Errorf("the leader is %q, with %d healthy voters: %v", view.LeaderID, view.HealthyVoters, err)
	}))
}

// transfer uses curl, because it can reach a leader with an expired certificate.
func (c *ownCluster) transfer(from, to *ownNode) error {
	_, err := c.run("", "curl", "-fsS", "--insecure", "-H", "Authorization: Bearer "+testcluster.AdminToken,
		"-H", "Content-Type: application/json", "-d", fmt.Sprintf(`{"nodeId":%q}`, to.name), c.url(from)+"/v1/admin/leader")
	return err
}

func (c *ownCluster) url(n *ownNode) string {
	if c.caFile != "" {
		return "https://" + n.http
	}
	return "http://" + n.http
}

func (c *ownCluster) urls() (urls []string) {
	for _, n := range c.nodes {
		urls = append(urls, c.url(n))
	}
	return urls
}

// within calls f where its sockets and processes reach all nodes.
func (c *ownCluster) within(f func() error) error {
	if c.network == nil {
		return f()
	}
	return c.network.Do(f)
}

// command returns a command whose environment has all three nodes, and both credentials.
func (c *ownCluster) command(ctx context.Context, line ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "SYLLECTA_SERVER=" + strings.Join(c.urls(), ","),
		"SYLLECTA_ADMIN_TOKEN=" + testcluster.AdminToken, "SYLLECTA_API_KEY=" + c.apiKey,
	}
	if c.caFile != "" {
		cmd.Env = append(cmd.Env, "SYLLECTA_CA_FILE="+c.caFile, "CURL_CA_BUNDLE="+c.caFile)
	}
	return cmd
}

// hangLimit ends a caller that hangs. It is twice the timeout of the clients.
const hangLimit = 30 * time.Second

// run runs a program with the given standard input, and returns its standard output.
func (c *ownCluster) run(input string, line ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), hangLimit)
	defer cancel()
	var stdout, stderr bytes.Buffer
	cmd := c.command(ctx, line...)
	cmd.Stdin = strings.NewReader(input)
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	if err := c.within(cmd.Run); err != nil {
		return "", fmt.Errorf("%w: %s", err, bytes.TrimSpace(stderr.Bytes()))
	}
	return stdout.String(), nil
}

func (c *ownCluster) syllecta(args ...string) error {
	_, err := c.run("", append([]string{*binary}, args...)...)
	return err
}

// ask runs a command against one node, and decodes its output.
func (c *ownCluster) ask(n *ownNode, output any, args ...string) error {
	out, err := c.run("", slices.Concat([]string{*binary}, args, []string{"--json", "--server=" + c.url(n)})...)
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(out), output)
}
