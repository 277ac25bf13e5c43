package api

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

const fannedSource = "/v1/sources/src_stripe_default"

// newFannedGateway has a source whose first destination takes order.*, and whose destination billing takes invoice.*.
func newFannedGateway(t *testing.T) *gateway {
	g := newGateway(t, nil)
	g.n.apply(fsm.RaiseFeatureLevel{Level: fsm.Level5, Version: "0.5.0"})
	ask[types.Source](t, g, "PATCH", fannedSource, `{"eventTypes":["order.*"]}`)
	ask[types.Destination](t, g, "POST", fannedSource+"/destinations", `{"name":"billing","callbackUrl":"https://b.example","eventTypes":[" invoice.* "]}`)
	return g
}

// ask returns the response to a tenant's request that must succeed.
func ask[Out any](t *testing.T, g *gateway, method, target, body string) (out Out) {
	t.Helper()
	w := call(t, g.s, method, target, body, asTenant(g.key))
	if err := json.Unmarshal(w.Body.Bytes(), &out); err != nil || w.Code/100 != 2 {
		t.Fatalf("%s %s: %d %s", method, target, w.Code, w.Body)
	}
	return out
}

// Each event of a source with many destinations is stored many times, so its batches are spread over more entries.
func TestEntriesOfABatchAreBoundedByTheirWork(t *testing.T) {
	t.Parallel()
	g := newFannedGateway(t)
	calls := slices.Repeat([]cluster.Call{{Command: fsm.AcceptEvent{Source: 1}}}, 1_000)
	if n := entryOf(g.n.Directory(), calls); n != cluster.MaxCallsPerProposal {
		t.Errorf("%d events of two destinations share an entry", n)
	}
	for i := range fsm.MaxDestinations - 2 {
		ask[types.Destination](t, g, "POST", fannedSource+"/destinations", fmt.Sprintf(`{"name":"d%d","callbackUrl":"https://b.example"}`, i))
	}
	if n := entryOf(g.n.Directory(), calls); n != fsm.MaxEntryWork/(fsm.MaxDestinations-1) {
		t.Errorf("%d events of ten destinations share an entry", n)
	}
}

func TestDestinationIsNoSource(t *testing.T) {
	t.Parallel()
	g := newFannedGateway(t)
	g.post(t, stripeRoute, stripeEvent("evt_1", "invoice.paid"))
	list := ask[types.SourceList](t, g, "GET", "/v1/sources?buckets=1", "").Sources
	if len(list) != 1 || len(list[0].Destinations) != 2 {
		t.Fatalf("%+v", list)
	}
	if s, billing := list[0], list[0].Destinations[1]; billing.Delivery.Queued != 1 || billing.SigningSecret != "" ||
		s.Histogram.Buckets[0].Queued != 1 || s.Intake.LastAcceptedAt.IsZero() {
		t.Errorf("%+v", s)
	}
	wantProblem(t, call(t, g.s, "GET", "/v1/sources/"+g.n.Directory().SourceByID(2).PublicID, "", asTenant(g.key)), problem.NotFound)
	wantProblem(t, g.post(t, stripeRoute+"?source=billing", stripeEvent("evt_2", "x")), problem.NotFound)
}

func TestWrongDestinationsAreRefused(t *testing.T) {
	t.Parallel()
	g, old := newFannedGateway(t), newGateway(t, nil)
	g.post(t, stripeRoute, stripeEvent("evt_1", "invoice.paid"))
	own := "/v1/sources/" + ask[types.Source](t, g, "POST", "/v1/sources", `{"provider":"syllecta"}`).ID
	const all, another = fannedSource + "/destinations", `{"name":"a","callbackUrl":"https://a.example"}`
	for _, c := range []struct {
		g                    *gateway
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
		if doc := wantProblem(t, call(t, c.g.s, c.method, c.target, c.body, asTenant(c.g.key)), c.kind); !strings.Contains(doc, c.words) {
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
		ask[struct{}](t, g, c.method, fannedSource+c.target, c.body)
		s := ask[types.Source](t, g, "GET", fannedSource, "")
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
	g.post(t, stripeRoute, stripeEvent("evt_1", "other"))
	event := "/v1/events/" + g.events()[0].ID.String()
	if e := ask[types.Event](t, g, "GET", event, ""); !e.Unmatched || e.PayloadForm != "none" {
		t.Errorf("%+v", e)
	}
	if doc := wantProblem(t, call(t, g.s, "POST", event+"/replay", "", asTenant(g.key)), problem.Conflict); !strings.Contains(doc, "metadata_only") {
		t.Error(doc)
	}
}

func TestUnmatchedEventIsListedAndReplayed(t *testing.T) {
	t.Parallel()
	g := newFannedGateway(t)
	g.n.apply(fsm.UpdateTenant{Tenant: 1, SetPayloadPolicy: true, PayloadPolicy: fsm.PayloadRawDebugWindow})
	g.post(t, stripeRoute, stripeEvent("evt_1", "order.made"))
	wantBody(t, g.post(t, stripeRoute, stripeEvent("evt_2", "other")), 200, acceptedReceipt)
	found := ask[types.EventPage](t, g, "GET", "/v1/events?status=unmatched", "").Events
	if len(found) != 1 || !found[0].Unmatched || found[0].Status != "ignored" || found[0].Destination != "" {
		t.Fatalf("%+v", found)
	}
	event, billing := "/v1/events/"+found[0].EventID, fannedSource+"/destinations/billing"
	if doc := wantProblem(t, call(t, g.s, "POST", event+"/replay", "", asTenant(g.key)), problem.Conflict); !strings.Contains(doc, "eventTypes") {
		t.Error(doc)
	}
	ask[struct{}](t, g, "PATCH", billing, `{"eventTypes":[]}`)
	if r := ask[types.ReplayedEvents](t, g, "POST", "/v1/replays", `{"status":"unmatched"}`); r.Replayed != 1 {
		t.Errorf("%+v", r)
	}
	if got := ask[types.EventPage](t, g, "GET", "/v1/events?destination=billing", "").Events; len(got) != 1 || got[0].Status != "queued" {
		t.Errorf("%+v", got)
	}
	ask[struct{}](t, g, "POST", event+"/ignore", "")
	ask[struct{}](t, g, "DELETE", billing, "")
	if e := ask[types.Event](t, g, "GET", event, ""); e.Destination != "billing" || e.Unmatched || !strings.Contains(string(e.Payload), "evt_2") {
		t.Errorf("after its destination was deleted: %+v", e)
	}
}

func TestDestinationHasItsOwnHeaders(t *testing.T) {
	t.Parallel()
	g := newFannedGateway(t)
	made := ask[types.Destination](t, g, "POST", fannedSource+"/destinations",
		`{"name":"crm","callbackUrl":"https://crm.example","headers":{"X-Api-Key":"a-key-of-the-crm"},"timeoutSeconds":30}`)
	if s := ask[types.Source](t, g, "GET", fannedSource, ""); len(made.HeaderNames) != 1 || made.TimeoutSeconds != 30 || len(s.HeaderNames) != 0 {
		t.Errorf("%+v of %+v", made, s)
	}
	moved := ask[types.Destination](t, g, "PATCH", fannedSource+"/destinations/crm", `{"callbackUrl":"https://other.example"}`)
	if len(moved.HeaderNames) != 0 || len(moved.ClearedHeaders) != 1 {
		t.Errorf("%+v", moved)
	}
}

// TestFullDestinationStopsNoBatch: the batch takes several log entries, and the first has a refusal already.
func TestFullDestinationStopsNoBatch(t *testing.T) {
	t.Parallel()
	g := newFannedGateway(t)
	s := g.addSource(t, fsm.Source{Provider: "adyen"}, adyenKey)
	ask[struct{}](t, g, "POST", "/v1/sources/"+s.PublicID+"/destinations", `{"name":"a","callbackUrl":"https://a.example","eventTypes":["chargeback.*"]}`)
	g.n.apply(fsm.PutPlan{Plan: fsm.Plan{Name: "small", MaxEvents: 1_500}}, fsm.UpdateTenant{Tenant: 1, SetPlan: true, Plan: "small"})
	for i := range 1_000 {
		g.n.apply(fsm.AcceptEvent{Tenant: 1, Source: s.ID, Nonce: 1, ProviderID: fmt.Sprint(i)})
	}
	var items []string
	for i := range 300 {
		items = append(items, fmt.Sprint("P", i))
	}
	wantProblem(t, call(t, g.s, "POST", "/v1/t/demo/webhooks/adyen", adyenBatch(t, items...)), problem.EventsFull)
	if got := ask[types.Destination](t, g, "GET", "/v1/sources/"+s.PublicID+"/destinations/a", "").Delivery.Queued; got != 300 {
		t.Errorf("the other destination has %d events", got)
	}
}

func TestFullDestinationIsNamed(t *testing.T) {
	t.Parallel()
	g := newFannedGateway(t)
	g.n.apply(fsm.PutPlan{Plan: fsm.Plan{Name: "small", MaxEvents: 6}}, fsm.UpdateTenant{Tenant: 1, SetPlan: true, Plan: "small"})
	for i := range 4 {
		g.post(t, stripeRoute, stripeEvent(fmt.Sprint("evt_", i), "invoice.paid"))
	}
	if doc := wantProblem(t, g.post(t, stripeRoute, stripeEvent("evt_9", "invoice.paid")), problem.EventsFull); !strings.Contains(doc, "billing") {
		t.Error(doc)
	}
	wantBody(t, g.post(t, stripeRoute, stripeEvent("evt_10", "order.made")), 200, acceptedReceipt)
}
