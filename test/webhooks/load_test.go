package webhooks

import (
	"encoding/json"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestWebhookLoad measures how many events a cluster takes from a provider, and how many it delivers, to a receiver that
// answers at once. Everything shares this machine. It runs with -load=DURATION only.
func TestWebhookLoad(t *testing.T) {
	if *harness.LoadFlag <= 0 {
		t.Skip("a measurement, not a test: run it with -load=10s")
	}
	c := harness.NewCluster(t, 3, "--kek-file="+harness.WriteKEK(t), "--callback-allow-cidr=127.0.0.1/32")
	c.NewTenant("acme", 0)
	callback := harness.NewReceiver(t)
	for name, url := range map[string]string{"taken": "", "delivered": callback.URL} {
		c.Admin(http.MethodPost, "/v1/admin/tenants/acme/sources", map[string]any{
			"provider": "generic", "name": name, "callbackUrl": url, "secrets": []string{harness.WebhookSecret}, "maxConcurrency": 100,
		}, new(json.RawMessage))
	}
	sendLoad(c, t, "taken", harness.LoadWarmUp)
	measureEvents(c, t, "taken and not delivered", func() int { return sendLoad(c, t, "taken", *harness.LoadFlag) })
	measureEvents(c, t, "taken and delivered", func() int {
		n := sendLoad(c, t, "delivered", *harness.LoadFlag)
		testcluster.Eventually(t, "all events are delivered", func() bool {
			events, _ := callback.Delivered()
			return events == n
		})
		return n
	})
}

// measureEvents logs what it costs to do something with the number of events that it returns.
func measureEvents(c *harness.Cluster, t *testing.T, what string, do func() int) {
	t.Helper()
	start, cpu := time.Now(), c.CPU()
	n := do()
	took, cpu := time.Since(start), c.CPU()-cpu
	t.Logf("%s: %d events in %s, %.0f events/s, %.0f µs CPU each in the three servers together; load averages %s", what, n,
		took.Round(time.Millisecond), float64(n)/took.Seconds(), float64(cpu.Microseconds())/float64(n), harness.LoadAverages(t))
}

// sendLoad sends events to the leader, each once, for a while, and returns how many.
func sendLoad(c *harness.Cluster, t *testing.T, source string, d time.Duration) int {
	t.Helper()
	to := harness.NewClient(c.Leader().URL(), "")
	stopAt := time.Now().Add(d)
	var sent atomic.Int64
	var sending errgroup.Group
	for range harness.LoadConnections {
		sending.Go(func() error {
			for time.Now().Before(stopAt) {
				body := fmt.Appendf(nil, `{"id":"%s-%d-%d","type":"payment.succeeded","data":{"amount":4200}}`, source, stopAt.UnixNano(),
					sent.Add(1))
				a := to.Call(http.MethodPost, "/v1/t/acme/webhooks/generic?source="+source, body,
					"X-Syllecta-Signature", webhook.SignGeneric(harness.WebhookSecret, body, time.Now()))
				if string(a.Body) != `{"ok":true}` {
					return fmt.Errorf("an event: %v, want {\"ok\":true}", a)
				}
			}
			return nil
		})
	}
	if err := sending.Wait(); err != nil {
		t.Fatal(err)
	}
	return int(sent.Load())
}
