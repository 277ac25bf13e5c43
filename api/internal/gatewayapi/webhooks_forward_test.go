package gatewayapi_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// TestWebhooksAreForwarded holds that a follower redirects no provider, however it treats other callers.
func TestWebhooksAreForwarded(t *testing.T) {
	t.Parallel()
	for _, mode := range []api.FollowerMode{api.FollowersRedirect, api.FollowersForward} {
		p := apitest.NewWebhookPair(t, mode)
		body := apitest.StripeEvent("evt_1", "x")
		apitest.WantBody(t, p.Post(t, apitest.StripeRoute, body, "Content-Type: text/plain"), 200, apitest.AcceptedReceipt)
		apitest.WantBody(t, p.Post(t, apitest.StripeRoute+"?a=b&source=default", body), 200, apitest.CachedReceipt)
		apitest.WantBody(t, p.Post(t, "/v1/webhooks/stripe", body, apitest.AsTenant(p.Key)), 200, apitest.CachedReceipt)
		if len(p.Follower.Proposed()) != 0 || len(apitest.EventsOf(p.Leader)) != 1 {
			t.Errorf("the follower proposed %d, the leader has %d events", len(p.Follower.Proposed()), len(apitest.EventsOf(p.Leader)))
		}
		apitest.WantWebhookProblem(t, apitest.Call(t, p.FollowerAPI, "POST", apitest.StripeRoute, body), problem.InvalidSignature, "invalid signature")
		apitest.WantWebhookProblem(t, p.Post(t, "/v1/t/nobody/webhooks/stripe", body), problem.UnknownTenant, "unknown tenant")
		apitest.WantWebhookProblem(t, p.Post(t, "/v1/webhooks/stripe", body), problem.InvalidAPIKey, "invalid api key")
		if got := apitest.Counted(t, p.LeaderAPI, "syllecta_webhook_invalid_signatures_total"); got != 1 {
			t.Errorf("%g bad signatures are counted", got)
		}
	}
}

// TestForwardedWebhookIsWhatWasSent has a provider that signs the URL verified, and all it sent reach the leader.
func TestForwardedWebhookIsWhatWasSent(t *testing.T) {
	t.Parallel()
	p := apitest.NewWebhookPair(t, api.FollowersRedirect)
	const path = "/v1/t/demo/webhooks/square?source=two&x=a%20b+c&y&%41=1"
	body := "{\"event_id\": \"e1\",\r\n \"type\":\"payment.created\"}\n"
	mac := hmac.New(sha256.New, []byte(apitest.Secret))
	mac.Write([]byte("http://in.example:8080" + path + body))
	r := httptest.NewRequest("POST", "http://in.example:8080"+path, strings.NewReader(body))
	r.RequestURI = path
	r.RemoteAddr = "192.0.2.7:1"
	r.Header = http.Header{
		"X-Square-Hmacsha256-Signature": {base64.StdEncoding.EncodeToString(mac.Sum(nil))},
		"Content-Type":                  {"application/json"}, "X-Two": {"a", "b"}, "Accept": {"*/*"}, "User-Agent": {"Square"},
		"Idempotency-Key": {"k"}, "Cookie": {"secret"}, "Connection": {"close, x-hop"}, "X-Hop": {"1"},
		"Syllecta-Called-Url": {"http://evil"}, "Syllecta-Caller-Address": {"192.0.2.99"},
	}
	apitest.WantBody(t, apitest.Respond(t, p.FollowerAPI, r), 200, apitest.AcceptedReceipt)
	got := p.Reached()[0]
	for _, name := range []string{"Cookie", "Connection", "X-Hop", "Authorization"} {
		if values := got.Header[name]; len(values) > 0 {
			t.Errorf("%s: %q reached the leader", name, values)
		}
	}
	assert.Equal(t, "Syllecta-Caller-Address", got.Header.Get("Syllecta-Caller-Address"), "192.0.2.7")
	assert.Equal(t, "Syllecta-Called-Url", got.Header.Get("Syllecta-Called-Url"), "http://in.example:8080"+path)
	assert.Equal(t, "forwarded X-Two", fmt.Sprint(got.Header["X-Two"]), "[a b]")
	assert.Equal(t, "forwarded User-Agent", got.Header.Get("User-Agent"), "Square")
	g := apitest.Gateway{Node: p.Leader, Server: p.LeaderAPI}
	s := g.Stored(t, g.Events()[0])
	assert.Equal(t, "stored payload", string(s.Payload), strings.TrimSpace(body))
	assert.Equal(t, "stored X-Two", fmt.Sprint(s.Headers["X-Two"]), "[a b]")
	assert.Equal(t, "stored Idempotency-Key", s.Headers.Get("Idempotency-Key"), "k")
	for name := range s.Headers {
		if strings.HasPrefix(name, "Syllecta-") {
			t.Errorf("%s is kept", name)
		}
	}
}

// TestNobodyElseForwardsWebhooks: what a node says of a request, others are not believed.
func TestNobodyElseForwardsWebhooks(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, func(c *api.Config) { c.RequestsPerAddress = 1 })
	body := apitest.StripeEvent("evt_1", "x")
	id := strings.Repeat("ab", 16)
	says := []string{apitest.OneHop, apitest.RequestIDHeader + ": " + id, "Syllecta-Called-Url: https://elsewhere/"}
	w := g.Post(t, apitest.StripeRoute, body, says...)
	apitest.WantBody(t, w, 200, apitest.AcceptedReceipt)
	if w.Header().Get(apitest.RequestIDHeader) == id {
		t.Error("a stranger has chosen the id of its request")
	}
	apitest.WantWebhookProblem(t, g.Post(t, apitest.StripeRoute+"?ticket=x", body, says...), problem.RedirectExpired, "redirect expired")
	doc := apitest.WantWebhookProblem(t, g.Post(t, apitest.StripeRoute, body, says...), problem.RateLimited, "rate limited")
	if !strings.Contains(doc, "limit of one address") {
		t.Error(doc)
	}
}

// TestWebhookWhoseAnswerWasLost is decided once: the provider is not told that it had been there before.
func TestWebhookWhoseAnswerWasLost(t *testing.T) {
	t.Parallel()
	p := apitest.NewWebhookPair(t, api.FollowersRedirect)
	p.HangUp(1, true)
	body := apitest.StripeEvent("evt_1", "x")
	apitest.WantBody(t, p.Post(t, apitest.StripeRoute, body), 200, apitest.AcceptedReceipt)
	events := apitest.EventsOf(p.Leader)
	assert.Equal(t, "proposals", len(p.Leader.Proposed()), 2)
	if assert.Equal(t, "events", len(events), 1) {
		assert.Equal(t, "Duplicates", events[0].Duplicates, 0)
	}
	p.Leader.Failure = []error{cluster.ErrOutcomeUnknown}
	apitest.WantBody(t, p.Post(t, apitest.StripeRoute, body), 200, apitest.CachedReceipt)
	p.HangUp(100, false)
	p.FollowerAPI.ShortenLeaderWait()
	apitest.WantWebhookProblem(t, p.Post(t, apitest.StripeRoute, body), problem.OutcomeUnknown, "outcome unknown")
}

func TestWebhookWithoutALeader(t *testing.T) {
	t.Parallel()
	p := apitest.NewWebhookPair(t, api.FollowersRedirect)
	p.FollowerAPI.ShortenLeaderWait()
	p.Follower.Follow(nil)
	apitest.WantWebhookProblem(t, p.Post(t, apitest.StripeRoute, "{}"), problem.NoLeader, "no leader")
	p.Follower.Follow(&p.Peer)
	p.Leader.Follow(&p.Peer) // which knows nobody else either
	apitest.WantWebhookProblem(t, p.Post(t, apitest.StripeRoute, "{}"), problem.NoLeader, "no leader")
	if len(p.Reached()) == 0 {
		t.Error("nothing was forwarded")
	}
	s := apitest.NewServer(t, nil, nil)
	s.ShortenLeaderWait()
	apitest.WantWebhookProblem(t, apitest.Call(t, s, "POST", apitest.StripeRoute, "{}"), problem.NoLeader, "no leader")
}

// TestLargestWebhookIsForwarded: what a follower takes is not too much for the leader.
func TestLargestWebhookIsForwarded(t *testing.T) {
	t.Parallel()
	p := apitest.NewWebhookPair(t, api.FollowersRedirect)
	target := apitest.StripeRoute + "?pad=" + strings.Repeat("x", 7_000)
	body := `{"id":"evt_1","type":"x","pad":"` + strings.Repeat("x", webhook.MaxEncodedBytes-20_000) + `"}`
	apitest.WantBody(t, p.Post(t, target, body, "X-Pad: "+strings.Repeat("x", 8_000)), 200, apitest.AcceptedReceipt)
	tooLarge := p.Post(t, target, body, "X-Pad: "+strings.Repeat("x", 16_000))
	apitest.WantWebhookProblem(t, tooLarge, problem.HeadersTooLarge, "headers too large")
}

func TestForwardedHandshake(t *testing.T) {
	t.Parallel()
	p := apitest.NewWebhookPair(t, api.FollowersRedirect)
	apitest.AddSource(t, []*fakenode.Node{p.Leader}, fsm.Source{Provider: "braintree"}, "public|private")
	w := apitest.Call(t, p.FollowerAPI, "GET", "/v1/t/demo/webhooks/braintree?bt_challenge=0123456789abcdef0123", "")
	apitest.CheckStatus(t, "handshake", w, 200)
	assert.HasPrefix(t, "body", w.Body.String(), "public|")
	assert.HasPrefix(t, "Content-Type", w.Header().Get("Content-Type"), "text/plain")
}
