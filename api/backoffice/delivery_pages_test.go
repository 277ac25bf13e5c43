package backoffice_test

import (
	"fmt"
	"html"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

const stripePage = apitest.SourcePages + "/src_stripe_default"

// withDestinations returns a gateway whose source has further destinations, and a browser of its tenant.
func withDestinations(t *testing.T, names ...string) (*apitest.Gateway, *apitest.Browser) {
	g := apitest.NewGateway(t, nil)
	for _, name := range names {
		addDestination(t, g, name, "*")
	}
	return g, apitest.SignedIn(t, g.Server, g.Key)
}

func addDestination(t *testing.T, g *apitest.Gateway, name, pattern string) {
	apitest.Ask[types.Destination](t, g, "POST", apitest.SourcesPath+"/src_stripe_default/destinations",
		fmt.Sprintf(`{"name":%q,"callbackUrl":"https://to.example/","eventTypes":[%q]}`, name, pattern))
}

func sendWebhook(t *testing.T, g *apitest.Gateway, id string) {
	t.Helper()
	apitest.WantBody(t, g.Post(t, apitest.StripeRoute, apitest.StripeEvent(id, "invoice.paid")), 200, apitest.AcceptedReceipt)
}

var tagsAndSpaces = regexp.MustCompile(`(<[^>]*>|\s)+`)

// wantText checks the text that a person reads on a page. A text that begins with ! must be absent.
func wantText(b *apitest.Browser, path string, texts ...string) {
	b.T.Helper()
	w := b.Send("GET", path, nil)
	shown := html.UnescapeString(tagsAndSpaces.ReplaceAllString(w.Body.String(), " "))
	for _, want := range texts {
		if text, absent := strings.CutPrefix(want, "!"); w.Code != 200 || strings.Contains(shown, text) == absent {
			b.T.Errorf("%s: want %q, got %d %s", path, want, w.Code, shown)
		}
	}
}

// TestTableOfDestinations: the default schedule takes days, so dead letters count even if they are older than the chart.
func TestTableOfDestinations(t *testing.T) {
	t.Parallel()
	g, _ := withDestinations(t, "billing", "events")
	sendWebhook(t, g, "evt_1")
	g.Node.Advance(72 * time.Hour)
	sendWebhook(t, g, "evt_2")
	for _, e := range g.Events() {
		if e.Destination == "default" {
			g.Node.Report(e, fsm.Attempt{StatusCode: 200}, fsm.DeliverySucceeded)
		} else if e.Destination == "billing" && e.ProviderID == "evt_1" {
			g.Node.Report(e, fsm.Attempt{StatusCode: 500}, fsm.DeliveryFailed)
		}
	}
	b, writer := apitest.SignedIn(t, g.Server, g.Key), apitest.SignedIn(t, g.Server, g.Node.AddKey("key_w", fsm.ScopeWebhooksWrite, 0))
	for _, b := range []*apitest.Browser{b, writer} {
		wantText(b, stripePage, "Delivering 1 0 0 billing", "Ready 1 failed 0 1 1 events", "Ready 0 0 2 Add a destination", "!Replay", "!Room")
	}
	if n := strings.Count(b.Send("GET", stripePage, nil).Body.String(), `id="to-events"`); n != 1 {
		t.Errorf("%d elements have the id of the navigation's link", n)
	}
	wantText(b, stripePage+"/destinations/default", "Delivered 1 event", "Failed none Queued none", "!Ignore all", "!Remove destination")
	wantText(b, stripePage+"/destinations/billing", "Failed 1 event · Replay · Ignore Queued 1 event · Ignore all")
	wantText(writer, stripePage+"/destinations/billing", "Failed 1 event Queued 1 event", "!View events")
	wantText(b, stripePage+"/destinations/billing/delete", "1 event is queued or held", "Remove destination")
	for i := 3; i < fsm.MaxDestinations; i++ {
		wantText(b, stripePage, "Add a destination")
		addDestination(t, g, fmt.Sprint("d", i), "*")
	}
	wantText(b, stripePage, "!Add a destination", fmt.Sprint("at most ", fsm.MaxDestinations))
}

func TestQuotaIsShownWhenItIsNear(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		limit int64
		apart time.Duration
		want  string
	}{
		"far": {100_000, time.Minute, "!quota"}, "soon": {100, time.Minute, "that lasts about"},
		"80 %": {15, 0, "Near its quota The destination can store 3 more undelivered events"}, "full": {12, 0, "At its quota"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g, b := withDestinations(t)
			g.Node.SetPlan(fsm.Plan{Name: "small", MaxEvents: c.limit})
			for i := range 12 {
				sendWebhook(t, g, fmt.Sprint("evt_", i))
				g.Node.Advance(c.apart)
			}
			wantText(b, stripePage, c.want, "!Room")
			wantText(b, stripePage+"/destinations/default", c.want)
		})
	}
}

func TestOfferOfTheLastWeek(t *testing.T) {
	t.Parallel()
	g, b := withDestinations(t)
	sendWebhook(t, g, "evt_1")
	sendWebhook(t, g, "evt_2")
	addDestination(t, g, "billing", "invoice.*")
	addDestination(t, g, "crm", "customer.*")
	wantText(b, stripePage+"/destinations/crm", "!7 days")
	const billing = stripePage + "/destinations/billing"
	w := b.Send("GET", billing, nil)
	b.Want(w, 200, "Send 2 events")
	address := func(pattern string) string {
		return html.UnescapeString(regexp.MustCompile(pattern).FindStringSubmatch(w.Body.String())[1])
	}
	for range 10 { // polls must leave the tenant its rate of replays
		w = b.Send("GET", address(`<main id="main" hx-get="(.*?)"`), nil, "Syllecta-Poll: main")
		b.Want(w, 200, "Send 2 events")
	}
	offer := address(`href="([^"]*toDestination[^"]*)"`)
	wantText(b, offer, "Replay 2 events to billing?")
	g.Node.Advance(5 * time.Second) // each question counts against the rate of replays
	b.Submit(offer, "", 200, "2 events are queued")
	wantText(b, billing, "!7 days")
	for range 5 {
		b.Send("GET", billing, nil)
	}
	wantText(b, billing, "Count the events", "Queued 2 events")
	wantText(b, apitest.DemoPage+"/events/"+g.Events()[0].ID.String(), "To default", "Other destinations billing Queued Payload")
}

func TestOneClickSendsEveryPage(t *testing.T) {
	t.Parallel()
	g, b := withDestinations(t)
	for i := range 70 { // a page copies 64 MiB
		e := g.Node.Apply(fsm.AcceptEvent{Tenant: 1, Source: 1, Nonce: 1, ProviderID: fmt.Sprint(i), Payload: make([]byte, 1<<20)})[0].Event
		g.Node.Apply(fsm.ReportAttempt{Tenant: 1, Event: e.ID, Number: 1, Result: fsm.DeliverySucceeded})
		g.Node.Advance(time.Second)
	}
	wantText(b, stripePage, "Oldest payload "+types.Roughly(70*time.Second)+" old")
	addDestination(t, g, "billing", "*")
	b.Submit(apitest.DemoPage+"/replays?toDestination=billing&last=week&missing", "", 200, "70 events are queued")
	if first := g.Events()[70]; first.ProviderID != "0" {
		t.Errorf("the replay began with the webhook %s", first.ProviderID)
	}
	b.Submit(stripePage+"/destinations/billing/delete", "name=billing", 200)
	if n := g.Node.Machine.Events(fsm.EventIgnored); n != 70 {
		t.Errorf("the removal has ignored %d events", n)
	}
}

func TestEventLinksToItsOtherDestinations(t *testing.T) {
	t.Parallel()
	g, _ := withDestinations(t, "billing", "crm")
	sendWebhook(t, g, "evt_1")
	sendWebhook(t, g, "evt_1/other")
	g.Node.Advance(8 * 24 * time.Hour)
	apitest.WantBody(t, g.Post(t, apitest.StripeRoute, `{"id":"evt_1","type":"the.id.again"}`), 200, apitest.AcceptedReceipt)
	all := g.Events()
	const location = `redirected to https://new.example/?a=<b>&c`
	g.Node.Report(all[1], fsm.Attempt{StatusCode: 308, Error: location}, fsm.DeliveryFailed)
	b := apitest.SignedIn(t, g.Server, g.Node.AddKey("key_r", fsm.ScopeEventsRead, 0))
	for _, page := range []string{apitest.DemoPage + "/events/", apitest.DemoPage + "/events?event="} {
		wantText(b, page+all[0].ID.String(), "Other destinations billing Failed crm Queued Payload")
		b.Want(b.Send("GET", page+all[1].ID.String(), nil), 200, all[0].ID.String()+`">default<`, "<code>"+html.EscapeString(location)+"</code>")
	}
}

func TestSecretOfTheWrongShape(t *testing.T) {
	t.Parallel()
	g, b := withDestinations(t)
	const warning, key = "may be an API key", "sk_test_canary_0123456789"
	b.Submit(apitest.SourcePages+"/new?provider=stripe", "name=eu&callbackUrl=https://to.example/&secret="+key, 200, warning)
	test := g.Node.Report(g.Events()[0], fsm.Attempt{StatusCode: 200}, fsm.DeliverySucceeded)
	wantText(b, apitest.SourcePages+"/"+g.Node.Directory().Sources(1)[1].PublicID+"?event="+test.ID.String(),
		warning, "The test event was delivered.", "does not confirm that the provider uses the same secret", "simulated by Syllecta", "!It works")
	addDestination(t, g, "crm", "*")
	b.Submit(stripePage+"/test", "", 200, `>default</a> <span class="state idle"`, `>crm</a> <span class="state idle"`)
	wantText(b, stripePage+"/chargeback", "do not confirm that the secret is correct")
	wantText(b, stripePage, "!"+warning)
	b.Submit(stripePage+"/add-secret", "secret="+key, 200, warning)
	b.Want(apitest.Call(t, g.Server, "POST", apitest.SourcesPath+"/src_stripe_default/secrets", `{"secret":"x"}`, apitest.AsTenant(g.Key)), 201, warning)
	b.Want(apitest.Call(t, g.Server, "POST", "/v1/admin/setup", `{"tenant":"demo","source":{"provider":"stripe","secrets":["y"]}}`, apitest.AsAdmin), 200, warning)
}
