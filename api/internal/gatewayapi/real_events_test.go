package gatewayapi_test

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// TestEventsOnARealNode follows one event through Raft: it is accepted, fails, and is then listed, replayed, ignored and
// audited.
func TestEventsOnARealNode(t *testing.T) {
	t.Parallel()
	n := apitest.OpenNode(t)
	s := apitest.NewServer(t, nil, nil)
	s.Attach(n)
	c, _ := apitest.NewClient(t, s)
	propose := func(cmd fsm.Command) fsm.Result {
		t.Helper()
		results, _, err := n.Propose(context.Background(), cluster.Call{Command: cmd})
		if err != nil {
			t.Fatal(err)
		}
		return results[0]
	}
	tenant := n.Directory().TenantByName("acme").ID
	source := propose(fsm.PutSource{Source: fsm.Source{Tenant: tenant, PublicID: "src_1", Provider: "stripe", Name: "default",
		CallbackURL: "https://shop.example/hook", DedupeWindowMs: fsm.DefaultDedupeWindowMs}}).Source
	accept := fsm.AcceptEvent{Tenant: tenant, Source: source.ID, Nonce: 1, ProviderID: "evt_1", Type: "payment.failed", Payload: []byte("sealed")}
	e := propose(accept).Event
	accept.Nonce = 2
	propose(accept)
	e = propose(fsm.ReportAttempt{Tenant: tenant, Event: e.ID, Number: 1, Result: fsm.DeliveryFailed,
		Attempt: fsm.Attempt{StartedAtMs: e.ReceivedAtMs, LatencyMs: 3, StatusCode: 500}}).Event
	one := "/v1/events/" + e.ID.String()
	for _, step := range []struct {
		method, target, body, secret string
		status                       int
		answer                       string
	}{
		{"GET", "/v1/events?status=delivery_failed", "", c.Key, 200, `"counts":{"stripe":{"queued":0,"processed":0,"delivery_failed":1,"held":0,"ignored":0,"cached":1}}}`},
		{"GET", "/v1/events?status=cached", "", c.Key, 200, `"status":"cached"`},
		{"GET", one, "", c.Key, 200, `"latencyMs":3,"statusCode":500}]`},
		{"POST", "/v1/replays", `{"dryRun":true}`, c.Key, 200, `"matched":1,"replayed":0,"dryRun":true}`},
		{"POST", "/v1/admin/tenants/acme/replays", `{}`, fakenode.AdminToken, 200, `"matched":1,"replayed":1,"dryRun":false}`},
		{"POST", one + "/replay", "", c.Key, 409, "already due"},
		{"POST", one + "/ignore", "", c.Key, 200, `"changed":1`},
		{"GET", "/v1/admin/tenants/acme/events?status=ignored", "", fakenode.AdminToken, 200, `"id":"evt_1"`},
		{"GET", "/v1/events/" + absentEvent, "", c.Key, 404, `"code":"not_found"`},
	} {
		status, body := c.Do(step.method, step.target, step.body, step.secret)
		request := step.method + " " + step.target + " " + step.body
		requireStatus(t, request, status, step.status, body)
		if !strings.Contains(body, step.answer) {
			t.Fatalf("%s: body = %s, want it to contain %s", request, body, step.answer)
		}
		if !json.Valid([]byte(body)) {
			t.Fatalf("%s: body = %s, want valid JSON", request, body)
		}
	}
	var audited []string
	for _, entry := range apitest.ReadAudit(t, s, "?limit=1000").Entries {
		if strings.HasPrefix(entry.Action, "event.") {
			audited = append(audited, entry.Role+" "+entry.Action)
		}
	}
	assert.Equal(t, "audited actions", strings.Join(audited, ", "), "admin event.replay, tenant event.ignore")
}
