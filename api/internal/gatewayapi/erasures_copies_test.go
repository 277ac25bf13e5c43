package gatewayapi_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// newLaggingGateway returns a gateway that has accepted five webhooks for the destinations default, billing and mail. Only the
// named destinations have received them.
func newLaggingGateway(t *testing.T, delivered string) *apitest.Gateway {
	g := newLateGateway(t)
	apitest.Ask[types.Destination](t, g, "POST", destinationsPath, `{"name":"mail","callbackUrl":"https://m.example"}`)
	for i := range 5 {
		g.Post(t, apitest.StripeRoute, apitest.StripeEvent(fmt.Sprint("evt_", i), "invoice.sent"))
	}
	for _, e := range g.Events() {
		if strings.Contains(delivered, g.Node.Directory().SourceByID(e.Source).DestinationName()) {
			deliver(g, e)
		}
	}
	return g
}

// eraseInPages sends a request for each page of an erasure, and returns the sum of their counts.
func eraseInPages(t *testing.T, g *apitest.Gateway, fields string) (sum types.ErasedEvents) {
	t.Helper()
	for cursor := ""; ; {
		g.Node.Advance(time.Second) // for the rate limit
		page := apitest.Ask[types.ErasedEvents](t, g, "POST", "/v1/erasures", "{"+fields+cursor+"}")
		sum.Matched += page.Matched
		sum.Undelivered += page.Undelivered
		if !page.More {
			return sum
		}
		cursor = `,"cursor":"` + page.NextCursor + `"`
	}
}

func TestErasureCountsUndeliveredCopies(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		delivered, filter    string
		matched, undelivered int64
	}{
		{"default mail", `"status":"processed"`, 10, 5},
		{"default mail", `"destination":"default"`, 5, 5},
		{"default mail", `"destination":"billing"`, 5, 5},
		{"default mail", `"type":"invoice.*"`, 15, 5},
		{"default mail", `"provider":"stripe","from":"2020-01-01"`, 15, 5},
		{"default mail", `"type":"order.*"`, 0, 0},
		{"billing mail", `"type":"*"`, 15, 5},
		{"default", `"status":"processed"`, 5, 5},
		{"default", `"status":"queued"`, 10, 10},
		{"default", `"type":"*"`, 15, 10},
		{"", `"type":"*"`, 15, 15},
		{"default billing mail", `"type":"*"`, 15, 0},
	} {
		t.Run(c.delivered+" "+c.filter, func(t *testing.T) {
			t.Parallel()
			g := newLaggingGateway(t, c.delivered)
			for _, limit := range []int{1, 2, 100} {
				plan := eraseInPages(t, g, fmt.Sprintf(`%s,"dryRun":true,"limit":%d`, c.filter, limit))
				assert.Equal(t, fmt.Sprint("matched in pages of ", limit), plan.Matched, c.matched)
				assert.Equal(t, fmt.Sprint("undelivered in pages of ", limit), plan.Undelivered, c.undelivered)
			}
			assert.Equal(t, "undelivered in the erasure", eraseInPages(t, g, c.filter).Undelivered, c.undelivered)
			assert.Equal(t, "undelivered in a repeated erasure", eraseInPages(t, g, c.filter).Undelivered, 0)
		})
	}
}

// A client that stops after the first page has erased the copies on later pages, too.
func TestFirstPageOfAnErasureCountsCopiesOnLaterPages(t *testing.T) {
	t.Parallel()
	g := newLaggingGateway(t, "billing mail")
	got := apitest.Ask[types.ErasedEvents](t, g, "POST", "/v1/erasures", `{"type":"*","limit":1}`)
	assert.Equal(t, "Erased", got.Erased, 3)
	assert.Equal(t, "Undelivered", got.Undelivered, 1)
}

func TestErasureByIDCountsUndeliveredCopies(t *testing.T) {
	t.Parallel()
	g := newLaggingGateway(t, "default mail")
	events := g.Events() // three for each webhook
	g.Node.Apply(fsm.ReportAttempt{Tenant: 1, Event: events[4].ID, Number: 1, Result: fsm.DeliveryFailed})
	g.Node.Apply(fsm.IgnoreEvents{Tenant: 1, Events: []fsm.EventID{events[7].ID}})
	for name, c := range map[string]struct {
		events []*fsm.Event
		want   int64
	}{
		"an event with a queued copy":   {events[:1], 1},
		"all events of a webhook":       {events[:3], 1},
		"an event with a dead letter":   {events[3:4], 1},
		"an event with an ignored copy": {events[6:7], 0},
		"events of two webhooks":        {events[2:4], 2},
	} {
		var ids []string
		for _, e := range c.events {
			ids = append(ids, e.ID.String())
		}
		plan := eraseInPages(t, g, `"dryRun":true,"eventIds":["`+strings.Join(ids, `","`)+`"]`)
		assert.Equal(t, name, plan.Undelivered, c.want)
	}
}

func TestBackofficeWarnsBeforeErasingUndeliveredCopies(t *testing.T) {
	t.Parallel()
	for delivered, warns := range map[string]bool{"": true, "default mail": true, "default billing mail": false} {
		g := newLaggingGateway(t, delivered)
		b := apitest.SignedIn(t, g.Server, fakenode.AdminToken)
		w := b.Send("GET", "/backoffice/t/demo/events/"+g.Events()[0].ID.String()+"/erase", nil)
		b.Want(w, 200, "Erase this event?")
		assert.Equal(t, "a warning after deliveries to "+delivered, strings.Contains(w.Body.String(), "not been delivered"), warns)
		assert.Equal(t, "erased by the question", g.Events()[0].Erased(), false)
	}
}

// An erasure also takes the later events that the same destination has for the webhook.
func TestErasureCountsAnUndeliveredResend(t *testing.T) {
	t.Parallel()
	for name, letResendThrough := range map[string]func(*testing.T, *apitest.Gateway){
		"an allowed resend": func(t *testing.T, g *apitest.Gateway) {
			apitest.Ask[struct{}](t, g, "POST", "/v1/events/"+g.Events()[0].ID.String()+"/forget", "")
		},
		"a resend after the dedupe window": func(_ *testing.T, g *apitest.Gateway) { g.Node.Advance(8 * 24 * time.Hour) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newLaggingGateway(t, "default billing mail")
			original := g.Events()[0]
			letResendThrough(t, g)
			g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_0", "invoice.sent"))
			resend := g.Events()[15]
			assert.MustEqual(t, "status of the resend", resend.Status, fsm.EventQueued)

			got := eraseInPages(t, g, `"eventIds":["`+original.ID.String()+`"]`)
			assert.Equal(t, "the resend is erased", g.Events()[15].Erased(), true)
			assert.Equal(t, "Undelivered", got.Undelivered, 1)
		})
	}
}

// With deduplication off, equal requests are separate webhooks, and an erasure takes only one of them.
func TestErasureDoesNotCountAnotherWebhookWithTheSameID(t *testing.T) {
	t.Parallel()
	g := newLateGateway(t)
	apitest.Ask[types.Source](t, g, "PATCH", fannedSource, `{"dedupe":"off"}`)
	g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_0", "invoice.sent"))
	for _, e := range g.Events() {
		deliver(g, e)
	}
	g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_0", "invoice.sent"))

	got := apitest.Ask[types.ErasedEvents](t, g, "POST", "/v1/erasures", `{"status":"processed"}`)
	assert.Equal(t, "Erased", got.Erased, 2)
	assert.Equal(t, "Undelivered", got.Undelivered, 0)
}
