package gatewayapi_test

import (
	"crypto/ed25519"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/gatewayapi"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/fsm"
)

const demoWebhooks = "/v1/t/demo/webhooks/"

var discordTestKey = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))

// testSecretFor is a secret that a source of the provider takes.
func testSecretFor(provider string) string {
	switch provider {
	case "discord":
		return hex.EncodeToString(discordTestKey.Public().(ed25519.PublicKey))
	case "adyen":
		return gatewayapi.AdyenKey
	case "meta":
		return apitest.Secret + "|verify"
	case "postmark":
		return "user:" + apitest.Secret
	case "gitlab", "standardwebhooks":
		return "whsec_" + base64.StdEncoding.EncodeToString([]byte(apitest.Secret))
	default:
		return apitest.Secret
	}
}

// pairOfProviders has two sources of each provider: "default", and "off", which is disabled.
func pairOfProviders(t *testing.T) *apitest.Pair {
	t.Helper()
	p := apitest.NewWebhookPair(t, api.FollowersRedirect)
	nodes := []*fakenode.Node{p.Leader, p.Follower}
	for _, provider := range webhook.Providers() {
		if provider.Name != "stripe" {
			apitest.AddSource(t, nodes, fsm.Source{Provider: provider.Name}, testSecretFor(provider.Name))
		}
		apitest.AddSource(t, nodes, fsm.Source{Provider: provider.Name, Name: "off", Disabled: true}, testSecretFor(provider.Name))
	}
	return p
}

// sendTestEvent sends the provider's test event to a server.
func sendTestEvent(t *testing.T, s *apitest.Server, provider, query, id string, at time.Time) *httptest.ResponseRecorder {
	t.Helper()
	target := "http://in.example" + demoWebhooks + provider + query
	signed, err := webhook.TestRequest(webhook.Source{Provider: provider, Secrets: []string{testSecretFor(provider)}}, id, target, at)
	if err != nil {
		t.Fatal(err)
	}
	r := httptest.NewRequest(http.MethodPost, target, strings.NewReader(string(signed.Body)))
	r.Header = signed.Header
	return apitest.Respond(t, s, r)
}

func TestStatusOfAWrongSignature(t *testing.T) {
	t.Parallel()
	p := pairOfProviders(t)
	for _, s := range []*apitest.Server{p.LeaderAPI, p.FollowerAPI} {
		for _, provider := range webhook.Providers() {
			if provider.Name == "paypal" || provider.Name == "sendgrid" {
				continue // Secret does not make them ready
			}
			for topic, compliance := range map[string]bool{
				"customers/data_request": true, "customers/redact": true, "shop/redact": true, "customers/create": false, "": false,
			} {
				want := problem.InvalidSignature
				if provider.Name == "discord" || provider.Name == "postmark" || provider.Name == "shopify" && compliance {
					want = problem.InvalidSignature401
				}
				w := apitest.Call(t, s, "POST", demoWebhooks+provider.Name, "{}", "X-Shopify-Topic: "+topic)
				if doc := apitest.WantWebhookProblem(t, w, want, "invalid signature"); !strings.Contains(doc, fmt.Sprintf(`"status":%d`, w.Code)) {
					t.Errorf("%s: %s", provider.Name, doc)
				}
			}
		}
	}
}

func TestResponseOfEachProvider(t *testing.T) {
	t.Parallel()
	p := pairOfProviders(t)
	own := map[string]string{"adyen": "[accepted]", "twilio": "<Response/>"}
	only200 := map[string]bool{"adyen": true, "twilio": true, "linear": true, "paddle": true, "zoom": true, "mailgun": true, "meta": true, "postmark": true}
	for _, provider := range webhook.Providers() {
		if !provider.CanTest() {
			continue
		}
		name, held, at := provider.Name, http.StatusAccepted, p.LeaderAPI.Config.Now()
		if only200[name] {
			held = http.StatusOK
		}
		for _, c := range []struct {
			query  string
			status int
			body   string
		}{{"", 200, apitest.AcceptedReceipt}, {"", 200, apitest.CachedReceipt}, {"?source=off", held, apitest.QueuedReceipt}} {
			if own[name] != "" {
				c.body = own[name]
			}
			if w := sendTestEvent(t, p.FollowerAPI, name, c.query, "e1", at); w.Code != c.status || w.Body.String() != c.body {
				t.Errorf("%s: got %d %s, want %d %s", name, w.Code, w.Body, c.status, c.body)
			}
		}
	}
}

func TestResponsesToSlackAndDiscord(t *testing.T) {
	t.Parallel()
	p := pairOfProviders(t)
	at := fmt.Sprint(p.LeaderAPI.Config.Now().Unix())
	interaction := func(kind string) string {
		return "payload=" + url.QueryEscape(`{"type":"`+kind+`","trigger_id":"`+kind+`"}`)
	}
	cases := []struct {
		provider, body string
		status         int
		want           string
	}{
		{"slack", interaction("view_submission"), 200, ""},
		{"slack", interaction("block_actions"), 200, ""},
		{"slack", interaction("block_suggestion"), 200, `{"options":[]}`},
		{"slack", "command=%2Fship&trigger_id=1&ssl_check=1", 200, ""},
		{"discord", `{"type":1,"event":{"type":"ENTITLEMENT_CREATE"}}`, 204, ""},
		{"discord", `{"type":2,"id":"1300000000000000000"}`, 202, ""},
	}
	for _, c := range cases {
		for _, query := range []string{"", "", "?source=off"} { // new, duplicate, held
			w := apitest.Call(t, p.FollowerAPI, "POST", demoWebhooks+c.provider+query, c.body,
				"X-Slack-Request-Timestamp: "+at, "X-Slack-Signature: v0="+gatewayapi.HmacHex(apitest.Secret, "v0:"+at+":"+c.body),
				"X-Signature-Timestamp: "+at, "X-Signature-Ed25519: "+hex.EncodeToString(ed25519.Sign(discordTestKey, []byte(at+c.body))))
			if w.Code != c.status || w.Body.String() != c.want {
				t.Errorf("%s%s: got %d %s", c.body, query, w.Code, w.Body)
			}
		}
	}
	if got := len(apitest.EventsOf(p.Leader)); got != 2*len(cases) {
		t.Errorf("%d events", got)
	}
}

func TestChecksOfTheURLStoreNothing(t *testing.T) {
	t.Parallel()
	p := pairOfProviders(t)
	apitest.AddSource(t, []*fakenode.Node{p.Leader, p.Follower}, fsm.Source{Provider: "intercom", Name: "bare"})
	before := appliedIndex(p.Leader)
	for _, s := range []*apitest.Server{p.LeaderAPI, p.FollowerAPI} {
		for _, provider := range webhook.Providers() {
			apitest.WantBody(t, apitest.Call(t, s, "HEAD", demoWebhooks+provider.Name, ""), 200, "")
		}
		apitest.WantBody(t, apitest.Call(t, s, "HEAD", demoWebhooks+"intercom?source=bare", ""), 200, "")
		apitest.WantBody(t, apitest.Call(t, s, "POST", demoWebhooks+"slack", "ssl_check=1&token=abc"), 200, "")
		apitest.WantBody(t, apitest.Call(t, s, "GET", demoWebhooks+"slack?ssl_check=1&token=abc", ""), 200, "")
		if w := apitest.Call(t, s, "HEAD", demoWebhooks+"intercom?source=none", ""); w.Code != 404 {
			t.Errorf("no source: %d", w.Code)
		}
	}
	if appliedIndex(p.Leader) != before {
		t.Error("a check is in the log")
	}
}

func TestQueryIsStoredWithTheEvent(t *testing.T) {
	t.Parallel()
	p := pairOfProviders(t)
	g := apitest.Gateway{Node: p.Leader, Server: p.LeaderAPI}
	signs := map[string]bool{"hubspot": true, "square": true, "twilio": true}
	for i, s := range []*apitest.Server{p.LeaderAPI, p.FollowerAPI} {
		for _, provider := range webhook.Providers() {
			if !provider.CanTest() {
				continue
			}
			w := sendTestEvent(t, s, provider.Name, "?source=default&order=77&token=abc&note=a%20b", fmt.Sprint("e", i), p.LeaderAPI.Config.Now())
			if w.Code != 200 {
				t.Fatalf("%s: %d %s", provider.Name, w.Code, w.Body)
			}
			events := g.Events()
			got, _ := webhook.SplitQuery(g.Stored(t, events[len(events)-1]).Headers)
			if want := (webhook.Query{Text: "order=77&note=a%20b", Signed: signs[provider.Name]}); got != want {
				t.Errorf("%s: got %+v", provider.Name, got)
			}
		}
	}
}
