//go:build linux

package alerts

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/internal/faults"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

const callerTimeout = 2 * time.Second

func impatient(n *harness.Node, key string) *harness.Client {
	c := harness.NewClient(n.URL(), key)
	c.Timeout = callerTimeout
	return c
}

func newClaim() harness.ClaimRequest { return harness.ClaimRequest{Scope: "orders", Key: rand.Text()} }

func sendClaims(t *testing.T, c *harness.Client) {
	repeat(t, func(int) { c.Claim(newClaim()) })
}

func sendBatches(t *testing.T, c *harness.Client) {
	repeat(t, func(int) { c.Batch([]harness.BatchOperation{{Claim: new(newClaim())}, {Claim: new(newClaim())}}) })
}

func sendWebhooks(t *testing.T, c *harness.Client) {
	c.Key = ""
	repeat(t, func(round int) { postWebhookWith(c, harness.WebhookSecret, round) })
}

func runJobs(t *testing.T, c *harness.Client) {
	library, err := client.New(client.WithServers(c.Base), client.WithAPIKey(c.Key), client.WithTimeout(callerTimeout))
	assert.Must(t, err)
	repeat(t, func(int) {
		ctx, cancel := context.WithTimeout(t.Context(), callerTimeout)
		defer cancel()
		client.Once(ctx, library, "orders", rand.Text(), func(context.Context, *client.Lock) (int, error) { return 1, nil })
	})
}

// newClusterWithDisks returns a cluster whose followers forward, and the flushes of all its nodes.
func newClusterWithDisks(t *testing.T) (*harness.Cluster, *faults.Calls) {
	flushes := faults.NewFlushes(t)
	c := harness.PlanCluster(t, 3, calm, "--followers=forward", "--kek-file="+harness.WriteKEK(t))
	for _, n := range c.Nodes {
		n.Within = flushes.Do
	}
	c.RestartAll()
	return c, flushes
}

func TestCallersTimeOut(t *testing.T) {
	testcluster.Nightly(t)
	begin(t)
	for name, traffic := range map[string]struct {
		send      func(*testing.T, *harness.Client)
		forwarded bool
		route     string
	}{
		"claims":             {sendClaims, false, "/v1/record"},
		"the Go client":      {runJobs, false, "/v1/"},
		"forwarded batches":  {sendBatches, true, "/v1/batch"},
		"forwarded webhooks": {sendWebhooks, true, "/webhooks/:provider"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, flushes := newClusterWithDisks(t)
			defer c.KillAll() // before the disks are gone
			key := c.NewTenant("acme", 0).Key
			addSource(t, c, harness.WebhookSecret)
			p := new(prometheus).watch(t, targetsOf(c))
			leader := c.Leader()
			called := leader
			if traffic.forwarded {
				called = c.Followers()[0]
			}

			flushes.Delay(2800 * time.Millisecond)
			traffic.send(t, impatient(called, key))
			p.awaitFiring("SyllectaRequestsFailing", `severity="page"`)
			wantDoctor(t, leader, "requests_failing", leader.Name+" failed", traffic.route, "outcome_unknown")
			wantDoctorFails(t, leader)

			flushes.Heal()
			healed := time.Now()
			p.awaitQuiet()
			if took := time.Since(healed); took > 3*time.Minute {
				t.Errorf("the alert ended after %v, want it to end well before the failures leave the window", took)
			}
			wantNoFailingRequests(t, leader)
		})
	}
}

func wantNoFailingRequests(t *testing.T, n *harness.Node) {
	t.Helper()
	if found := doctor(t, n, "requests_failing"); len(found) > 0 {
		t.Errorf("doctor warns of failing requests: %+v", found)
	}
}

// uploadSlowly sends a request's body late, and leaves without waiting for the response.
func uploadSlowly(t *testing.T, n *harness.Node, route, header string, body []byte) {
	conn, err := net.Dial("tcp", n.Ports.HTTP)
	if err != nil {
		t.Error(err)
		return
	}
	defer conn.Close()
	fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: %s\r\n%s\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n",
		route, n.Ports.HTTP, header, len(body))
	time.Sleep(callerTimeout)
	conn.Write(body)
}

func TestCallersLeaveAHealthyCluster(t *testing.T) {
	testcluster.Nightly(t)
	begin(t)
	c := harness.NewCluster(t, 3, calm, "--followers=forward", "--kek-file="+harness.WriteKEK(t))
	key := c.NewTenant("acme", 0).Key
	addSource(t, c, harness.WebhookSecret)
	p := new(prometheus).watch(t, targetsOf(c))
	held := newClaim()
	held.LockMs = new(patience.Milliseconds())
	if got := harness.NewClient(c.Leader().URL(), key).Claim(held); got.Status != http.StatusOK {
		t.Fatalf("the holder's claim: got %v, want 200", got)
	}

	held.WaitMs = 30_000
	for _, n := range c.Nodes {
		repeat(t, func(int) { impatient(n, key).Claim(held) })
		repeat(t, func(int) {
			uploadSlowly(t, n, "PUT /v1/record", "Authorization: Bearer "+key, harness.Encode(newClaim()))
		})
		for _, secret := range []string{harness.WebhookSecret, "a stranger's guess"} {
			repeat(t, func(round int) {
				body := fmt.Appendf(nil, `{"id":"evt_%d","type":"paid"}`, round)
				signature := "X-Syllecta-Signature: " + webhook.SignGeneric(secret, body, time.Now())
				uploadSlowly(t, n, "POST /v1/t/acme/webhooks/generic", signature, body)
			})
		}
	}
	p.await(`count(sum by (instance) (syllecta_http_requests_total{code="caller_gone"}) >= 10) == 3`)
	p.awaitRounds(2)
	wantNoFailingRequests(t, c.Leader())
}
