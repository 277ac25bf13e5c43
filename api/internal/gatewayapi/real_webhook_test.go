package gatewayapi_test

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/fsm"
)

// TestWebhooksOnARealNode creates a source, and receives its webhooks, through Raft.
func TestWebhooksOnARealNode(t *testing.T) {
	t.Parallel()
	n := apitest.OpenNode(t)
	s := apitest.NewServer(t, nil, func(c *api.Config) { c.Vault = envelope.NewVault(apitest.KEKs(t)) })
	s.Attach(n)
	c, _ := apitest.NewClient(t, s)
	source := `{"provider":"stripe","callbackUrl":"https://callback.example/","secrets":["` + apitest.Secret + `"]}`
	status, body := c.Do("POST", "/v1/sources", source, c.Key)
	requireStatus(t, "creating the source", status, 201, body)
	post := func(body string) (status int, answer string) {
		t.Helper()
		req, err := http.NewRequest("POST", c.URL+"/v1/t/acme/webhooks/stripe", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Stripe-Signature", webhook.SignStripe(apitest.Secret, []byte(body), time.Now()))
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		b, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		return resp.StatusCode, string(b)
	}
	largest := `{"id":"evt_2","type":"x","pad":"` + strings.Repeat("x", webhook.MaxEncodedBytes-2_000) + `"}`
	for _, step := range []struct{ body, answer string }{
		{apitest.StripeEvent("evt_1", "charge.dispute.created"), apitest.AcceptedReceipt},
		{apitest.StripeEvent("evt_1", "charge.dispute.created"), apitest.CachedReceipt},
		{largest, apitest.AcceptedReceipt},
		{largest, apitest.CachedReceipt},
	} {
		if status, answer := post(step.body); status != 200 || answer != step.answer {
			t.Fatalf("response to the webhook %.80s = %d %s, want 200 %s", step.body, status, answer, step.answer)
		}
	}
	status, body = c.Do("POST", simulationRoute, `{"provider":"stripe","amount":1,"currency":"usd"}`, c.Key)
	requireStatus(t, "simulating a chargeback", status, 200, body)
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	counts, err := n.CountEvents(ctx, fsm.EventQuery{Tenant: n.Directory().TenantByName("acme").ID})
	want := fsm.EventCount{Provider: "stripe", Status: fsm.EventQueued, Events: 5, Duplicates: 2, DuplicateWebhooks: 2}
	if err != nil {
		t.Fatalf("counting the events: %v", err)
	}
	if len(counts) != 1 || counts[0] != want {
		t.Errorf("counts = %+v, want only %+v", counts, want)
	}
}
