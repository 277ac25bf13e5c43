package alerts

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/internal/faults"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// repeat calls do twice a second, until the test ends.
func repeat(t *testing.T, do func(round int)) {
	var running sync.WaitGroup
	running.Go(func() {
		for round := 0; ; round++ {
			do(round)
			select {
			case <-t.Context().Done():
				return
			case <-time.After(500 * time.Millisecond):
			}
		}
	})
	t.Cleanup(running.Wait)
}

func keepClaiming(t *testing.T, c *harness.Client) {
	repeat(t, func(round int) {
		c.Claim(harness.ClaimRequest{Scope: "orders", Key: fmt.Sprint(round)})
	})
}

// addSource gives the tenant acme a generic source.
func addSource(t *testing.T, c *harness.Cluster, secrets ...string) {
	t.Helper()
	source := map[string]any{"provider": "generic"}
	if len(secrets) > 0 {
		source["secrets"] = secrets
	}
	c.Admin(http.MethodPost, "/v1/admin/tenants/acme/sources", source, new(json.RawMessage))
}

func postWebhook(n *harness.Node, secret string, id int) harness.Answer {
	return postWebhookWith(harness.NewClient(n.URL(), ""), secret, id)
}

func postWebhookWith(c *harness.Client, secret string, id int) harness.Answer {
	body := fmt.Appendf(nil, `{"id":"evt_%d","type":"paid"}`, id)
	return c.Call(http.MethodPost, "/v1/t/acme/webhooks/generic", body,
		"X-Syllecta-Signature", webhook.SignGeneric(secret, body, time.Now()))
}

func wantCode(t *testing.T, a harness.Answer, want string) {
	t.Helper()
	if a.Code != want {
		t.Fatalf("got %v, want %s", a, want)
	}
}

// wantDoctorFails checks that doctor exits with an error, and does not begin by saying that the cluster works.
func wantDoctorFails(t *testing.T, n *harness.Node) {
	t.Helper()
	output, err := harness.Command(t.Context(), n, "doctor")
	if err == nil {
		t.Errorf("doctor exits with 0:\n%s", output)
	}
	if summary, _, _ := strings.Cut(output, "\n"); strings.Contains(summary, " works.") {
		t.Errorf("doctor says that the cluster works:\n%s", output)
	}
	t.Log(output)
}

func TestFirewallBetweenTheNodes(t *testing.T) {
	testcluster.Nightly(t)
	begin(t)
	network := faults.NewNetwork(t)
	c := harness.NewClusterOn(t, network, 3, calm, "--kek-file="+harness.WriteKEK(t))
	c.NewTenant("acme", 0)
	addSource(t, c, harness.WebhookSecret)
	host, err := network.NewHost()
	assert.Must(t, err)
	p := (&prometheus{host: host}).watch(t, targetsOf(c))

	leader := c.Leader()
	follower := c.Followers()[0]
	cmd := exec.Command("nft", "-f", "-")
	cmd.Stdin = strings.NewReader(fmt.Sprintf(
		"table ip firewall { chain input { type filter hook input priority 0; ip saddr %s tcp dport 4000 drop; }; }\n", follower.Host.IP))
	cmd.Stderr = t.Output()
	assert.Must(t, leader.Host.Do(cmd.Run)) // in the node's own network namespace

	// As behind a load balancer, the leader gets webhooks too. So the source is not refusing.
	repeat(t, func(round int) { postWebhook(leader, harness.WebhookSecret, round) })
	repeat(t, func(round int) { postWebhook(follower, harness.WebhookSecret, round) })
	p.awaitFiring("SyllectaRequestsFailing")
	p.wantFired("SyllectaRequestsFailing page " + follower.Name)
	wantDoctor(t, leader, "requests_failing", follower.Name+" failed", "/webhooks/:provider with no_leader", "requests-failing.md")
	wantDoctorFails(t, leader)
	if want := "dial tcp " + leader.Ports.HTTP + ": i/o timeout"; !strings.Contains(follower.LogText(), want) {
		t.Errorf("the follower's log lacks %q:\n%s", want, follower.LogTail())
	}
}

// During an outage, clients try every node. Afterwards they use only the leader, so no success ends a follower's warning.
func TestWarningEndsAfterAnOutage(t *testing.T) {
	testcluster.Nightly(t)
	begin(t)
	network := faults.NewNetwork(t)
	c := harness.NewClusterOn(t, network, 3, calm)
	key := c.NewTenant("acme", 0).Key
	host, err := network.NewHost()
	assert.Must(t, err)
	p := (&prometheus{host: host}).watch(t, targetsOf(c))

	for i, n := range c.Nodes {
		network.Cut(t, n.Host, c.Nodes[(i+1)%len(c.Nodes)].Host)
	}
	p.await(`max(syllecta_raft_has_leader) == 0`)
	for _, n := range c.Nodes {
		for range 3 {
			body := harness.Encode(harness.ClaimRequest{Scope: "orders", Key: "1"})
			wantCode(t, harness.NewClient(n.URL(), key).Call(http.MethodPost, "/v1/record", body), "no_leader")
		}
	}
	const warnings = `sum(syllecta_warnings{code="requests_failing"})`
	p.await(warnings + " == 3")

	network.Heal(t)
	c.Leader()
	recovered := time.Now()
	p.await(warnings + " == 0")
	if took := time.Since(recovered); took > time.Minute {
		t.Errorf("the warning ended %v after the outage, want at most a minute", took)
	}
}

func TestLeakedConnections(t *testing.T) {
	testcluster.Nightly(t)
	begin(t)
	const maxConnections = 16
	c := harness.NewCluster(t, 3, calm, fmt.Sprint("--max-connections=", maxConnections))
	key := c.NewTenant("acme", 0).Key
	leader := c.Leader()
	follower := c.Followers()[0]
	p := new(prometheus).watch(t, targetsOf(c))

	// The requests keep the leaked connections from timing out, and take over any slot that becomes free.
	for range 2 * maxConnections {
		leaky := &http.Client{Transport: new(http.Transport), Timeout: time.Minute}
		t.Cleanup(leaky.CloseIdleConnections)
		repeat(t, func(int) {
			if resp, err := leaky.Get(leader.URL() + "/livez"); err == nil {
				io.Copy(io.Discard, resp.Body)
				resp.Body.Close()
			}
		})
	}
	repeat(t, func(round int) {
		body := harness.Encode(harness.ClaimRequest{Scope: "orders", Key: fmt.Sprint(round)})
		harness.NewClient(leader.URL(), key).Call(http.MethodPost, "/v1/record", body, "Connection", "close")
	})

	p.awaitFiring("SyllectaRequestsFailing")
	p.wantFired("SyllectaRequestsFailing page " + leader.Name)
	wantDoctor(t, follower, "requests_failing", leader.Name+" failed", "POST /v1/record with busy")
	wantDoctorFails(t, follower)
	wantDoctorFails(t, leader)
}

func TestProvidersSecretWasRolled(t *testing.T) {
	testcluster.Nightly(t)
	begin(t)
	c := harness.NewCluster(t, 3, calm, "--kek-file="+harness.WriteKEK(t))
	c.NewTenant("acme", 0)
	addSource(t, c, harness.WebhookSecret)
	p := new(prometheus).watch(t, targetsOf(c))
	sendEvents(t, c, 1)

	for i := range 28 {
		wantCode(t, postWebhook(c.Nodes[i%3], "the provider's new secret", i), "invalid_signature")
	}
	p.awaitFiring("SyllectaSourceRefusing")
	p.wantFired("SyllectaSourceRefusing ticket")
	wantDoctor(t, c.Leader(), "source_refusing", "28 webhooks", "the signature matches no secret")
	wantDoctorFails(t, c.Leader())

	sendEvents(t, c, 2)
	p.awaitQuiet()
}

func TestUnsignedRequestsToASourceWithoutSecret(t *testing.T) {
	testcluster.Nightly(t)
	begin(t)
	c := harness.NewCluster(t, 3, calm, "--kek-file="+harness.WriteKEK(t))
	c.NewTenant("acme", 0)
	addSource(t, c)
	p := new(prometheus).watch(t, targetsOf(c))

	post := func(round int) harness.Answer {
		return harness.NewClient(c.Nodes[round%3].URL(), "").Call(http.MethodPost, "/v1/t/acme/webhooks/generic", []byte("{}"))
	}
	wantCode(t, post(0), "source_not_ready")
	repeat(t, func(round int) { post(round) })
	p.awaitFiring("SyllectaSourceRefusing")
	p.wantFired("SyllectaSourceRefusing ticket")
}

func TestAPIKeyExpires(t *testing.T) {
	testcluster.Nightly(t)
	begin(t)
	c := harness.NewCluster(t, 3, calm)
	c.NewTenant("acme", 0)
	p := new(prometheus).watch(t, targetsOf(c))
	follower := c.Followers()[0]

	t.Log("unknown keys raise nothing")
	keepClaiming(t, harness.NewClient(follower.URL(), "ck_unknown"))
	p.await("count(syllecta_warning_rounds_total) == 3")
	p.awaitRounds(2)
	p.wantFired()
	for _, code := range []string{"key_expired", "requests_failing"} {
		if found := doctor(t, follower, code); len(found) > 0 {
			t.Errorf("doctor warns of unknown keys: %+v", found)
		}
	}

	var key struct{ ID, Secret string }
	c.Admin(http.MethodPost, "/v1/admin/tenants/acme/keys",
		map[string]any{"name": "checkout", "expiresAt": time.Now().Add(15 * time.Second).UTC().Format(time.RFC3339)}, &key)
	keepClaiming(t, harness.NewClient(follower.URL(), key.Secret))
	p.awaitFiring("SyllectaKeyExpired")
	p.wantFired("SyllectaKeyExpired ticket")
	wantDoctor(t, c.Leader(), "key_expired", "API key checkout", "syllecta key revoke "+key.ID)
	wantDoctorFails(t, c.Leader())

	harness.MustCommand(t, c.Leader(), "key", "revoke", key.ID, "--tenant=acme")
	p.awaitQuiet()
}
