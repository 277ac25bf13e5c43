package browser

import (
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

var shots = flag.String("shots", "", "`directory` for screenshots of each page")

type view struct {
	width int64
	theme string
}

var allViews = flag.Bool("all-views", false, "check each page in all layouts and themes, which takes twice as long")

// checkedViews returns the narrowest and the widest layout. With -all-views it has each layout, and both themes in the widest, which
// hides nothing.
func checkedViews() []view {
	views := []view{{360, "dark"}, {1280, "light"}}
	if *allViews {
		views = append(views, view{768, "light"}, view{1280, "dark"})
	}
	return views
}

// faults lists what axe-core finds, and whether the page is wider than the window.
const faults = `axe.run({preload: false, resultTypes: ['violations'], rules: {'target-size': {enabled: true}}}).then(r => [
	...r.violations.map(v => v.id + ': ' + v.help + ': ' + v.nodes.slice(0, 3).map(n => n.html.slice(0, 200)).join(' | ')),
	...document.documentElement.scrollWidth > innerWidth ? ['the page scrolls sideways'] : [],
])`

func (b *tab) show(v view) {
	assert.MustGet(chromedp.Call(b.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{
		{Name: "prefers-color-scheme", Value: v.theme}, {Name: "prefers-reduced-motion", Value: "reduce"},
	}}))
	b.do("resizing", chromedp.EmulateViewport(v.width, 900))
}

// checkPage checks the open page in each view. It waits for a text, so that it cannot pass on an error page.
func (b *tab) checkPage(name, says string) {
	t := b.t
	t.Helper()
	axe, err := os.ReadFile("node_modules/axe-core/axe.min.js")
	if err != nil {
		testcluster.Missing(t, "axe-core is not installed: run npm ci")
	}
	b.see(says)
	assert.MustGet(evaluate[bool](b, string(axe)+`; if (typeof paused === 'boolean') paused = true; true`)) // no live update while axe reads
	for _, v := range checkedViews() {
		b.show(v)
		for _, fault := range assert.MustGet(evaluate[[]string](b, faults)) {
			t.Errorf("%s, %d px, %s: %s", name, v.width, v.theme, fault)
		}
	}
	b.checkOverlaps(name, 390, 1280)
	b.photograph(name)
}

// TestEveryPage finds no violation of accessibility rules, no message in the console, no overlap and no sideways scrolling.
func TestEveryPage(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	b := openTab(t, true)
	d := startDev(t)
	check := b.checkPage
	visit := func(name, path, says string) {
		t.Helper()
		b.open(d.Nodes[0].URL + path)
		check(name, says)
	}
	const demo = "/backoffice/t/demo"

	visit("index", "/", "ready")
	visit("docs", "/docs", "/v1/record")
	visit("docs-admin", "/docs/admin", "/v1/admin/nodes")
	visit("docs-concepts", "/docs/concepts", "fence")
	visit("docs-errors", "/docs/errors", "lock_lost")
	visit("sign-in", "/backoffice", "Sign in")
	b.open(d.Backoffice)
	check("sign-in-link", "Continue")
	b.signIn(d)
	check("overview-first", "Waiting for the first claim")
	visit("events-none", demo+"/events", "Add a source")
	visit("source-new", demo+"/sources/new", "Select a webhook provider.")
	visit("source-new-paddle", demo+"/sources/new?provider=paddle", "Add Paddle")
	visit("source-new-generic", demo+"/sources/new?provider=generic", "Basic authentication")
	destination := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/broken" {
			http.Error(w, "the database is read-only", http.StatusInternalServerError)
		}
	}))
	defer destination.Close()
	addStripe(b, destination.URL)
	check("source-added", "The test event was delivered.")

	source, event := addData(t, d, destination.URL)
	visit("overview", demo, "Duplicates stopped")
	visit("search", demo+"/search?q=order-300", "Keys with this prefix")
	visit("record", demo+"/record?scope=orders&key=order-3001", "Completed")
	visit("records-filtered", demo+"/records?status=2xx", "found among")
	visit("records", demo+"/records", "Lapsed")
	b.click("Mark as completed")
	check("record-done", "Cancel")
	visit("events", demo+"/events", "failed")
	b.click("charge.dispute")
	check("event-open", "Payload")
	visit("event", demo+"/events/"+event, "read-only")
	b.open(d.Nodes[0].URL + demo + "/events?status=delivery_failed")
	b.click("Replay")
	check("replay", "Cancel")
	visit("sources", demo+"/sources", "Payload retention")
	visit("source", demo+"/sources/"+source, "Signing secret")
	b.click("Change settings")
	check("source-settings", "Cancel")
	visit("source-delete", demo+"/sources/"+source+"/delete", "cannot be deleted yet")
	refusing, repeating := addIntake(t, d, destination.URL)
	visit("source-refusing", demo+"/sources/"+refusing, "the signature matches no secret")
	visit("source-mismatch", demo+"/sources/"+addMismatch(t, d, destination.URL), "set hmac.prefix")
	visit("sources-refusing", demo+"/sources", "Rejecting")
	visit("source-repeating", demo+"/sources/"+repeating, "a different payload")
	b.click("1 event")
	check("events-repeated", "These arrived again")
	b.open(d.Nodes[0].URL + demo + "/sources/new?provider=generic")
	b.fill("secret", "any text")
	b.fill("callbackUrl", destination.URL)
	b.click("Add Generic")
	check("source-added-generic", "Signing secret")
	b.open(d.Nodes[0].URL + demo + "/sources/" + addDestinations(t, d, destination.URL))
	b.click("Add a destination")
	b.fill("name", "billing")
	b.fill("callbackUrl", destination.URL)
	b.click("Add destination")
	b.see("Copy the signing secret now")
	b.await(`document.querySelector('.ends input').checked = true`)
	b.click("Done")
	check("destination", "Send 3 events")
	b.click("All destinations")
	check("source-destinations", "Enable all")
	b.click("View events")
	check("events-destinations", "Unmatched")
	b.click("charge.dispute.created")
	check("event-destinations", "Other destinations")
	visit("key-new", demo+"/keys/new", "Create key")
	b.fill("name", "Checkout service")
	b.click("Create key")
	check("keys-created", "Copy the key now")
	visit("keys", demo+"/keys", "Checkout service")
	visit("tenant-new", "/backoffice/tenants/new", "Create")
	b.fill("slug", "shop")
	b.click("Create")
	check("tenant-created", "ck_")
	visit("tenants", "/backoffice/tenants", "shop")
	b.show(view{1280, "light"})
	b.click("shop") // the menu of tenants
	b.await(`document.activeElement.matches('#tenant-menu input')`)
	b.do("typing", chromedp.KeyEvent("dem"))
	b.await(`document.querySelector('#tenant-links').innerText.trim() === 'demo'`)
	visit("tenant", "/backoffice/tenant/demo", "Suspend")
	visit("plans", "/backoffice/plans", "gold")
	visit("plan", "/backoffice/plan/gold", "Save")
	visit("plan-new", "/backoffice/plans/new", "Create")
	visit("audit", "/backoffice/audit", "Checkout service")
	visit("not-found", "/backoffice/nothing", "does not exist")
	visit("cluster", "/backoffice/cluster", "Can tolerate 1 node failure.")
	visit("remove-node", "/backoffice/cluster/remove/node3", "Cancel")
	d.kill(t, 2)
	visit("cluster-node-down", "/backoffice/cluster", "Restart node3")
	d.kill(t, 1)
	visit("no-leader", demo+"/events", "Restart node2")
}

// photograph saves screenshots if -shots asks for them.
func (b *tab) photograph(name string) {
	if *shots == "" {
		return
	}
	for _, v := range []view{{390, "light"}, {390, "dark"}, {1440, "dark"}, {1440, "light"}} {
		b.show(v)
		assert.MustGet(evaluate[bool](b, `scrollTo(0, 0), true`))
		picture := assert.MustGet(chromedp.Run(b.ctx, chromedp.FullScreenshot(100)))
		if err := os.WriteFile(filepath.Join(*shots, fmt.Sprintf("%s-%d-%s.png", name, v.width, v.theme)), picture, 0o644); err != nil {
			b.t.Fatal(err)
		}
	}
}

// addData gives the tenant demo a plan, records, a lapsed lock and events. It returns a source that fails and its dead letter.
func addData(t *testing.T, d *dev, destination string) (source, event string) {
	ctx, admin := t.Context(), d.admin.ForTenant("demo")
	assert.MustGet(d.admin.PutPlan(ctx, types.Plan{Name: "gold", MonthlyClaims: 25, MonthlyEvents: 1000}))
	assert.MustGet(admin.UpdateTenant(ctx, types.TenantChange{Plan: new("gold")}))
	assert.MustGet(d.demo.ClaimRecord(ctx, types.Claim{Scope: "payouts", Key: "payout-17", Owner: longOwner, LockMs: new(int64(1000))}))
	for i := range 20 {
		claim := types.Claim{Scope: "orders", Key: fmt.Sprint("order-", 3001+i)}
		assert.MustGet(d.demo.ClaimRecord(ctx, claim))
		assert.MustGet(d.demo.CompleteRecord(ctx, types.Completion{Scope: claim.Scope, Key: claim.Key, Body: json.RawMessage(`{"status":"paid"}`)}))
		assert.MustGet(d.demo.ClaimRecord(ctx, claim))
	}
	for range 6 {
		assert.MustGet(admin.SimulateChargeback(ctx, types.Simulation{Provider: "stripe", Amount: 4200, Currency: "eur"}))
	}
	failing := assert.MustGet(admin.CreateSource(ctx, types.NewSource{
		Provider: "adyen", Secrets: []string{"44782DEF547AAA06C910C43932B1EB0C71FC68D9D0C057550C48EC2ACF6BA056"},
		SourceSettings: types.SourceSettings{CallbackURL: new(destination + "/broken"), RetryDelaysSeconds: []int64{0, 1}},
	}))
	assert.MustGet(admin.SimulateChargeback(ctx, types.Simulation{Provider: "adyen", Amount: 990, Currency: "eur", SimulateLifecycle: new(false)}))
	var dead []types.Event
	if !testcluster.Holds(func() bool {
		dead = assert.MustGet(admin.Events(ctx, types.EventQuery{Status: "delivery_failed"})).Events
		return len(dead) > 0 && len(assert.MustGet(admin.Locks(ctx, types.LockQuery{})).Records) > 0
	}) {
		t.Fatal("no event has failed, or no lock has lapsed")
	}
	return failing.ID, dead[0].EventID
}
