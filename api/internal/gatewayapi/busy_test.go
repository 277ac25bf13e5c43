package gatewayapi_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

const billingPath = fannedSource + "/destinations/billing"

// wantBilled checks the provider's ids of the events of the destination billing, in their order.
func wantBilled(t *testing.T, g *apitest.Gateway, want string) {
	t.Helper()
	var ids []string
	for _, e := range g.Events() {
		if e.Destination == "billing" {
			ids = append(ids, e.ProviderID)
		}
	}
	if got := strings.Join(ids, " "); got != want {
		t.Errorf("billing has %q, want %q", got, want)
	}
}

// replayPages follows a replay's cursor, and returns the sum of the matched events and the number of pages.
func replayPages(t *testing.T, g *apitest.Gateway, fields string) (matched int64, pages int) {
	t.Helper()
	for cursor := ""; ; {
		r := apitest.Ask[types.ReplayedEvents](t, g, "POST", "/v1/replays", "{"+fields+cursor+"}")
		if matched, pages, cursor = matched+r.Matched, pages+1, `,"cursor":"`+r.NextCursor+`"`; !r.More || r.QuotaFull {
			return matched, pages
		}
	}
}

func TestFilterThatChangesMeanwhileLetsNothingThrough(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		send func(*testing.T, *apitest.Gateway)
		want string
	}{
		"refused webhook": {func(t *testing.T, g *apitest.Gateway) {
			apitest.WantBody(t, g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_20", "other")), 200, apitest.AcceptedReceipt)
		}, ""},
		"wanted webhook": {func(t *testing.T, g *apitest.Gateway) {
			apitest.WantBody(t, g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_21", "other")), 200, apitest.AcceptedReceipt)
		}, "evt_21"},
		"replay to it":        {func(t *testing.T, g *apitest.Gateway) { replayPages(t, g, `"toDestination":"billing"`) }, "evt_1"},
		"replay of unmatched": {func(t *testing.T, g *apitest.Gateway) { replayPages(t, g, `"status":"unmatched"`) }, "evt_1"},
	} {
		for _, filter := range []string{`{}`, `{"/id":["*0"]}`} {
			t.Run(name+" "+filter, func(t *testing.T) {
				g := newUnmatchedGateway(t, 2)
				apitest.Ask[types.Destination](t, g, "PATCH", billingPath, `{"eventTypes":["*"],"filter":`+filter+`}`)
				next := *g.Node.Directory().SourceByID(2)
				next.Filter = fsm.Filter{ID: 7, Fields: []fsm.FieldFilter{{Pointer: "/id", Values: []string{"*1"}}}}
				g.Node.Rivals = []fsm.Command{fsm.PutSource{Source: next, IfRevision: next.Revision}}
				c.send(t, g)
				wantBilled(t, g, c.want)
			})
		}
	}
}

func TestFirstDestinationsFilterChangesMeanwhile(t *testing.T) {
	t.Parallel()
	g := newUnmatchedGateway(t, 0)
	next := *g.Node.Directory().SourceByID(1)
	next.Filter = fsm.Filter{ID: 7, Fields: []fsm.FieldFilter{{Pointer: "/id", Values: []string{"other"}}}}
	g.Node.Rivals = []fsm.Command{fsm.PutSource{Source: next, IfRevision: next.Revision}}
	apitest.WantBody(t, g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_1", "order.made")), 200, apitest.AcceptedReceipt)
	if events := g.Events(); len(events) != 1 || !events[0].Unmatched() {
		t.Errorf("the events are %+v", events)
	}
}

func TestReplayToDestinationGoesFromOldToNew(t *testing.T) {
	t.Parallel()
	g := newUnmatchedGateway(t, 0)
	var ids []string
	for i := range 70 { // a page copies 64 MiB
		ids = append(ids, fmt.Sprint(i))
		g.Node.Apply(fsm.AcceptEvent{Tenant: 1, Source: 1, Nonce: 1, ProviderID: ids[i], Type: "order.made", Payload: make([]byte, 1<<20)})
	}
	apitest.Ask[types.Destination](t, g, "PATCH", billingPath, `{"eventTypes":["*"]}`)
	if matched, pages := replayPages(t, g, `"toDestination":"billing","oldestFirst":true`); matched != 70 || pages != 2 {
		t.Errorf("%d webhooks in %d pages", matched, pages)
	}
	wantBilled(t, g, strings.Join(ids, " "))
}

func TestDestinationGetsWhatItLacks(t *testing.T) {
	t.Parallel()
	g := newUnmatchedGateway(t, 3)
	apitest.Ask[types.Destination](t, g, "PATCH", billingPath, `{"eventTypes":["*"]}`)
	apitest.Ask[types.ReplayedEvents](t, g, "POST", "/v1/replays", `{"toDestination":"billing","limit":1}`) // a limit selects the newest
	for _, want := range []int64{2, 0} {
		awaiting := apitest.Ask[types.Source](t, g, "GET", fannedSource, "").Intake.AwaitingReplay
		if matched, _ := replayPages(t, g, `"toDestination":"billing","missingOnly":true`); matched != want || awaiting != want {
			t.Errorf("%d webhooks are missing, and %d await a replay; want %d", matched, awaiting, want)
		}
	}
	wantBilled(t, g, "evt_2 evt_0 evt_1")
}

func TestSearchForMissingWebhooksEndsItsPage(t *testing.T) {
	t.Parallel()
	g := newUnmatchedGateway(t, 0)
	apitest.Ask[types.Destination](t, g, "PATCH", billingPath, `{"eventTypes":["*"]}`)
	for i := range 4_001 {
		g.Node.Apply(fsm.AcceptEvent{Tenant: 1, Source: 1, Nonce: 1, ProviderID: fmt.Sprint(i), Type: "order.made", Payload: []byte("x")})
	}
	if matched, pages := replayPages(t, g, `"toDestination":"billing","missingOnly":true,"oldestFirst":true`); matched != 0 || pages != 2 {
		t.Errorf("%d webhooks in %d pages", matched, pages)
	}
}

func TestDestinationWithTrafficIsRemovedByForce(t *testing.T) {
	t.Parallel()
	const backlog = fsm.MaxEventsPerCommand + 1
	g := newUnmatchedGateway(t, 0)
	invoice := func(i int) fsm.Command {
		return fsm.AcceptEvent{Tenant: 1, Source: 1, Nonce: 1, ProviderID: fmt.Sprint(i), Type: "invoice.paid", Payload: []byte("x")}
	}
	for i := range backlog {
		g.Node.Apply(invoice(i))
	}
	g.Node.Apply(fsm.ReportAttempt{Tenant: 1, Event: fsm.EventID{Seq: 1, Nonce: 1}, Number: 1, Result: fsm.DeliveryFailed})
	apitest.WantProblem(t, apitest.Call(t, g.Server, "DELETE", billingPath, "", apitest.AsTenant(g.Key)), problem.Conflict)
	g.Node.Rivals = []fsm.Command{invoice(-1), invoice(-2)}
	apitest.Ask[types.Done](t, g, "DELETE", billingPath+"?force=true", "")
	apitest.WantProblem(t, apitest.Call(t, g.Server, "GET", billingPath, "", apitest.AsTenant(g.Key)), problem.NotFound)
	apitest.Ask[types.Source](t, g, "PATCH", fannedSource, `{"eventTypes":["*"]}`)
	if matched, _ := replayPages(t, g, `"status":"ignored","toDestination":"default"`); matched != backlog+2 {
		t.Errorf("%d of its events can go to another destination", matched)
	}
}

func TestResendIsADuplicateAfterItsDestinationIsRemoved(t *testing.T) {
	t.Parallel()
	g, body := newUnmatchedGateway(t, 0), apitest.StripeEvent("evt_1", "invoice.paid")
	g.Post(t, apitest.StripeRoute, body)
	deliver(g, g.Events()[0])
	apitest.Ask[types.Done](t, g, "DELETE", billingPath, "")
	apitest.Ask[types.Source](t, g, "PATCH", fannedSource, `{"maxConcurrency":2}`)
	apitest.WantBody(t, g.Post(t, apitest.StripeRoute, body), 200, `{"ok":true,"cached":true}`)
	apitest.Ask[types.Source](t, g, "PATCH", fannedSource, `{"eventTypes":["*"]}`)
	apitest.WantBody(t, g.Post(t, apitest.StripeRoute, body), 200, apitest.AcceptedReceipt) // new patterns apply to resends
	if total := apitest.Ask[types.Usage](t, g, "GET", "/v1/usage", "").Total; total.Events != 1 {
		t.Errorf("the usage is %+v", total)
	}
}
