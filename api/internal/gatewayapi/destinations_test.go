package gatewayapi_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/gatewayapi"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

const fannedSource = "/v1/sources/src_stripe_default"

// newFannedGateway has a source whose first destination takes order.*, and whose destination billing takes invoice.*.
func newFannedGateway(t *testing.T) *apitest.Gateway {
	g := apitest.NewGateway(t, nil)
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
		t.Errorf("events in one entry with two destinations = %d, want %d", n, cluster.MaxCallsPerProposal)
	}
	for i := range fsm.MaxDestinations - 2 {
		apitest.Ask[types.Destination](t, g, "POST", fannedSource+"/destinations", fmt.Sprintf(`{"name":"d%d","callbackUrl":"https://b.example"}`, i))
	}
	assert.Equal(t, "events in one entry with ten destinations",
		gatewayapi.EntryOf(g.Node.Directory(), calls), fsm.MaxEntryWork/(fsm.MaxDestinations-1))
}

func TestDestinationIsNoSource(t *testing.T) {
	t.Parallel()
	g := newFannedGateway(t)
	g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_1", "invoice.paid"))
	list := apitest.Ask[types.SourceList](t, g, "GET", "/v1/sources?buckets=1", "").Sources
	if len(list) != 1 {
		t.Fatalf("sources = %+v, want one", list)
	}
	source := list[0]
	if len(source.Destinations) != 2 {
		t.Fatalf("destinations = %+v, want two", source.Destinations)
	}
	billing := source.Destinations[1]
	assert.Equal(t, "queued events of billing", billing.Delivery.Queued, 1)
	assert.Equal(t, "signing secret of billing", billing.SigningSecret, "")
	assert.Equal(t, "queued events in the source's histogram", source.Histogram.Buckets[0].Queued, 1)
	if source.Intake.LastAcceptedAt.IsZero() {
		t.Error("lastAcceptedAt of the source is zero, want the time of the webhook")
	}
	apitest.WantProblem(t, apitest.Call(t, g.Server, "GET", "/v1/sources/"+g.Node.Directory().SourceByID(2).PublicID, "", apitest.AsTenant(g.Key)), problem.NotFound)
	apitest.WantProblem(t, g.Post(t, apitest.StripeRoute+"?source=billing", apitest.StripeEvent("evt_2", "x")), problem.NotFound)
}

func TestWrongDestinationsAreRefused(t *testing.T) {
	t.Parallel()
	g := newFannedGateway(t)
	g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_1", "invoice.paid"))
	own := "/v1/sources/" + apitest.Ask[types.Source](t, g, "POST", "/v1/sources", `{"provider":"syllecta"}`).ID
	const all, another = fannedSource + "/destinations", `{"name":"a","callbackUrl":"https://a.example"}`
	for _, c := range []struct {
		method, target, body string
		kind                 *problem.Kind
		words                string
	}{
		{"POST", all, `{"name":"a"}`, problem.MissingField, "callbackUrl"},
		{"POST", all, `{"name":"default","callbackUrl":"https://a.example"}`, problem.Conflict, "name"},
		{"PATCH", all + "/billing", `{"eventTypes":["a","b, c"]}`, problem.InvalidField, "eventTypes[1]"},
		{"PATCH", all + "/billing", `{"eventTypes":[" "]}`, problem.InvalidField, "eventTypes[0]"},
		{"PATCH", all + "/billing", `{"callbackUrl":""}`, problem.InvalidField, "callbackUrl"},
		{"PATCH", all + "/billing", `{"raw":true}`, problem.InvalidField, "raw"},
		{"PATCH", all + "/none", `{}`, problem.NotFound, "destination"},
		{"DELETE", all + "/default", "", problem.Conflict, "callbackUrl"},
		{"DELETE", all + "/billing", "", problem.Conflict, "deliver or ignore"},
		{"DELETE", fannedSource, "", problem.Conflict, "deliver or ignore"},
		{"POST", own + "/destinations", another, problem.Conflict, "one destination"},
		{"PATCH", own, `{"eventTypes":["a"]}`, problem.InvalidField, "eventTypes"},
	} {
		doc := apitest.WantProblem(t, apitest.Call(t, g.Server, c.method, c.target, c.body, apitest.AsTenant(g.Key)), c.kind)
		assert.Contains(t, fmt.Sprintf("problem of %s %s %s", c.method, c.target, c.body), doc, c.words)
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
			t.Errorf("enabled after %s %q %s = %q, want %q", c.method, c.target, c.body, got, c.want)
		}
	}
}

func TestUnmatchedEventHasNoPayloadUnderMetadataOnly(t *testing.T) {
	t.Parallel()
	g := newFannedGateway(t)
	g.Node.Apply(fsm.UpdateTenant{Tenant: 1, SetPayloadPolicy: true, PayloadPolicy: fsm.PayloadMetadataOnly})
	g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_1", "other"))
	event := "/v1/events/" + g.Events()[0].ID.String()
	e := apitest.Ask[types.Event](t, g, "GET", event, "")
	assert.Equal(t, "unmatched", e.Unmatched, true)
	assert.Equal(t, "payloadForm", e.PayloadForm, "none")
	doc := apitest.WantProblem(t, apitest.Call(t, g.Server, "POST", event+"/replay", "", apitest.AsTenant(g.Key)), problem.Conflict)
	assert.Contains(t, "problem of the replay", doc, "metadata_only")
}

func TestUnmatchedEventIsListedAndReplayed(t *testing.T) {
	t.Parallel()
	g := newFannedGateway(t)
	g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_1", "order.made"))
	apitest.WantBody(t, g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_2", "other")), 200, apitest.AcceptedReceipt)
	found := apitest.Ask[types.EventPage](t, g, "GET", "/v1/events?status=unmatched", "").Events
	if len(found) != 1 {
		t.Fatalf("unmatched events = %+v, want one", found)
	}
	assert.Equal(t, "unmatched", found[0].Unmatched, true)
	assert.Equal(t, "status of the unmatched event", found[0].Status, "ignored")
	assert.Equal(t, "destination of the unmatched event", found[0].Destination, "")

	event := "/v1/events/" + found[0].EventID
	doc := apitest.WantProblem(t, apitest.Call(t, g.Server, "POST", event+"/replay", "", apitest.AsTenant(g.Key)), problem.Conflict)
	assert.Contains(t, "problem of a replay that no destination takes", doc, "eventTypes")

	billing := fannedSource + "/destinations/billing"
	apitest.Ask[struct{}](t, g, "PATCH", billing, `{"eventTypes":[]}`)
	replay := apitest.Ask[types.ReplayedEvents](t, g, "POST", "/v1/replays", `{"status":"unmatched"}`)
	assert.Equal(t, "replayed events", replay.Replayed, 1)
	got := apitest.Ask[types.EventPage](t, g, "GET", "/v1/events?destination=billing", "").Events
	if len(got) != 1 || got[0].Status != "queued" {
		t.Errorf("events of billing = %+v, want one that is queued", got)
	}

	apitest.Ask[struct{}](t, g, "POST", event+"/ignore", "")
	apitest.Ask[struct{}](t, g, "DELETE", billing, "")
	e := apitest.Ask[types.Event](t, g, "GET", event, "")
	assert.Equal(t, "destination after its deletion", e.Destination, "billing")
	assert.Equal(t, "unmatched after the deletion", e.Unmatched, false)
	assert.Contains(t, "payload after the deletion", string(e.Payload), "evt_2")
}

func TestDestinationHasItsOwnHeaders(t *testing.T) {
	t.Parallel()
	g := newFannedGateway(t)
	made := apitest.Ask[types.Destination](t, g, "POST", fannedSource+"/destinations",
		`{"name":"crm","callbackUrl":"https://crm.example","headers":{"X-Api-Key":"a-key-of-the-crm"},"timeoutSeconds":30}`)
	source := apitest.Ask[types.Source](t, g, "GET", fannedSource, "")
	assert.Equal(t, "number of the destination's headers", len(made.HeaderNames), 1)
	assert.Equal(t, "timeoutSeconds of the destination", made.TimeoutSeconds, 30)
	assert.Equal(t, "number of the source's headers", len(source.HeaderNames), 0)

	moved := apitest.Ask[types.Destination](t, g, "PATCH", fannedSource+"/destinations/crm", `{"callbackUrl":"https://other.example"}`)
	assert.Equal(t, "number of headers after the move", len(moved.HeaderNames), 0)
	assert.Equal(t, "number of cleared headers", len(moved.ClearedHeaders), 1)
}

// TestFullDestinationStopsNoBatch: the batch needs several log entries, and one destination is already full in the first.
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
		t.Errorf("queued events of the other destination = %d, want 300", got)
	}
}

func TestFullDestinationIsNamed(t *testing.T) {
	t.Parallel()
	g := newFannedGateway(t)
	g.Node.Apply(fsm.PutPlan{Plan: fsm.Plan{Name: "small", MaxEvents: 6}}, fsm.UpdateTenant{Tenant: 1, SetPlan: true, Plan: "small"})
	for i := range 4 {
		g.Post(t, apitest.StripeRoute, apitest.StripeEvent(fmt.Sprint("evt_", i), "invoice.paid"))
	}
	doc := apitest.WantProblem(t, g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_9", "invoice.paid")), problem.EventsFull)
	assert.Contains(t, "problem of a webhook for the full destination", doc, "billing")
	apitest.WantBody(t, g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_10", "order.made")), 200, apitest.AcceptedReceipt)
}
