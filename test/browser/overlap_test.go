package browser

import (
	_ "embed"
	"net/http"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

//go:embed testdata/overlaps.js
var findOverlaps string

// checkOverlaps reports each text that covers another text, or is off screen, in windows of the given widths. It
// first expands the collapsed sections.
func (b *tab) checkOverlaps(page string, widths ...int64) {
	b.t.Helper()
	b.await(`document.querySelectorAll('details:not([name])').forEach(d => { d.open = true }), true`)
	for _, width := range widths {
		b.show(view{width, "light"})
		for _, fault := range assert.MustGet(evaluate[[]string](b, findOverlaps)) {
			b.t.Errorf("%s, %d px: %s", page, width, fault)
		}
	}
}

// TestWarningsDoNotOverlap raises a warning whose advice is wider than a phone.
func TestWarningsDoNotOverlap(t *testing.T) {
	t.Parallel()
	b := openTab(t, true)
	d := startDev(t)
	b.signIn(d)
	source := assert.MustGet(d.admin.ForTenant("demo").CreateSource(t.Context(), types.NewSource{
		Provider: "generic", Name: "european-subscriptions", Secrets: []string{"a secret"},
	}))
	const rejectedWebhooks = 70 // a node warns above 60
	for range rejectedWebhooks {
		r := assert.MustGet(http.NewRequestWithContext(t.Context(), "POST", d.Nodes[0].URL+source.IngressPath, strings.NewReader("{}")))
		r.Header.Set("X-Syllecta-Signature", "t=1,v1=00")
		assert.MustGet(http.DefaultClient.Do(r)).Body.Close()
	}

	for _, page := range []struct{ name, path, says string }{
		{"cluster", "/cluster", "emergencies/failed-deliveries.md"},
		{"overview", "/t/demo", "signature"},
		{"sources", "/t/demo/sources", "signature"},
	} {
		b.open(d.Nodes[0].URL + "/backoffice" + page.path)
		b.see(page.says)
		b.checkOverlaps(page.name, 320, 390, 720, 1000, 1440)
		b.photograph("warnings-" + page.name)
	}
}

// TestLongNamesDoNotOverlap shows names that offer no place for a line break on a phone.
func TestLongNamesDoNotOverlap(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	b := openTab(t, true)
	d := startDev(t)
	b.signIn(d)
	const eventType = "customer.subscription.pending_update_applied"
	name := strings.Repeat("warehouse", 3)
	admin := d.admin.ForTenant("demo")
	assert.MustGet(admin.UpdateTenant(t.Context(), types.TenantChange{PayloadPolicy: new("raw_debug_window")}))
	assert.MustGet(admin.CreateKey(t.Context(), types.NewKey{Name: name + name, Scopes: []string{"usage:read"}}))
	assert.MustGet(d.admin.PutPlan(t.Context(), types.Plan{Name: name}))
	assert.MustGet(d.admin.CreateTenant(t.Context(), types.NewTenant{Slug: name, Name: name + name, Plan: name}))
	source := assert.MustGet(admin.CreateSource(t.Context(), types.NewSource{
		Provider: "generic", Name: name, Secrets: []string{"a secret"},
		SourceSettings: types.SourceSettings{
			CallbackURL: new("listener"), Raw: new(true), Options: &types.SourceOptions{Token: &types.Token{Header: "X-Key"}},
		},
	}))
	body := strings.NewReader(`{"id":"1","type":"` + eventType + `"}`)
	r := assert.MustGet(http.NewRequestWithContext(t.Context(), "POST", d.Nodes[0].URL+source.IngressPath, body))
	r.Header.Set("X-Key", "a secret")
	r.Header.Set("X-"+name, name+name)
	assert.MustGet(http.DefaultClient.Do(r)).Body.Close()
	event := assert.MustGet(admin.Events(t.Context(), types.EventQuery{})).Events[0].EventID

	for page, path := range map[string]string{
		"events":  "/t/demo/events",
		"drawer":  "/t/demo/events?event=" + event,
		"event":   "/t/demo/events/" + event,
		"sources": "/t/demo/sources",
		"source":  "/t/demo/sources/" + source.ID,
		"keys":    "/t/demo/keys",
		"tenants": "/tenants",
		"tenant":  "/tenant/" + name,
		"plans":   "/plans",
		"audit":   "/audit",
	} {
		b.open(d.Nodes[0].URL + "/backoffice" + path)
		b.see(name)
		b.checkOverlaps(page, 390)
		b.photograph("long-" + page)
	}
}
