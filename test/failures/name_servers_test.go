//go:build linux

package failures

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/test/internal/faults"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestNameServers does not run in parallel with other tests, because its mount namespaces would keep their volumes mounted.
func TestNameServers(t *testing.T) {
	testcluster.Faults(t)
	t.Run("a cluster starts with one down", testClusterStartsWithOneNameServerDown)
	t.Run("once runs with one down", testOnceWithOneNameServerDown)
	t.Run("the leader restarts with both down", testLeaderRestartsWithBothNameServersDown)
}

// namedCluster is a cluster whose nodes advertise host names. Each node has one name for HTTP, and another for its peers.
type namedCluster struct {
	*harness.Cluster
	dns *faults.NameServers
}

func httpName(n *harness.Node) string { return "api-" + n.Name + ".test" }

func namedURL(n *harness.Node) string {
	return strings.Replace(n.URL(), harness.Loopback, httpName(n), 1)
}

func planNamedCluster(t *testing.T) namedCluster {
	t.Parallel()
	dns := faults.NewNameServers(t)
	c := harness.PlanCluster(t, 3, "--kek-file="+harness.WriteKEK(t), "--callback-allow-cidr=127.0.0.1/32")
	var seeds []string
	for _, n := range c.Nodes {
		byName := strings.NewReplacer(harness.Loopback, n.Name+".test")
		seeds = append(seeds, byName.Replace(n.Ports.Raft))
		n.Within = dns.Do
		n.Args = append([]string{
			"--http-advertise=" + namedURL(n),
			"--raft-advertise=" + byName.Replace(n.Ports.Raft),
			"--gossip-advertise=" + byName.Replace(n.Ports.Gossip),
		}, n.Args...)
	}
	for _, n := range c.Nodes {
		n.Seeds = seeds
	}
	return namedCluster{c, dns}
}

// start starts the nodes, and creates a tenant with a source. It returns the tenant's API key.
func (c namedCluster) start() string {
	c.RestartAll()
	apiKey := c.NewTenant("acme", 0).Key
	c.Admin(http.MethodPost, "/v1/admin/tenants/acme/sources", map[string]any{
		"provider": "generic", "callbackUrl": harness.NewReceiver(c.T).URL, "secrets": []string{harness.WebhookSecret},
	}, new(json.RawMessage))
	return apiKey
}

// awaitLookups waits until the nodes have looked up each other's HTTP names.
func (c namedCluster) awaitLookups() {
	for _, n := range c.Nodes {
		testcluster.Eventually(c.T, "both peers look up "+httpName(n), func() bool { return c.dns.Answers(httpName(n)) >= 2 })
	}
}

// wantWebhooksAccepted sends one webhook to each node. Like GitHub, it never retries.
func wantWebhooksAccepted(t *testing.T, nodes []*harness.Node) {
	t.Helper()
	for _, n := range nodes {
		n.WaitReady()
		body := fmt.Appendf(nil, `{"id":%q,"type":"order.paid"}`, rand.Text())
		signature := webhook.SignGeneric(harness.WebhookSecret, body, time.Now())
		got := harness.NewClient(n.URL(), "").Call(http.MethodPost, "/v1/t/acme/webhooks/generic", body, "X-Syllecta-Signature", signature)
		if got.Outcome != harness.OK {
			t.Errorf("a webhook at %s: got %v, want it accepted", n.Name, got)
		}
	}
}

func testClusterStartsWithOneNameServerDown(t *testing.T) {
	c := planNamedCluster(t)
	c.dns.Silence(1)
	c.start()
	wantWebhooksAccepted(t, c.Nodes)
}

func testOnceWithOneNameServerDown(t *testing.T) {
	c := planNamedCluster(t)
	apiKey := c.start()
	c.dns.Silence(1)

	leader, followers := c.Leader(), c.Followers()
	var commands sync.WaitGroup
	defer commands.Wait()
	for name, servers := range map[string][]string{
		"leader":   {namedURL(leader)},
		"follower": {namedURL(followers[0])},
		"all":      {namedURL(followers[0]), namedURL(followers[1]), namedURL(leader)},
	} {
		cmd, output := harness.AdminVerb(t.Context(), leader, "once", "--scope=jobs", "--key="+name, "--", "echo", "the work ran")
		cmd.Env = append(cmd.Env, "SYLLECTA_SERVER="+strings.Join(servers, ","), "SYLLECTA_API_KEY="+apiKey)
		began := time.Now()
		if err := c.dns.Do(cmd.Start); err != nil {
			t.Fatal(err)
		}
		commands.Go(func() {
			if err := cmd.Wait(); err != nil || !strings.Contains(output.String(), "the work ran") {
				t.Errorf("%s: got %v and %q, want the output of the work", name, err, output)
			}
			t.Logf("%s: %v", name, time.Since(began).Round(time.Millisecond))
		})
	}
}

func testLeaderRestartsWithBothNameServersDown(t *testing.T) {
	c := planNamedCluster(t)
	c.start()
	c.awaitLookups()
	leader, followers := c.Leader(), c.Followers()

	c.dns.Silence(2)
	leader.Kill()
	began := time.Now()
	c.Leader()
	wantWebhooksAccepted(t, followers)
	t.Logf("both other nodes accepted a webhook after %v", time.Since(began).Round(time.Millisecond))

	// The new process has no earlier answers, so it can rejoin only once a name server is back.
	leader.Start()
	wantWebhooksAccepted(t, followers)
	c.dns.Silence(0)
	wantWebhooksAccepted(t, c.Nodes)
}
