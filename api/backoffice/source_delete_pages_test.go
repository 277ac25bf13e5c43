package backoffice_test

import (
	"html"
	"regexp"
	"testing"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

const deleteStripe = stripePage + "/delete"

// failAt makes dead letters of the events of one destination.
func failAt(g *apitest.Gateway, destination string) {
	for _, e := range g.Events() {
		if e.Destination == destination {
			g.Node.Report(e, fsm.Attempt{StatusCode: 500}, fsm.DeliveryFailed)
		}
	}
}

// linkOn returns the path of the link with a name.
func linkOn(b *apitest.Browser, path, name string) string {
	b.T.Helper()
	found := regexp.MustCompile(`href="([^"]*)">` + name + `<`).FindStringSubmatch(b.Send("GET", path, nil).Body.String())
	if found == nil {
		b.T.Fatalf("%s has no link %q", path, name)
	}
	return html.UnescapeString(found[1])
}

func TestDeletingASourceWithUndeliveredEvents(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	addDestination(t, g, "billing", "*")
	addDestination(t, g, "crm", "*")
	sendWebhook(t, g, "evt_1")
	failAt(g, "billing")
	apitest.Ask[types.Destination](t, g, "PATCH", "/v1/sources/src_stripe_default/destinations/crm", `{"enabled":false}`)
	b := apitest.SignedIn(t, g.Server, g.Key)
	const counts = "3 events are not delivered yet: 1 queued, 1 held, 1 failed."

	wantText(b, deleteStripe, "stripe cannot be deleted yet", counts, "once you enable it", "!to confirm", "!syllecta events")
	wantText(b, linkOn(b, deleteStripe, "Replay failed events"), "Replay 1 failed event")

	t.Log("a key that cannot read events gets the same counts, and commands instead of links")
	writer := apitest.SignedIn(t, g.Server, g.Node.AddKey("key_w", fsm.ScopeWebhooksWrite, 0))
	wantText(writer, deleteStripe, counts, "syllecta events ignore --provider stripe --source default", "!Ignore all undelivered")

	t.Log("the advice works")
	b.Submit(linkOn(b, deleteStripe, "Ignore all undelivered"), "", 200, "Ignored 3 events.")
	b.Submit(deleteStripe, "name=stripe", 200)
	assert.Equal(t, "sources", len(g.Node.Directory().Sources(1)), 0)
}

func TestDeletingASourceWithEventsBeyondThePlan(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	g.Node.Apply(fsm.PutPlan{Plan: fsm.Plan{Name: "tiny", MonthlyEvents: 1, HoldEvents: true}})
	g.Node.Apply(fsm.UpdateTenant{Tenant: 1, SetPlan: true, Plan: "tiny"})
	sendWebhook(t, g, "evt_1")
	g.Node.Report(g.Events()[0], fsm.Attempt{StatusCode: 200}, fsm.DeliverySucceeded)
	g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_2", "invoice.paid"))

	for _, key := range []string{g.Key, g.Node.AddKey("key_w", fsm.ScopeWebhooksWrite, 0)} {
		wantText(apitest.SignedIn(t, g.Server, key), deleteStripe, "1 event is not delivered yet: 1 held.", "!to confirm", "!once you enable it")
	}
	b := apitest.SignedIn(t, g.Server, g.Key)
	held := linkOn(b, deleteStripe, "View held events")
	wantText(b, held, "evt_2", "Replay all 1")
	wantText(b, eventsPage+"?status=held&provider=Stripe", "evt_2", "Replay all 1")

	g.Node.Apply(suspendDemo)
	wantText(b, deleteStripe, "1 held.", "until the tenant is resumed")
	wantText(b, held, "evt_2", "!Replay all")
	for _, e := range g.Events() {
		if e.Status == fsm.EventHeld {
			wantText(b, eventsPage+"/"+e.ID.String(), "Resume the tenant, and then replay the event.")
		}
	}
}

func TestDeletingASourceWithUnmatchedEvents(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	b := apitest.SignedIn(t, g.Server, g.Key)
	wantText(b, deleteStripe, "Type stripe to confirm", "!unmatched")

	apitest.Ask[types.Source](t, g, "PATCH", "/v1/sources/src_stripe_default", `{"eventTypes":["refund.*"]}`)
	g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_1", "invoice.paid"))
	g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_2", "invoice.paid"))

	writer := apitest.SignedIn(t, g.Server, g.Node.AddKey("key_w", fsm.ScopeWebhooksWrite, 0))
	wantText(writer, deleteStripe, "2 unmatched events", "Type stripe to confirm", "!View unmatched events")
	wantText(b, linkOn(b, deleteStripe, "View unmatched events"), "evt_2")
	writer.Submit(deleteStripe, "name=stripe", 200)
	assert.Equal(t, "sources", len(g.Node.Directory().Sources(1)), 0)
}

func TestRemovingADestinationWithFailedEvents(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	addDestination(t, g, "billing", "*")
	sendWebhook(t, g, "evt_1")
	failAt(g, "billing")
	b := apitest.SignedIn(t, g.Server, g.Key)
	const remove = stripePage + "/destinations/billing/delete"

	wantText(b, remove, "1 event has failed, and will not be delivered.", "Type billing to confirm", "!queued or held")
	replay := linkOn(b, remove, "Replay failed events")
	wantText(b, replay, "Replay 1 failed event", "!held until")

	b.Submit(stripePage+"/destinations/billing/off", "", 200)
	wantText(b, replay, "Replay 1 failed event", "held until deliveries resume")
}
