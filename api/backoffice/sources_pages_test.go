package backoffice_test

import (
	"encoding/json"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook/delivery"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestSourcePages(t *testing.T) {
	t.Parallel()
	for _, role := range []string{"key", "admin", "link"} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			n, key := fakenode.New(t, "n1")
			s := apitest.NewSourceServer(t, n)
			b := apitest.SignedIn(t, s, key)
			switch role {
			case "admin":
				b = apitest.SignedIn(t, s, fakenode.AdminToken)
			case "link":
				b.Cookie = ""
				b.Submit(linkOf(t, s, "/v1/sign-in-links", apitest.AsTenant(key), `{"scopes":["webhooks:write","events:read","admin:tenant"],"path":"`+apitest.SourcePages+`"}`), "", 200)
			}
			const add, form = apitest.SourcePages + "/new?provider=paddle", "secret=pdl_canary_0123456789&callbackUrl=https://shop.example/in"
			b.Want(b.Send("GET", apitest.SourcePages, nil), 200, "Select a webhook provider.", add)
			b.Want(b.Send("GET", apitest.SourcePages+"/new?q=SVIX", nil), 200, `"stripe" hidden`, `"standardwebhooks">`)
			b.Want(b.Send("GET", add, nil), 200, "Secret key", "pdl_ntfset_", "http://node.example:4000/v1/t/demo/webhooks/paddle<")
			b.Submit(add, form+"&maxPerSecond=10001", 400, "maxPerSecond", `value="https://shop.example/in"`, "Request <code>")
			b.Submit(add, form, 200, "<code>whsec_", "Received from", "every 2s")
			b.Submit(add, form+"&name=default", 409, "already") // as a reload does
			b.Want(b.Send("GET", add, nil), 200, "paddle?source=account-2")

			source := func() *fsm.Source { return n.Directory().Sources(1)[0] }
			page := apitest.SourcePages + "/" + source().PublicID
			b.Want(b.Send("GET", apitest.SourcePages, nil), 200, "No sources are failing.", "shop.example/in", `class="spark"`)
			b.Submit(page+"/test", "", 200, "Received from", "0 of 2 delivered", "5 s, 5 min, 30 min")
			b.Want(b.Send("GET", page+"/off", nil, "HX-Request: true"), 200, "<dialog", "along with 2 queued events")
			b.Submit(page+"/off", "", 200, "Disabled since", ">Enable<")
			b.Submit(page+"/on", "", 200, ">Disable<")
			b.Submit(page+"/destination", "callbackUrl=nowhere", 400, `value="nowhere"`, `role="alert"`)
			b.Submit(page+"/destination", "callbackUrl=https://new.example/", 200, "https://new.example/")
			b.Submit(page+"/settings", "retryDelays=soon&dedupeWindow=7d&format=Raw", 400, `value="soon"`, "Retry schedule must be")
			b.Submit(page+"/settings", `retryDelays=9s,2 h&maxPerSecond=7&dedupeWindow=3 days&format=Raw&options={"toleranceSeconds":60}`,
				200, "9 s, 2 h", "7 per second", "for 3 days", "original body", "toleranceSeconds")
			b.Submit(page+"/settings", "retryDelays=&maxPerSecond=&maxConcurrency=&dedupeWindow=3d&format=Normalized&options=", 200, "5 s, 5 min", "Unlimited")
			b.Submit(page+"/remove-secret?id="+source().Secrets[0].PublicID, "", 200, "No secret")
			b.Submit(page+"/test", "", 409, "no secret")
			b.Submit(page+"/add-secret", "secret=pdl_canary_0123_next", 200, "…next")
			b.Submit(page+"/chargeback", "", 404)
			b.Submit(apitest.SourcePages, "policy=raw_debug_window", 200, `value="raw_debug_window" checked`, "Saved")

			for _, roll := range []string{page + "/signing-secret", page + "/signing-secret?now"} {
				n.Advance(time.Second)
				form := "replaces=" + regexp.MustCompile(`"replaces" value="(.*?)"`).FindStringSubmatch(b.Send("GET", roll, nil).Body.String())[1]
				now := strings.HasSuffix(roll, "now")
				if now {
					b.Submit(roll, form+"&name=padle", 400, "the name does not match paddle")
					form += "&name=paddle"
				}
				b.Submit(roll, form, 200, "<code>whsec_")
				if strings.Contains(b.Submit(roll, form, 200, "no new one was created"), "whsec_") || now != (source().Previous.EndsAtMs == 0) {
					t.Errorf("%s shows the secret twice, or has the wrong overlap", roll)
				}
			}

			b.Submit(page+"/delete", "name=paddle", 409, "2 events are not delivered yet")
			b.Submit(apitest.SourcePages+"/new?provider=paypal", "secret=WH1&name=eu", 200, "only PayPal can send a test")
			remove := apitest.SourcePages + "/" + n.Directory().Sources(1)[1].PublicID + "/delete"
			b.Submit(remove, "name=paypal", 400, "the name does not match paypal/eu")
			b.Submit(remove, "name=paypal/eu", 200, "No sources are failing.")
			b.Submit(remove, "name=paypal/eu", 404)

			stripe := apitest.SourcePages + "/" + apitest.MakeSource(t, s, key, `{"provider":"stripe","secrets":["x"]}`).ID
			b.Want(b.Send("GET", "/backoffice/t/demo/events?provider=stripe", nil), 200, "/webhooks/stripe", stripe+"/test")
			b.Submit(stripe+"/chargeback", "amount=42&currency=eur&finalStatus=won", 200, "charge.dispute.created", "charge.dispute.closed")
			b.Want(b.Send("GET", eventsPage+"?type=chargeback.won", nil), 200, "charge.dispute.closed")
		})
	}
}

// TestSourceFormsInPlace: a script gets only what changes, so that the page keeps what was typed, or the secret.
func TestSourceFormsInPlace(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	b := apitest.SignedIn(t, g.Server, g.Key)
	for _, c := range []struct {
		path, secret   string
		status         int
		target, begins string
	}{
		{"/new?provider=adyen", "not hexadecimal", 400, "", `<p class="notice refused`},
		{"/new?provider=square", "x", 200, "#main", `<main id="main">`},
		{"/src_stripe_default/test", "", 200, "#test", `<div id="test"`},
	} {
		w := b.Send("POST", apitest.SourcePages+c.path, url.Values{"secret": {c.secret}, "stay": {"1"}}, "HX-Request: true", "HX-Target: div#refusal")
		apitest.CheckStatus(t, c.path, w, c.status)
		assert.Equal(t, c.path+": HX-Retarget", w.Header().Get("HX-Retarget"), c.target)
		assert.HasPrefix(t, c.path+": body", w.Body.String(), c.begins)
	}
}

// TestFailingSourceOnAFollower: only the leader knows how deliveries go, and only it can sign here.
func TestFailingSourceOnAFollower(t *testing.T) {
	t.Parallel()
	p := apitest.NewPair(t, api.FollowersRedirect)
	p.LeaderAPI.Gateway.Vault = envelope.NewVault(apitest.KEKs(t))
	sinceMs := p.FollowerAPI.Config.Now().Add(-14 * time.Minute).UnixMilli()
	p.LeaderAPI.Gateway.Destination = func(*fsm.Source) delivery.DestinationState {
		return delivery.DestinationState{Breaker: "open", FailingSinceMs: sinceMs, LastFailure: fsm.Attempt{StartedAtMs: sinceMs, StatusCode: 503}}
	}
	apitest.AddSource(t, []*fakenode.Node{p.Leader}, fsm.Source{Provider: "twilio"}, apitest.Secret)
	b := apitest.SignedIn(t, p.FollowerAPI, fakenode.AdminToken)
	b.Submit(apitest.SourcePages+"/src_twilio_default/test", "", 200, "Received from", "Nothing delivered for 14 min.", `class="fail"`, `"Queued">1<`)
	b.Want(b.Send("GET", apitest.SourcePages, nil), 200, "The only source is failing.", "503 for 14 min")
}

func TestSourcePagesNameMissingScopes(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	b := apitest.SignedIn(t, g.Server, g.Node.AddKey("key_w", fsm.ScopeWebhooksWrite, 0))
	b.Want(b.Send("GET", apitest.SourcePages, nil), 200, "admin:tenant permission")
	b.Submit(apitest.SourcePages, "policy=raw_debug_window", 403)
	b.Submit(apitest.SourcePages+"/src_stripe_default/test", "", 200, "events:read permission")
	b = apitest.SignedIn(t, g.Server, g.Node.AddKey("key_r", fsm.ScopeEventsRead, 0))
	for _, path := range []string{"", "/new", "/src_stripe_default", "/src_stripe_default/off"} {
		b.Want(b.Send("GET", apitest.SourcePages+path, nil), 403, "webhooks:write")
	}
}

// TestLastDayOfSources: each source counts its own events, and a change moves only its own date.
func TestLastDayOfSources(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	g.AddSource(t, fsm.Source{Provider: "stripe", Name: "eu"}, apitest.Secret)
	const first, eu = apitest.SourcesPath + "/src_stripe_default", apitest.SourcesPath + "/src_stripe_eu"
	var offMs int64
	for _, step := range []struct {
		method, path, body string
		hours              time.Duration
	}{
		{"POST", first + "/test", "", 24}, {"POST", first + "/test", "", 0}, {"PATCH", eu, `{"enabled":false}`, 2},
		{"POST", eu + "/test", "", 0}, {"POST", eu + "/signing-secret", "", 0},
	} {
		if w := apitest.Call(t, g.Server, step.method, step.path, step.body, apitest.AsTenant(g.Key)); w.Code != 200 {
			t.Fatalf("%s: %d %s", step.path, w.Code, w.Body)
		}
		if step.method == "PATCH" {
			offMs = g.Node.NowMs
		}
		g.Node.Advance(step.hours * time.Hour)
	}
	var list types.SourceList
	if err := json.Unmarshal(apitest.Call(t, g.Server, "GET", apitest.SourcesPath+"?buckets=24", "", apitest.AsTenant(g.Key)).Body.Bytes(), &list); err != nil {
		t.Fatal(err)
	}
	var want [2][24]types.StatusCounts
	want[0][21].Queued, want[1][23].Held = 1, 1
	for i := range want {
		if h := list.Sources[i].Histogram; h.BucketSeconds != 3_600 || !slices.Equal(h.Buckets, want[i][:]) {
			t.Errorf("source %d: %+v", i, h)
		}
	}
	if s := list.Sources[1]; s.DisabledAt.UnixMilli() != offMs || s.SigningSecretCreatedAt.UnixMilli() != g.Node.NowMs {
		t.Errorf("got %+v", s)
	}
	g.Node.Advance(time.Hour)
	apitest.Call(t, g.Server, "PATCH", eu, `{"enabled":true}`, apitest.AsTenant(g.Key))
	if s := g.Node.Directory().Sources(1)[1]; s.DisabledAtMs != 0 || s.SigningSecretCreatedAtMs == g.Node.NowMs {
		t.Errorf("got %+v", s)
	}
}

func TestSourcesThatCannotBeTested(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	for _, body := range []string{`{"provider":"paypal","options":{"webhookId":"WH1"}}`, `{"provider":"github"}`, `{"provider":"syllecta"}`} {
		id := apitest.MakeSource(t, g.Server, g.Key, body).ID
		apitest.WantProblem(t, apitest.Call(t, g.Server, "POST", apitest.SourcesPath+"/"+id+"/test", "{}", apitest.AsTenant(g.Key)), problem.Conflict)
		b := apitest.SignedIn(t, g.Server, g.Key)
		if w := b.Send("GET", apitest.SourcePages+"/"+id, nil); w.Code != 200 || strings.Contains(w.Body.String(), id+"/test") {
			t.Errorf("%s: %d, or a button that cannot work", body, w.Code)
		}
	}
}
