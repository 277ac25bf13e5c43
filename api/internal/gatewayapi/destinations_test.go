package gatewayapi_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/gatewayapi"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

const fannedSource = "/v1/sources/src_stripe_default"

// newFannedGateway has a source whose first destination takes order.*, and whose destination billing takes invoice.*.
func newFannedGateway(t *testing.T) *apitest.Gateway {
	g := apitest.NewGateway(t, nil)
	g.Node.Apply(fsm.RaiseFeatureLevel{Level: fsm.Level5, Version: "0.5.0"})
	apitest.Ask[types.Source](t, g, "PATCH", fannedSource, `{"eventTypes":["order.*"]}`)
	apitest.Ask[types.Destination](t, g, "POST", fannedSource+"/destinations", `{"name":"billing","callbackUrl":"https://b.example","eventTypes":[" invoice.* "]}`)
	return g
}

// Each event of a source with many destinations is stored many times, so its batches are spread over more entries.
func TestEntriesOfABatchAreBoundedByTheirWork(t *testing.T) {
	t.Parallel()
	g := newFannedGateway(t)
	calls := slices.Repeat([]cluster.Call{{Command: fsm.AcceptEvent{Source: 1}}}, 1_000)
	if n := gatewayapi.EntryOf(g.Node.Directory(), calls); n != cluster.MaxCallsPerProposal {
		t.Errorf("%d events of two destinations share an entry", n)
	}
	for i := range fsm.MaxDestinations - 2 {
		apitest.Ask[types.Destination](t, g, "POST", fannedSource+"/destinations", fmt.Sprintf(`{"name":"d%d","callbackUrl":"https://b.example"}`, i))
	}
	if n := gatewayapi.EntryOf(g.Node.Directory(), calls); n != fsm.MaxEntryWork/(fsm.MaxDestinations-1) {
		t.Errorf("%d events of ten destinations share an entry", n)
	}
}

func TestDestinationIsNoSource(t *testing.T) {
	t.Parallel()
	g := newFannedGateway(t)
	g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_1", "invoice.paid"))
	list := apitest.Ask[types.SourceList](t, g, "GET", "/v1/sources?buckets=1", "").Sources
	if len(list) != 1 || len(list[0].Destinations) != 2 {
		t.Fatalf("%+v", list)
	}
	if s, billing := list[0], list[0].Destinations[1]; billing.Delivery.Queued != 1 || billing.SigningSecret != "" ||
		s.Histogram.Buckets[0].Queued != 1 || s.Intake.LastAcceptedAt.IsZero() {
		t.Errorf("%+v", s)
	}
	apitest.WantProblem(t, apitest.Call(t, g.Server, "GET", "/v1/sources/"+g.Node.Directory().SourceByID(2).PublicID, "", apitest.AsTenant(g.Key)), problem.NotFound)
	apitest.WantProblem(t, g.Post(t, apitest.StripeRoute+"?source=billing", apitest.StripeEvent("evt_2", "x")), problem.NotFound)
}

func TestWrongDestinationsAreRefused(t *testing.T) {
	t.Parallel()
	g, old := newFannedGateway(t), apitest.NewGateway(t, nil)
	g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_1", "invoice.paid"))
	own := "/v1/sources/" + apitest.Ask[types.Source](t, g, "POST", "/v1/sources", `{"provider":"syllecta"}`).ID
	const all, another = fannedSource + "/destinations", `{"name":"a","callbackUrl":"https://a.example"}`
	for _, c := range []struct {
		g                    *apitest.Gateway
		method, target, body string
		kind                 *problem.Kind
		words                string
	}{
		{g, "POST", all, `{"name":"a"}`, problem.MissingField, "callbackUrl"},
		{g, "POST", all, `{"name":"default","callbackUrl":"https://a.example"}`, problem.Conflict, "name"},
		{g, "PATCH", all + "/billing", `{"eventTypes":["a","b, c"]}`, problem.InvalidField, "eventTypes[1]"},
		{g, "PATCH", all + "/billing", `{"eventTypes":[" "]}`, problem.InvalidField, "eventTypes[0]"},
		{g, "PATCH", all + "/billing", `{"callbackUrl":""}`, problem.InvalidField, "callbackUrl"},
		{g, "PATCH", all + "/billing", `{"raw":true}`, problem.InvalidField, "raw"},
		{g, "PATCH", all + "/none", `{}`, problem.NotFound, "destination"},
		{g, "DELETE", all + "/default", "", problem.Conflict, "callbackUrl"},
		{g, "DELETE", all + "/billing", "", problem.Conflict, "wait"},
		{g, "DELETE", fannedSource, "", problem.Conflict, "wait"},
		{g, "POST", own + "/destinations", another, problem.Conflict, "one destination"},
		{g, "PATCH", own, `{"eventTypes":["a"]}`, problem.InvalidField, "eventTypes"},
		{old, "POST", all, another, problem.UpgradePending, "destinations"},
		{old, "PATCH", fannedSource, `{"eventTypes":["a"]}`, problem.UpgradePending, "eventTypes"},
	} {
		if doc := apitest.WantProblem(t, apitest.Call(t, c.g.Server, c.method, c.target, c.body, apitest.AsTenant(c.g.Key)), c.kind); !strings.Contains(doc, c.words) {
			t.Errorf("%s %s %s: %s", c.method, c.target, c.body, doc)
		}
	}
}

func TestDisablingASourceOrOneDestination(t *testing.T) {
	t.Parallel()
	g := newFannedGateway(t)
	for _, c := range []struct{ method, target, body, want string }{
		{"PATCH", "/destinations/default", `{"enabled":false}`, "true: false true"},
		{"PATCH", "", `{"raw":true}`, "true: false true"},
		{"PATCH", "", `{"enabled":false}`, "false: false false"},
		{"POST", "/destinations", `{"name":"a","callbackUrl":"https://a.example"}`, "false: false false false"},
		{"PATCH", "", `{"enabled":true}`, "true: true true true"},
	} {
		apitest.Ask[struct{}](t, g, c.method, fannedSource+c.target, c.body)
		s := apitest.Ask[types.Source](t, g, "GET", fannedSource, "")
		got := fmt.Sprint(s.Enabled, ":")
		for _, d := range s.Destinations {
			got += fmt.Sprint(" ", d.Enabled)
		}
		if got != c.want {
			t.Errorf("after %+v: %s", c, got)
		}
	}
}

func TestUnmatchedEventHasNoPayloadByDefault(t *testing.T) {
	t.Parallel()
	g := newFannedGateway(t)
	g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_1", "other"))
	event := "/v1/events/" + g.Events()[0].ID.String()
	if e := apitest.Ask[types.Event](t, g, "GET", event, ""); !e.Unmatched || e.PayloadForm != "none" {
		t.Errorf("%+v", e)
	}
	if doc := apitest.WantProblem(t, apitest.Call(t, g.Server, "POST", event+"/replay", "", apitest.AsTenant(g.Key)), problem.Conflict); !strings.Contains(doc, "metadata_only") {
		t.Error(doc)
	}
}

func TestUnmatchedEventIsListedAndReplayed(t *testing.T) {
	t.Parallel()
	g := newFannedGateway(t)
	g.Node.Apply(fsm.UpdateTenant{Tenant: 1, SetPayloadPolicy: true, PayloadPolicy: fsm.PayloadRawDebugWindow})
	g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_1", "order.made"))
	apitest.WantBody(t, g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_2", "other")), 200, apitest.AcceptedReceipt)
	found := apitest.Ask[types.EventPage](t, g, "GET", "/v1/events?status=unmatched", "").Events
	if len(found) != 1 || !found[0].Unmatched || found[0].Status != "ignored" || found[0].Destination != "" {
		t.Fatalf("%+v", found)
	}
	event, billing := "/v1/events/"+found[0].EventID, fannedSource+"/destinations/billing"
	if doc := apitest.WantProblem(t, apitest.Call(t, g.Server, "POST", event+"/replay", "", apitest.AsTenant(g.Key)), problem.Conflict); !strings.Contains(doc, "eventTypes") {
		t.Error(doc)
	}
	apitest.Ask[struct{}](t, g, "PATCH", billing, `{"eventTypes":[]}`)
	if r := apitest.Ask[types.ReplayedEvents](t, g, "POST", "/v1/replays", `{"status":"unmatched"}`); r.Replayed != 1 {
		t.Errorf("%+v", r)
	}
	if got := apitest.Ask[types.EventPage](t, g, "GET", "/v1/events?destination=billing", "").Events; len(got) != 1 || got[0].Status != "queued" {
		t.Errorf("%+v", got)
	}
	apitest.Ask[struct{}](t, g, "POST", event+"/ignore", "")
	apitest.Ask[struct{}](t, g, "DELETE", billing, "")
	if e := apitest.Ask[types.Event](t, g, "GET", event, ""); e.Destination != "billing" || e.Unmatched || !strings.Contains(string(e.Payload), "evt_2") {
		t.Errorf("after its destination was deleted: %+v", e)
	}
}

func TestDestinationHasItsOwnHeaders(t *testing.T) {
	t.Parallel()
	g := newFannedGateway(t)
	made := apitest.Ask[types.Destination](t, g, "POST", fannedSource+"/destinations",
		`{"name":"crm","callbackUrl":"https://crm.example","headers":{"X-Api-Key":"a-key-of-the-crm"},"timeoutSeconds":30}`)
	if s := apitest.Ask[types.Source](t, g, "GET", fannedSource, ""); len(made.HeaderNames) != 1 || made.TimeoutSeconds != 30 || len(s.HeaderNames) != 0 {
		t.Errorf("%+v of %+v", made, s)
	}
	moved := apitest.Ask[types.Destination](t, g, "PATCH", fannedSource+"/destinations/crm", `{"callbackUrl":"https://other.example"}`)
	if len(moved.HeaderNames) != 0 || len(moved.ClearedHeaders) != 1 {
		t.Errorf("%+v", moved)
	}
}

// TestFullDestinationStopsNoBatch: the batch takes several log entries, and the first has a refusal already.
func TestFullDestinationStopsNoBatch(t *testing.T) {
	t.Parallel()
	g := newFannedGateway(t)
	s := g.AddSource(t, fsm.Source{Provider: "adyen"}, gatewayapi.AdyenKey)
	apitest.Ask[struct{}](t, g, "POST", "/v1/sources/"+s.PublicID+"/destinations", `{"name":"a","callbackUrl":"https://a.example","eventTypes":["chargeback.*"]}`)
	g.Node.Apply(fsm.PutPlan{Plan: fsm.Plan{Name: "small", MaxEvents: 1_500}}, fsm.UpdateTenant{Tenant: 1, SetPlan: true, Plan: "small"})
	for i := range 1_000 {
		g.Node.Apply(fsm.AcceptEvent{Tenant: 1, Source: s.ID, Nonce: 1, ProviderID: fmt.Sprint(i)})
	}
	var items []string
	for i := range 300 {
		items = append(items, fmt.Sprint("P", i))
	}
	apitest.WantProblem(t, apitest.Call(t, g.Server, "POST", "/v1/t/demo/webhooks/adyen", gatewayapi.AdyenBatch(t, items...)), problem.EventsFull)
	if got := apitest.Ask[types.Destination](t, g, "GET", "/v1/sources/"+s.PublicID+"/destinations/a", "").Delivery.Queued; got != 300 {
		t.Errorf("the other destination has %d events", got)
	}
}

func TestFullDestinationIsNamed(t *testing.T) {
	t.Parallel()
	g := newFannedGateway(t)
	g.Node.Apply(fsm.PutPlan{Plan: fsm.Plan{Name: "small", MaxEvents: 6}}, fsm.UpdateTenant{Tenant: 1, SetPlan: true, Plan: "small"})
	for i := range 4 {
		g.Post(t, apitest.StripeRoute, apitest.StripeEvent(fmt.Sprint("evt_", i), "invoice.paid"))
	}
	if doc := apitest.WantProblem(t, g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_9", "invoice.paid")), problem.EventsFull); !strings.Contains(doc, "billing") {
		t.Error(doc)
	}
	apitest.WantBody(t, g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_10", "order.made")), 200, apitest.AcceptedReceipt)
}
