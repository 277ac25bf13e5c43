package webhooks

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestWebhooksInASmallPlan: an event that came too early, a source whose destination is down, and more delivered events than
// the plan holds. Nothing of that keeps an event from a destination that works.
func TestWebhooksInASmallPlan(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	c := harness.NewCluster(t, 1, "--kek-file="+harness.WriteKEK(t), "--callback-allow-cidr=127.0.0.1/32")
	acme, up, down := c.NewTenant("acme", 0), harness.NewReceiver(t), harness.NewReceiver(t)
	down.Down.Store(true)
	const tenantPath, accepted = "/v1/admin/tenants/acme", `{"ok":true}`
	c.Admin(http.MethodPut, "/v1/admin/plans/small", map[string]any{"maxStoredBytes": 50_000}, new(json.RawMessage))
	c.Admin(http.MethodPatch, tenantPath, map[string]any{"plan": "small"}, new(json.RawMessage))
	var source struct{ ID string }
	c.Admin(http.MethodPost, tenantPath+"/sources", map[string]any{"provider": "generic", "secrets": []string{harness.WebhookSecret}}, &source)
	c.Admin(http.MethodPost, tenantPath+"/sources", map[string]any{
		"provider": "generic", "name": "down", "callbackUrl": down.URL, "secrets": []string{harness.WebhookSecret},
	}, new(json.RawMessage))
	api := harness.NewClient(c.Nodes[0].URL(), acme.Key)
	send := func(query, id string) harness.Answer {
		body := fmt.Appendf(nil, `{"id":%q,"type":"payment.succeeded","data":{}}`, id)
		return api.Call(http.MethodPost, "/v1/t/acme/webhooks/generic"+query, body,
			"X-Syllecta-Signature", webhook.SignGeneric(harness.WebhookSecret, body, time.Now()))
	}

	if a := send("", "evt_0"); a.Outcome != harness.OK {
		t.Fatalf("without a destination: %s, want success", a)
	}
	c.Admin(http.MethodPatch, tenantPath+"/sources/"+source.ID, map[string]any{"callbackUrl": up.URL}, new(json.RawMessage))
	for i := 0; ; i++ {
		a := send("?source=down", fmt.Sprint("evt_", i))
		if strings.Contains(string(a.Body), "have reached its quota") {
			break
		} else if i == 100 {
			t.Fatalf("the source that is down gets %s, want a refusal because of its share", a)
		}
	}
	for i := range 80 {
		sendWebhook(c, fmt.Sprint("evt_", i), accepted)
		if i%4 == 3 {
			testcluster.Eventually(t, "the events are delivered", func() bool { events, _ := up.Delivered(); return events == i+1 })
		}
	}
	sendWebhook(c, "evt_0", `{"ok":true,"cached":true}`)
	if a := api.Call(http.MethodPost, "/v1/record", []byte(`{"scope":"s","key":"k"}`)); a.Outcome != harness.OK {
		t.Errorf("a claim: %s, want success", a)
	}
}
