package backoffice_test

import (
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestDuplicatesByProvider(t *testing.T) {
	t.Parallel()
	h := newHistory(t)
	resend := func(source *fsm.Source, id string, duplicates int) {
		for range duplicates + 1 {
			h.Node.Accept(source, id, "order.paid")
		}
	}
	stripe := h.Node.Directory().Sources(1)[0]
	resend(stripe, "old", 7)
	h.Node.Advance(30 * time.Hour)
	resend(stripe, "a", 1)
	resend(h.AddSource(t, fsm.Source{Provider: "stripe", Name: "eu"}), "b", 2)
	resend(h.AddSource(t, fsm.Source{Provider: "shopify"}), "c", 5)
	resend(h.AddSource(t, fsm.Source{Provider: "github"}), "d", 1)
	resend(h.AddSource(t, fsm.Source{Provider: "adyen"}), "e", 0)
	h.b = apitest.SignedIn(t, h.Server, h.Key)

	const tab = eventsPage + "?status=cached"
	wantText(h.b, eventsPage, "Duplicates (cached) 9", "!By provider")
	wantText(h.b, tab, "By provider: shopify 5 stripe 3 github 1 ", "!adyen 0")
	wantText(h.b, tab+"&last=week", "By provider: stripe 10 shopify 5 github 1 ")
	wantText(h.b, tab+"&provider=stripe&source=eu", "By provider: stripe 2 ", "!shopify 5")
	wantText(h.b, tab+"&provider=adyen", "No duplicates.", "!By provider")
	h.wantRows(eventsPage+h.link(tab, "stripe 3"), "2")

	const chart = `class="event-chart"`
	assert.Contains(t, "the tab All", h.get(eventsPage), chart)
	assert.Equal(t, "the tab Duplicates has a chart", strings.Contains(h.get(tab), chart), false)
}

func TestDuplicatesByProviderCountEachWebhookOnce(t *testing.T) {
	t.Parallel()
	g, b := withDestinations(t, "billing", "crm")
	for range 3 {
		g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_1", "invoice.paid"))
	}
	wantText(b, eventsPage+"?status=cached", "By provider: stripe 2 ")
}
