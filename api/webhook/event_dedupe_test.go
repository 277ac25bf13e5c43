package webhook

import (
	"strings"
	"testing"

	"github.com/syllecta/syllecta/fsm"
)

// readAs reads a request whose ONE and TRY are replaced, in the body and in the headers.
func readAs(t *testing.T, setting fsm.Dedupe, provider, body string, pairs []string, one, try string) Event {
	t.Helper()
	r := strings.NewReplacer("ONE", one, "TRY", try)
	var replaced []string
	for _, text := range pairs {
		replaced = append(replaced, r.Replace(text))
	}
	s := anySigned(t, provider, r.Replace(body), replaced...)
	s.source.Dedupe = setting
	return acceptedEvents(t, s)[0]
}

func isRetry(a, b Event) bool { return a.ID == b.ID && a.Distinction == b.Distinction }

// TestSharedAndUnusedIDs changes the ONE in each request for another event, and each TRY for a retry.
func TestSharedAndUnusedIDs(t *testing.T) {
	t.Parallel()
	const unset, auto, content = fsm.DedupeUnset, fsm.DedupeAuto, fsm.DedupeContent
	for _, c := range []struct {
		setting        fsm.Dedupe
		provider, body string
		headers        []string
	}{
		{unset, "stripe", `{"id":"evt_00000000000000","type":"tONE","pending_webhooks":TRY}`, nil},
		{unset, "mailgun", `{"event-data":{"id":"A","timestamp":1521243339.873676,"event":"eONE"}}`, nil},
		{unset, "sendgrid", `[{"sg_event_id":"sg_event_id","event":"eONE"}]`, nil},
		{unset, "github", `{"installation":{"id":ONE}}`, headers("X-GitHub-Delivery", "d")},
		{unset, "slack", `{"event_id":"Ev1","api_app_id":"AONE","event_context":"TRY"}`, nil},
		{auto, "generic", `{"id":7,"state":ONE}`, nil},
		{auto, "generic", `{"ping":true}`, headers("Idempotency-Key", "kONE")},
		{auto, "shopify", `{"id":ONE}`, headers("X-Request-Id", "r")},
		{auto, "zendesk", `ticket ONE`, headers("X-Zendesk-Webhook-Invocation-Id", "1")},
		{auto, "zendesk", `{"id":"e","zendesk_event_version":"v","type":"tONE"}`, headers("X-Zendesk-Webhook-Invocation-Id", "TRY")},
		{auto, "zoom", `{"event":"e","download_token":"TRY","payload":{"object":{"session_id":"ONE"}}}`, nil},
		{auto, "meta", `{"object":"page","entry":[{"time":TRY,"changes":[{"field":"leadgen","value":{"leadgen_id":"ONE"}}]}]}`, nil},
		{auto, "meta", `{"object":"instagram","entry":[{"time":TRY,"changes":[{"field":"comments","value":{"id":"7","text":"ONE"}}]}]}`, nil},
		{auto, "meta", `{"object":"page","entry":[{"time":ONE,"changes":[{"field":"name","value":{"id":"7"}}]}]}`, nil},
		{content, "stripe", `{"id":"evt_1","data":ONE,"pending_webhooks":TRY}`, nil},
		{content, "twilio", `Body=ONE&RetryCount=TRY`, headers("I-Twilio-Idempotency-Token", "i")},
	} {
		read := func(setting fsm.Dedupe, one, try string) Event {
			return readAs(t, setting, c.provider, c.body, c.headers, one, try)
		}
		first := read(c.setting, "1", "1")
		if !isRetry(first, read(c.setting, "1", "2")) {
			t.Errorf("%s: %s: a retry is another event", c.provider, c.body)
		}
		if isRetry(first, read(c.setting, "2", "1")) {
			t.Errorf("%s: %s: another event is a duplicate", c.provider, c.body)
		}
		// The state machine finds a retry under another setting if one distinction begins with the other.
		longest, before := read(content, "1", "1"), read(unset, "1", "1")
		for _, setting := range []fsm.Dedupe{auto, fsm.DedupeID} {
			if e := read(setting, "1", "1"); e.ID != longest.ID || !strings.HasPrefix(longest.Distinction, e.Distinction) || e.Former != longest.Former {
				t.Errorf("%s: %s: a retry under %s is another event", c.provider, c.body, setting)
			}
		}
		if longest.Former != (fsm.FormerID{ID: before.ID, Distinction: before.Distinction}) &&
			(before.ID != longest.ID || !strings.HasPrefix(longest.Distinction, before.Distinction)) {
			t.Errorf("%s: %s: a retry after the first setting is another event", c.provider, c.body)
		}
	}
}

func TestQueryCountsUnlessTheIDIsPromised(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		provider, body string
		counts         bool
	}{
		{"stripe", `{"id":"evt_1"}`, false},
		{"telegram", `{"update_id":1}`, false},
		{"mailgun", `{"event-data":{"id":"A","timestamp":1}}`, false},
		{"stripe", `{}`, true},
		{"generic", `{"id":"1"}`, true},
		{"postmark", `{}`, true},
		{"braintree", `<notification><kind>check</kind></notification>`, true},
		{"discord", `{"type":1,"event":{}}`, true},
		{"adyen", `{"type":"merchant.updated"}`, true},
		{"zoom", `{"event":"e","event_ts":5,"payload":{"object":{"uuid":"u"}}}`, true},
	} {
		s := signed(t, c.provider, c.body)
		s.source.Dedupe = fsm.DedupeAuto
		at := func(query string) Event { return acceptedEvents(t, s.on("POST", "https://in.example/?"+query))[0] }
		if isRetry(at("order=1"), at("order=2")) == c.counts || !isRetry(at("a=1&b=2"), at("b=2&source=x&ticket=y&a=1")) {
			t.Errorf("%s: %s: the query should count: %v", c.provider, c.body, c.counts)
		}
	}
}
