package test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestWebhooksInASmallPlan: an event that came too early, a source whose destination is down, and more delivered events than
// the plan holds. Nothing of that keeps an event from a destination that works.
func TestWebhooksInASmallPlan(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	c := newCluster(t, 1, "--kek-file="+writeKEK(t), "--callback-allow-cidr=127.0.0.1/32")
	acme, up, down := c.newTenant("acme", 0), newReceiver(t), newReceiver(t)
	down.down.Store(true)
	const tenantPath, accepted = "/v1/admin/tenants/acme", `{"ok":true}`
	c.admin(http.MethodPut, "/v1/admin/plans/small", map[string]any{"maxStoredBytes": 50_000}, new(json.RawMessage))
	c.admin(http.MethodPatch, tenantPath, map[string]any{"plan": "small"}, new(json.RawMessage))
	var source struct{ ID string }
	c.admin(http.MethodPost, tenantPath+"/sources", map[string]any{"provider": "generic", "secrets": []string{webhookSecret}}, &source)
	c.admin(http.MethodPost, tenantPath+"/sources", map[string]any{
		"provider": "generic", "name": "down", "callbackUrl": down.URL, "secrets": []string{webhookSecret},
	}, new(json.RawMessage))
	api := newClient(c.nodes[0].url(), acme.key)
	send := func(query, id string) answer {
		body := fmt.Appendf(nil, `{"id":%q,"type":"payment.succeeded","data":{}}`, id)
		return api.call(http.MethodPost, "/v1/t/acme/webhooks/generic"+query, body,
			"X-Syllecta-Signature", webhook.SignGeneric(webhookSecret, body, time.Now()))
	}

	if a := send("", "evt_0"); a.outcome != ok {
		t.Fatalf("without a destination: %s", a)
	}
	c.admin(http.MethodPatch, tenantPath+"/sources/"+source.ID, map[string]any{"callbackUrl": up.URL}, new(json.RawMessage))
	for i := 0; ; i++ {
		a := send("?source=down", fmt.Sprint("evt_", i))
		if strings.Contains(string(a.body), "use up its share") {
			break
		} else if i == 100 {
			t.Fatalf("the source that is down gets %s", a)
		}
	}
	for i := range 80 {
		c.sendWebhook(fmt.Sprint("evt_", i), accepted)
		if i%4 == 3 {
			eventually(t, "the events are delivered", func() bool { events, _ := up.delivered(); return events == i+1 })
		}
	}
	c.sendWebhook("evt_0", `{"ok":true,"cached":true}`)
	if a := api.call(http.MethodPost, "/v1/record", []byte(`{"scope":"s","key":"k"}`)); a.outcome != ok {
		t.Errorf("a claim: %s", a)
	}
}
