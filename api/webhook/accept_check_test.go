package webhook

import "testing"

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
		if receipt, err := Accept(s.source, s.request); err != nil || !receipt.Handshake || len(receipt.Events) > 0 {
			t.Errorf("%s: got %+v, %v", name, receipt, err)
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
		if a := receipt.Response; err != nil || string(a.Body) != want || a.ContentType != "application/json" {
			t.Errorf("%s: got %+v, %v", s.name, a, err)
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
		if receipt, err := Accept(s.source, s.request); err != nil || receipt.Response.Status != 200 || len(receipt.Events) > 0 {
			t.Errorf("got %+v, %v", receipt, err)
		}
	}
	if receipt, err := Accept(token, post(ping, "X-Key", hush)); err != nil || len(receipt.Events) != 1 {
		t.Errorf("another sender's event: got %+v, %v", receipt, err)
	}
	sample{source: shop, request: post(ping + "&order=1")}.refused(t, "a longer form")
	sample{source: shop, request: post(ping, header, "AAAA")}.refused(t, "a wrong signature")
	sample{source: withSecret("generic", hush), request: post(ping)}.refused(t, "another sender")
}
