package webhook

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
)

// mailgunSignature was computed by another program, with the key key-hush.
const mailgunSignature = "73ac1eb3daa3f2a94d10b091cf56241301fa6c480414355cfa800bd0051362e1"

// These samples are no part of allSamples, because nothing proves their bodies.
var (
	mailgunSample = sample{name: "Mailgun", source: withSecret("mailgun", "key-hush"), request: post(
		`{"signature":{"timestamp":"1700000000","token":"tok50","signature":"` + mailgunSignature + `"},"event-data":{"id":"a","timestamp":1.5}}`)}
	tokenSamples = []sample{
		{name: "Graph", source: withSecret("msgraph", hush), request: post(`{"value":[{"clientState":"hush"}]}`)},
		{name: "Postmark", source: withSecret("postmark", "u:p"), request: post(`{}`, "Authorization", "Basic dTpw")},
		{name: "Telegram", source: withSecret("telegram", hush), request: post(`{}`, "X-Telegram-Bot-Api-Secret-Token", hush)},
	}
)

func (s sample) replaced(old, with string) sample {
	s.request.Body = []byte(strings.Replace(string(s.request.Body), old, with, 1))
	return s
}

func eventsOf(t *testing.T, s sample) []Event {
	t.Helper()
	got, err := Accept(s.source, s.request)
	if err != nil {
		t.Fatalf("%s: %v", s.request.Body, err)
	}
	return got.Events
}

// sameEvent reports whether the second is a duplicate of the first.
func sameEvent(a, b Event) bool { return a.ID == b.ID && a.Distinction == b.Distinction }

func TestSendersNeedTheirSecret(t *testing.T) {
	t.Parallel()
	for _, s := range append(slices.Clone(tokenSamples), mailgunSample) {
		right, wrong := s.source.Secrets[0], otherSecret(s)
		if s.source.Secrets = []string{wrong, right, wrong}; !s.valid() || !LooksSigned(s.source, s.request) {
			t.Errorf("%s is refused", s.name)
		}
		sample{source: s.source, request: post("{}")}.refused(t, s.name+" without its proof")
		s.source.Secrets = []string{wrong}
		s.refused(t, s.name+" with another secret")
	}
}

func TestMailgun(t *testing.T) {
	t.Parallel()
	s := mailgunSample
	s.replaced("tok50", "tok51").refused(t, "another token")
	s.replaced("1700000000", "1700000001").refused(t, "another time")
	s.replaced(`0","token":"`, `","token":"0`).refused(t, "a digit moved into the token")
	s.replaced("73ac", "73ad").refused(t, "another signature")
	checkEdges(t, s, time.Unix(1_700_000_000, 0), 9*time.Hour)
	first := eventsOf(t, s)[0]
	for _, again := range []sample{
		s.replaced(`"1700000000"`, "1700000000"), s.replaced(`"signature":"`, `"signature":"00","parent-signature":"`),
	} {
		if !sameEvent(first, eventsOf(t, again)[0]) {
			t.Errorf("%s is another event", again.request.Body)
		}
	}
	if sameEvent(first, eventsOf(t, s.replaced("1.5", "90000.5"))[0]) {
		t.Error("the same id on another day is a duplicate")
	}
}

func TestMetaBatchesAreSplit(t *testing.T) {
	t.Parallel()
	const (
		message = `"messages":[{"id":"wamid.1","timestamp":"1700000000"}]`
		sent    = `{"id":"wamid.2","status":"sent"}`
		read    = `{"id":"wamid.2","status":"read"}`
	)
	body := func(value string) string {
		return `{"entry":[{"changes":[{"field":"messages","value":{"contacts":[1],` + value + `}}],"id":"7"}],"object":"wa"}`
	}
	alone := []string{body(message), body(`"statuses":[` + sent + `]`), body(`"statuses":[` + read + `]`)}
	var got []string
	for i, e := range eventsOf(t, signed(t, "meta", body(message+`,"statuses":[`+sent+","+read+`]`))) {
		got = append(got, e.ID+" "+e.Type)
		if string(e.Payload) != alone[i] || !sameEvent(e, eventsOf(t, signed(t, "meta", alone[i]))[0]) {
			t.Errorf("event %d is not what it would be alone: %s", i, e.Payload)
		}
	}
	if want := "[wamid.1 wa.messages wamid.2/sent wa.statuses.sent wamid.2/read wa.statuses.read]"; fmt.Sprint(got) != want {
		t.Errorf("got %v", got)
	}

	page := signed(t, "meta", `{"object":"page","entry":[{"time":1,"changes":[{"field":"feed"}]},{"time":2,"changes":[{"field":"feed"}]},`+
		`{"time":3,"messaging":[{"read":{}},{"message":{"mid":"m1"}}]},{"time":4,"messaging":[{"read":{}}]},7]}`)
	e := eventsOf(t, page)
	if assert.Equal(t, "events of the page", len(e), 6) {
		assert.Equal(t, "type of event 0", e[0].Type, "page.feed")
		assert.Equal(t, "events 0 and 1 are duplicates", sameEvent(e[0], e[1]), false)
		assert.Equal(t, "id of event 3", e[3].ID, "m1")
		assert.Equal(t, "type of event 3", e[3].Type, "page.messaging")
		assert.Equal(t, "events 2 and 4 are duplicates", sameEvent(e[2], e[4]), true)
	}

	huge := signed(t, "meta", `{"a":"`+strings.Repeat("a", 1<<19)+`","entry":[`+strings.Repeat("{},", 99)+`{}]}`)
	huge.request.Raw = true
	if _, err := Accept(huge.source, huge.request); !errors.Is(err, errBatchTooLarge) {
		t.Errorf("copies without end: %v", err)
	}
	s := signed(t, "meta", demoBody)
	s.request.Header.Set(metaScheme.header, "sha256="+macHex(sha256New, "verify", demoBody))
	s.refused(t, "signed with the verify token")
}

func TestGraphNotifications(t *testing.T) {
	t.Parallel()
	s := sample{source: Source{Provider: "msgraph", Secrets: []string{hush, "second"}}, request: post(`{"validationTokens":["jwt"],"value":[` +
		`{"clientState":"hush","id":"n1","subscriptionId":"s1","changeType":"created","subscriptionExpirationDateTime":"1"},` +
		`{"clientState":"second","changeType":"updated","resourceData":{"@odata.etag":"W/1"}},` +
		`{"clientState":"hush","changeType":"updated","resource":"me/drive/root"},{"clientState":"hush","lifecycleEvent":"missed"}]}`)}
	s.replaced(`"second"`, `"wrong"`).refused(t, "one wrong clientState")
	s.replaced(`"clientState":"second",`, ``).refused(t, "one missing clientState")
	sample{source: s.source, request: post(`{"value":[]}`)}.refused(t, "no notification")
	later := s.replaced(`DateTime":"1"`, `DateTime":"2"`)
	later.request.ReceivedAt = s.request.ReceivedAt.Add(time.Minute)
	first, again := eventsOf(t, s), eventsOf(t, later)
	for i, duplicate := range []bool{true, true, false, false} {
		if sameEvent(first[i], again[i]) != duplicate {
			t.Errorf("%s: a duplicate? Want %v", first[i].Payload, duplicate)
		}
	}
	if e := first[3]; e.Type != "missed" || string(e.Payload) != `{"validationTokens":["jwt"],"value":[{"lifecycleEvent":"missed"}]}` {
		t.Errorf("got %s: %s", e.Type, e.Payload)
	}
}

func TestEventsOfOnePostmarkMessageDiffer(t *testing.T) {
	t.Parallel()
	s := signed(t, "postmark", `{"RecordType":"Delivery","MessageID":"m","Recipient":"a@example.com"}`)
	if first := eventsOf(t, s)[0]; !sameEvent(first, eventsOf(t, s)[0]) || sameEvent(first, eventsOf(t, s.replaced("a@", "b@"))[0]) {
		t.Error("recipients are not told apart, or a retry is")
	}
}

func TestGraphEtagWithoutAVersion(t *testing.T) {
	t.Parallel()
	for etag, duplicate := range map[string]bool{"CQAAAA==": false, "DwAAAA==": false, "CQAAABYAAAB0c3Q1AAAAAA==": true} {
		s := sample{source: withSecret("msgraph", hush), request: post(
			`{"value":[{"clientState":"hush","changeType":"deleted","resourceData":{"@odata.etag":"W/\"` + etag + `\""}}]}`)}
		first := eventsOf(t, s)[0]
		if s.request.ReceivedAt = s.request.ReceivedAt.Add(time.Minute); sameEvent(first, eventsOf(t, s)[0]) != duplicate {
			t.Errorf("%s: a duplicate? Want %v", etag, duplicate)
		}
	}
}

func TestTelegramUpdatesWithOneIDDiffer(t *testing.T) {
	t.Parallel()
	s := signed(t, "telegram", `{"update_id":7,"message":{"text":"to one bot"}}`)
	if first := eventsOf(t, s)[0]; !sameEvent(first, eventsOf(t, s)[0]) || sameEvent(first, eventsOf(t, s.replaced("one", "another"))[0]) {
		t.Error("the updates of two bots are not told apart, or a retry is")
	}
}
