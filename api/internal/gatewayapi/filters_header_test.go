package gatewayapi_test

import (
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

func postOfShop(t *testing.T, g *apitest.Gateway, id, shop string) {
	t.Helper()
	w := g.Post(t, apitest.StripeRoute, apitest.StripeEvent(id, "invoice.paid"), "X-Shop: "+shop, "X-Customer-Email: ann@example.com")
	apitest.WantBody(t, w, 200, apitest.AcceptedReceipt)
}

func TestFilterAndOrderNameAHeader(t *testing.T) {
	t.Parallel()
	g := newFannedGateway(t)
	g.Node.Apply(fsm.UpdateTenant{Tenant: 1, SetPayloadPolicy: true, PayloadPolicy: fsm.PayloadReplayWindow})
	apitest.Ask[types.Source](t, g, "PATCH", fannedSource, `{"orderBy":"header:X-Shop"}`)
	apitest.Ask[types.Destination](t, g, "PATCH", filteredBilling, `{"filter":{"header:x-shop":["a.*"]}}`)
	postOfShop(t, g, "one", "a.example")
	postOfShop(t, g, "two", "b.example")
	postOfShop(t, g, "three", "a.example")
	wantRoutes(t, g, "one>billing two>* three>billing")
	events := g.Events()
	assert.NotEqual(t, "order key", events[0].OrderKey, 0)
	assert.Equal(t, "order key of the same shop", events[2].OrderKey, events[0].OrderKey)
	assert.NotEqual(t, "order key of another shop", events[1].OrderKey, events[0].OrderKey)

	apitest.Ask[types.Destination](t, g, "PATCH", filteredBilling, `{"filter":{"header:X-Shop":["b.*"],"header:X-Absent":["null"]}}`)
	apitest.Ask[types.ReplayedEvents](t, g, "POST", "/v1/replays", `{"status":"unmatched"}`)
	wantRoutes(t, g, "one>billing two>billing three>billing")
}

func TestSearchNamesAHeader(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	postOfShop(t, g, "one", "a.example")
	postOfShop(t, g, "two", "b.example")
	for query, want := range map[string]string{
		"a.example&header=x-shop":      "one",
		".example&header=X-Shop":       "two one",
		"a.example":                    "",
		"invoice&header=X-Shop":        "",
		"ann@&header=X-Customer-Email": "",
		"v1=&header=Stripe-Signature":  "",
	} {
		var ids []string
		for _, e := range apitest.Ask[types.FoundEvents](t, g, "GET", "/v1/event-search?payloadContains="+strings.Replace(query, "v1=", "v1%3D", 1), "").Events {
			ids = append(ids, e.ID)
		}
		assert.Equal(t, query, strings.Join(ids, " "), want)
	}
}

func TestUnusableHeaderIsRefused(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		method, path, body string
		word               string
	}{
		{"PATCH", fannedSource, `{"orderBy":"header:"}`, "must contain a valid header name"},
		{"PATCH", fannedSource, `{"orderBy":"X-Shop"}`, "header:X-"},
		{"PATCH", filteredBilling, `{"filter":{"header:authorization":["a"]}}`, "never stored"},
		{"GET", "/v1/event-search?payloadContains=a&header=a+b", "", "must contain a valid header name"},
	} {
		g := newFannedGateway(t)
		w := apitest.Call(t, g.Server, c.method, c.path, c.body, apitest.AsTenant(g.Key))
		if doc := apitest.WantProblem(t, w, problem.InvalidField); !strings.Contains(doc, c.word) {
			t.Errorf("%s %s: the problem is %s, want %q in it", c.path, c.body, doc, c.word)
		}
	}
}
