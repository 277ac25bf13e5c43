package webhook

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

func TestHandshakes(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name              string
		s                 sample
		status            int
		contentType, want string
	}{
		{"Slack", signed(t, "slack", `{"token":"Jhj5dZrV","challenge":"3eZbrw1aBm2rZgRNFdxV2595E9CY3gmdALWMmHkvFXO7tYXAYM8P",`+
			`"type":"url_verification"}`), 200, "text/plain", "3eZbrw1aBm2rZgRNFdxV2595E9CY3gmdALWMmHkvFXO7tYXAYM8P"},
		{"Zoom", signed(t, "zoom", `{"payload":{"plainToken":"qgg8vlvZRS6UYooatFL8Aw"},"event_ts":1654503849680,`+
			`"event":"endpoint.url_validation"}`), 200, "application/json", `{"plainToken":"qgg8vlvZRS6UYooatFL8Aw",` +
			`"encryptedToken":"36517668f50730dfc6247803d9cc2b23e89a05172ec38cd1797466a23164362a"}`},
		{"Discord interaction", signed(t, "discord", `{"type":1,"id":"1","application_id":"2"}`), 200, "application/json",
			`{"type":1}`},
		{"Discord event", signed(t, "discord", `{"version":1,"application_id":"1234560123453231555","type":0}`), 204, "", ""},
		{"Braintree", braintreeChallenge("integration_public_key|integration_private_key", "20f9f8ed05f77439fe955c977e4c8a53"), 200,
			"text/plain", "integration_public_key|" +
				macHex(sha1New, sha1Raw("integration_private_key"), "20f9f8ed05f77439fe955c977e4c8a53")},
	} {
		receipt, err := Accept(tt.s.source, tt.s.request)
		if !assert.NoError(t, tt.name, err) {
			continue
		}
		assert.Equal(t, tt.name+": handshake", receipt.Handshake, true)
		assert.Equal(t, tt.name+": events", len(receipt.Events), 0)
		assert.Equal(t, tt.name+": response is unset", receipt.Response.IsZero(), false)
		a := receipt.Response
		assert.Equal(t, tt.name+": status", a.Status, tt.status)
		assert.HasPrefix(t, tt.name+": content type", a.ContentType, tt.contentType)
		assert.Equal(t, tt.name+": body", string(a.Body), tt.want)
	}
}

// TestHandshakesAreVerified: signed handshakes get a response only if the provider sent them.
func TestHandshakesAreVerified(t *testing.T) {
	t.Parallel()
	for provider, body := range map[string]string{
		"slack":   `{"challenge":"x","type":"url_verification"}`,
		"zoom":    `{"payload":{"plainToken":"v0:1700000000:{}"},"event":"endpoint.url_validation"}`,
		"discord": `{"type":1}`,
	} {
		s := signed(t, provider, body)
		s.source.Secrets = []string{otherSecret(s)}
		s.refused(t, provider)
	}
}

// TestZoomRespondsWithTheMatchingSecret matters while secrets are rotated.
func TestZoomRespondsWithTheMatchingSecret(t *testing.T) {
	t.Parallel()
	s := signed(t, "zoom", `{"payload":{"plainToken":"token"},"event":"endpoint.url_validation"}`)
	for _, secrets := range [][]string{{hush, "other"}, {"other", hush}} {
		s.source.Secrets = secrets
		receipt, err := Accept(s.source, s.request)
		if err != nil || !strings.Contains(string(receipt.Response.Body), macHex(sha256New, hush, "token")) {
			t.Errorf("got %s, %v", receipt.Response.Body, err)
		}
	}
}

func braintreeChallenge(secret, challenge string) sample {
	s := sample{source: withSecret("braintree", secret), request: post("")}
	return s.on(http.MethodGet, "https://in.example/x?bt_challenge="+challenge)
}

func TestBraintreeChallengeWithAPastedSecret(t *testing.T) {
	t.Parallel()
	challenge := strings.Repeat("a", 20)
	plain, pasted := braintreeChallenge("pub|private", challenge), braintreeChallenge("\ufeffpub|private ", challenge)
	want, _ := Accept(plain.source, plain.request)
	if got, err := Accept(pasted.source, pasted.request); err != nil || string(got.Response.Body) != string(want.Response.Body) {
		t.Errorf("got %q, %v; want %q", got.Response.Body, err, want.Response.Body)
	}
}

// TestBraintreeChallengeSignsNoNotification: anybody can send a challenge, so the response must not be a valid
// signature of a notification.
func TestBraintreeChallengeSignsNoNotification(t *testing.T) {
	t.Parallel()
	const secret = "pub|private"
	for _, challenge := range []string{
		"", "abc", strings.Repeat("a", 19), strings.Repeat("a", 33), strings.Repeat("A", 20), strings.Repeat("g", 20),
		"PG5vdGlmaWNhdGlvbi8%2B%0A", strings.Repeat("a", 20) + "%0A", "%22" + strings.Repeat("a", 20),
		strings.Repeat("a", 20) + "&bt_challenge=" + strings.Repeat("b", 20),
	} {
		braintreeChallenge(secret, challenge).refused(t, challenge)
	}
	for _, n := range []int{20, 24, 28, 32} {
		challenge := strings.Repeat("a", n)
		s := braintreeChallenge(secret, challenge)
		receipt, err := Accept(s.source, s.request)
		if err != nil {
			t.Fatal(err)
		}
		signature := strings.Replace(string(receipt.Response.Body), "|", "%7C", 1)
		for _, end := range []string{"", "%0A", "%0A%0A"} {
			forged := sample{source: s.source, request: post("bt_signature=" + signature + "&bt_payload=" + challenge + end)}
			forged.refused(t, "a challenge passed off as a payload")
		}
	}
	posted := braintreeChallenge(secret, strings.Repeat("a", 20)).on(http.MethodPost, "https://in.example/x?bt_challenge="+strings.Repeat("a", 20))
	posted.refused(t, "a challenge that was posted")
	braintreeChallenge("private", strings.Repeat("a", 20)).refused(t, "a challenge without a public key")
}

func TestResponses(t *testing.T) {
	t.Parallel()
	s := vector(t, "Twilio docs")
	receipt, err := Accept(s.source, s.request)
	if assert.NoError(t, "Twilio", err) {
		assert.Equal(t, "Twilio: handshake", receipt.Handshake, false)
		assert.Equal(t, "Twilio: body", string(receipt.Response.Body), "<Response/>")
		assert.Equal(t, "Twilio: content type", receipt.Response.ContentType, "text/xml")
	}
	s = vector(t, "Stripe")
	if receipt, err = Accept(s.source, s.request); err != nil || !receipt.Response.IsZero() {
		t.Errorf("Stripe: got %+v, %v", receipt, err)
	}
	s = vector(t, "twilio-python, JSON")
	if receipt, err = Accept(s.source, s.request); err != nil || !strings.HasPrefix(receipt.Events[0].ID, "sha256:") {
		t.Errorf("Twilio's JSON without a token: got %v", err)
	}
	s.request.Header.Set("I-Twilio-Idempotency-Token", "i1")
	if receipt, err = Accept(s.source, s.request); err != nil || receipt.Events[0].ID != "i1" {
		t.Errorf("Twilio's JSON: got %+v, %v", receipt, err)
	}
}

func TestSpellingsDoNotCountAsSecrets(t *testing.T) {
	t.Parallel()
	s := sample{source: withSecret("github", hush)}
	s.source.Secrets = append(slices.Repeat([]string{hush}, MaxSecrets-1), "\ufeff\"other\" ")
	s.request = post(`{}`, "X-Hub-Signature-256", "sha256="+macHex(sha256New, hush, `{}`), "X-Github-Delivery", "1", "X-Github-Event", "push")
	if _, err := Accept(s.source, s.request); err != nil {
		t.Error(err)
	}
}

func zendeskTest(t *testing.T, secret string) sample {
	t.Helper()
	s := signed(t, "zendesk", `{"a":1}`, "X-Zendesk-Webhook-Invocation-Id", "1")
	s.request.Header.Set("X-Zendesk-Webhook-Signature", macBase64(sha256New, secret, `2023-11-14T22:13:20Z{"a":1}`))
	return s
}

func TestChecksHaveNoEvents(t *testing.T) {
	t.Parallel()
	withoutSecret := zendeskTest(t, zendeskTestSecret)
	withoutSecret.source.Secrets = nil
	for name, s := range map[string]sample{
		"Intercom":                  signed(t, "intercom", `{"type":"notification_event","id":null,"topic":"ping"}`),
		"Slack, signed":             signed(t, "slack", "ssl_check=1&token=abc"),
		"Zendesk":                   zendeskTest(t, zendeskTestSecret),
		"Zendesk, without a secret": withoutSecret,
	} {
		receipt, err := Accept(s.source, s.request)
		if assert.NoError(t, name, err) {
			assert.Equal(t, name+": handshake", receipt.Handshake, true)
			assert.Equal(t, name+": events", len(receipt.Events), 0)
		}
	}
}

func TestEventsAreNoChecks(t *testing.T) {
	t.Parallel()
	ownSecret := zendeskTest(t, zendeskTestSecret)
	ownSecret.source.Secrets = []string{zendeskTestSecret}
	for name, s := range map[string]sample{
		"Intercom's ping with an id": signed(t, "intercom", `{"id":"notif_1","topic":"ping"}`),
		"a message about ssl_check":  signed(t, "slack", `{"event_id":"Ev1","event":{"text":"a&ssl_check=1&b"}}`),
		"Zendesk's test secret":      ownSecret,
	} {
		if receipt, err := Accept(s.source, s.request); err != nil || len(receipt.Events) != 1 {
			t.Errorf("%s: got %+v, %v", name, receipt, err)
		}
	}
	zendeskTest(t, "another").refused(t, "Zendesk")
	sample{source: withSecret("slack", hush), request: post("ssl_check=1&command=%2Fship&trigger_id=1")}.refused(t, "a command")
	sample{source: withSecret("stripe", hush), request: post("ssl_check=1")}.refused(t, "another provider")
	sample{source: withSecret("intercom", hush), request: post(`{"id":null,"topic":"ping"}`)}.refused(t, "an unsigned ping")
}

func TestResponsesInJSON(t *testing.T) {
	t.Parallel()
	for want, s := range map[string]sample{
		"{}": signed(t, "twilio", "EventType=onMessageAdd&Body=hi", "I-Twilio-Idempotency-Token", "1"),
		"":   signed(t, "discord", `{"type":0}`),
	} {
		receipt, err := Accept(s.source, s.request)
		if assert.NoError(t, s.name, err) {
			assert.Equal(t, s.name+": body", string(receipt.Response.Body), want)
			assert.Equal(t, s.name+": content type", receipt.Response.ContentType, "application/json")
		}
	}
}

func TestWooCommerceChecksItsURL(t *testing.T) {
	t.Parallel()
	const ping, header = "webhook_id=7", "x-wc-webhook-signature"
	shop := Source{Provider: "generic", Secrets: []string{hush}, HMAC: &HMAC{Header: header, Encoding: "base64"}}
	token := Source{Provider: "generic", Secrets: []string{hush}, Token: &Token{Header: "X-Key"}}
	for _, s := range []sample{
		{source: shop, request: post(ping)}, {source: token, request: post(ping, "X-Key", hush, "User-Agent", "WooCommerce/9.0 Hookshot")},
	} {
		receipt, err := Accept(s.source, s.request)
		if assert.NoError(t, "ping", err) {
			assert.Equal(t, "status", receipt.Response.Status, 200)
			assert.Equal(t, "events", len(receipt.Events), 0)
		}
	}
	if receipt, err := Accept(token, post(ping, "X-Key", hush)); err != nil || len(receipt.Events) != 1 {
		t.Errorf("another sender's event: got %+v, %v", receipt, err)
	}
	sample{source: shop, request: post(ping + "&order=1")}.refused(t, "a longer form")
	sample{source: shop, request: post(ping, header, "AAAA")}.refused(t, "a wrong signature")
	sample{source: withSecret("generic", hush), request: post(ping)}.refused(t, "another sender")
}
