package webhook

import (
	"encoding/hex"
	"fmt"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

const adyenBatch = `{"live":"false","notificationItems":[%s,%s]}`

// adyenHMAC signs an item of adyenTestItem.
func adyenHMAC(eventCode, success string) string {
	key, err := hex.DecodeString(adyenTestKey)
	if err != nil {
		panic(err)
	}
	return macBase64(sha256New, string(key),
		"pspReference:originalReference:merchantAccount:reference:1000:EUR:"+eventCode+":"+success)
}

func TestAdyenBatch(t *testing.T) {
	t.Parallel()
	item := func(code, success string) string { return adyenTestItem(code, success, adyenHMAC(code, success)) }
	batch := func(a, b string) sample {
		return sample{source: withSecret("adyen", adyenTestKey), request: post(fmt.Sprintf(adyenBatch, a, b))}
	}
	s := batch(item("AUTHORISATION", "true"), item("NOTIFICATION_OF_CHARGEBACK", "true"))
	receipt, err := Accept(s.source, s.request)
	if err != nil || len(receipt.Events) != 2 {
		t.Fatalf("got %+v, %v", receipt, err)
	}
	assert.Equal(t, "response body", string(receipt.Response.Body), "[accepted]")
	assert.Equal(t, "status", receipt.Response.Status, 200)
	assert.HasPrefix(t, "content type", receipt.Response.ContentType, "text/plain")
	first, second := receipt.Events[0], receipt.Events[1]
	assert.Equal(t, "first id", first.ID, "pspReference/AUTHORISATION/true")
	assert.Equal(t, "first type", first.Type, "payment.authorized")
	assert.Equal(t, "first raw type", first.RawType, "AUTHORISATION")
	if second.ID != "pspReference/NOTIFICATION_OF_CHARGEBACK/true" || second.Type != "chargeback.opened" {
		t.Errorf("got %+v", second)
	}
	if !strings.HasPrefix(string(first.Payload), `{"pspReference":`) || first.OccurredAt.Format("15:04 MST") != "17:03 UTC" {
		t.Errorf("got payload %s, at %v", first.Payload, first.OccurredAt)
	}

	good := item("AUTHORISATION", "true")
	batch(good, adyenTestItem("CAPTURE", "true", "")).refused(t, "an item without a signature")
	batch(good, adyenTestItem("CAPTURE", "true", adyenHMAC("CAPTURE", "false"))).refused(t, "an item with another's signature")
	batch(good, strings.Replace(good, `"pspReference":"p`, `"pspReference":"x","pspReference":"p`, 1)).
		refused(t, "an item with two references")
	batch(good, `{}`).refused(t, "an empty item")
	batch(good, `7`).refused(t, "an item that is no object")
	for _, body := range []string{`{}`, `{"notificationItems":[]}`, `{"notificationItems":{}}`, `{"notificationItems":null}`, `[]`, ``} {
		sample{source: withSecret("adyen", adyenTestKey), request: post(body)}.refused(t, body)
	}

	mixed := batch(good, item("CAPTURE", "true"))
	mixed.source.Secrets = []string{"00ff", adyenTestKey, "ff00"}
	if !mixed.valid() {
		t.Error("refused with the secret in the middle")
	}
}

// TestAdyenEmptyFields: missing fields are signed as empty ones.
func TestAdyenEmptyFields(t *testing.T) {
	t.Parallel()
	key, err := hex.DecodeString(adyenTestKey)
	if err != nil {
		t.Fatal(err)
	}
	signature := macBase64(sha256New, string(key), "7914073381342284::TestMerchant:TestPayment-1407325143704:1130:EUR:AUTHORISATION:true")
	s := sample{source: withSecret("adyen", adyenTestKey), request: post(`{"notificationItems":[{"NotificationRequestItem":{` +
		`"pspReference":"7914073381342284","merchantAccountCode":"TestMerchant","merchantReference":"TestPayment-1407325143704",` +
		`"amount":{"value":1130,"currency":"EUR"},"eventCode":"AUTHORISATION","success":"true",` +
		`"additionalData":{"hmacSignature":"` + signature + `"}}}]}`)}
	if !s.valid() {
		t.Error("refused")
	}
}

func TestSendGridBatch(t *testing.T) {
	t.Parallel()
	s := vector(t, "SendGrid")
	receipt, err := Accept(s.source, s.request)
	if err != nil || len(receipt.Events) != 1 {
		t.Fatalf("got %+v, %v", receipt, err)
	}
	e := receipt.Events[0]
	assert.Equal(t, "id", e.ID, "ZHJvcC0xMDk5NDkxOS1MUnpYbF9OSFN0T0doUTRrb2ZTbV9BLTA")
	assert.Equal(t, "raw type", e.RawType, "dropped")
	assert.Equal(t, "occurred at", e.OccurredAt.Unix(), 1600112492)
	if string(e.Payload) != strings.TrimSuffix(sendgridBody[1:], "]\r\n") {
		t.Errorf("got %s", e.Payload)
	}
	s.request.Body = []byte(strings.TrimSuffix(sendgridBody, "\r\n"))
	s.refused(t, "the body without its line break")
}

func TestHubSpotBatch(t *testing.T) {
	t.Parallel()
	s := signed(t, "hubspot", `[ {"eventId":1,"portalId":2}, {"eventId":2,"portalId":2,"subscriptionType":"deal.creation"} ]`)
	receipt, err := Accept(s.source, s.request)
	assert.Must(t, err)
	assert.MustEqual(t, "events", len(receipt.Events), 2)
	assert.NotEqual(t, "first id", receipt.Events[0].ID, receipt.Events[1].ID)
	e := receipt.Events[1]
	assert.Equal(t, "second id", e.ID, "2//2//")
	assert.Equal(t, "second type", e.Type, "deal.creation")
	assert.Equal(t, "second payload", string(e.Payload), `{"eventId":2,"portalId":2,"subscriptionType":"deal.creation"}`)
	empty := signed(t, "hubspot", `[]`)
	if receipt, err := Accept(empty.source, empty.request); err != nil || len(receipt.Events) != 0 {
		t.Errorf("an empty batch: got %+v, %v", receipt, err)
	}
}

// TestHubSpotURL: a URL is tried unchanged, and with the escapes decoded that HubSpot decodes.
func TestHubSpotURL(t *testing.T) {
	t.Parallel()
	s := signed(t, "hubspot", `[]`)
	s.request.URL = "https://in.example/x?to=https%3A%2f%2Fb.example%40c&keep=%20%26"
	for _, url := range []string{s.request.URL, "https://in.example/x?to=https://b.example@c&keep=%20%26"} {
		s.request.Header.Set("X-HubSpot-Signature-v3", macBase64(sha256New, hush, "POST"+url+"[]1700000000000"))
		if !s.valid() {
			t.Errorf("refused a signature of %s", url)
		}
	}
	s.request.Header.Set("X-HubSpot-Signature-v3",
		macBase64(sha256New, hush, "POSThttps://in.example/x?to=https://b.example@c&keep= &[]1700000000000"))
	s.refused(t, "a URL that was decoded entirely")
}

// TestTwilioCallIDs: pressing the same key twice in a call gives two events, but a retry does not.
func TestTwilioCallIDs(t *testing.T) {
	t.Parallel()
	first := idOf(t, signed(t, "twilio", "CallSid=CA1&CallStatus=in-progress&Digits=1"))
	retry := idOf(t, signed(t, "twilio", "CallSid=CA1&CallStatus=in-progress&Digits=1"))
	second := idOf(t, signed(t, "twilio", "CallSid=CA1&CallStatus=in-progress&Digits=2"))
	if first != retry || first == second {
		t.Errorf("got the ids %q, %q and %q", first, retry, second)
	}
}
