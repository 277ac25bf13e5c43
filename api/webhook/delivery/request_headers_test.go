package delivery

import (
	"encoding/base64"
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/webhook"
)

func TestTraceparentIsPassedOn(t *testing.T) {
	t.Parallel()
	const ids = "-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	for value, isPassed := range map[string]bool{
		"00" + ids:           true,
		"01" + ids + "-more": true,
		"00" + ids + "-more": false,
		"ff" + ids:           false,
		"00-00000000000000000000000000000000-b7ad6b7169203331-01": false,
		"00-0af7651916cd43dd8448eb211c80319c-0000000000000000-01": false,
		"00-0AF7651916CD43DD8448EB211C80319C-b7ad6b7169203331-01": false,
		"nonsense": false,
	} {
		r, _ := request(t, newDelivery(), webhook.Stored{Headers: http.Header{"Traceparent": {value}}, Payload: json.RawMessage(`{}`)})
		expect(t, value+" is passed on", r.Header.Get("Traceparent") == value, isPassed)
	}

	custom := http.Header{"Traceparent": {"custom"}}
	addTrace(custom, http.Header{"Traceparent": {"00" + ids}})
	expect(t, "a custom header", custom.Get("Traceparent"), "custom")
}

// A day after it arrived, the application's own check accepts a raw delivery, and our signature is still there.
func TestRawDeliveryIsSignedAfresh(t *testing.T) {
	t.Parallel()
	const secret = "whsec_11ee11ee11ee"
	for _, provider := range []string{"stripe", "standardwebhooks", "gitlab"} {
		sent, err := webhook.TestRequest(webhook.Source{Provider: provider, Secrets: []string{"whsec_00ff00ff00ff"}}, "1", "", noon)
		if err != nil {
			t.Fatal(err)
		}
		d := newDelivery()
		d.source.Provider, d.source.Raw = provider, true
		opened := decryptedEvent{
			stored: webhook.Stored{Headers: sent.Header, Raw: sent.Body}, signing: [][]byte{[]byte("our key")}, resignSecret: secret,
		}
		late := noon.Add(24 * time.Hour)
		r, err := d.request(t.Context(), opened, late, "agent")
		if err != nil {
			t.Fatal(err)
		}

		for _, verifier := range []webhook.Source{
			{Provider: provider, Secrets: []string{secret}},
			{Provider: "standardwebhooks", Secrets: []string{"whsec_" + base64.StdEncoding.EncodeToString([]byte("our key"))}},
		} {
			arrived := webhook.Request{Method: r.Method, Header: r.Header, Body: sent.Body, ReceivedAt: late}
			if _, err := webhook.Accept(verifier, arrived); err != nil {
				t.Errorf("%s: %v refuses the delivery: %v", provider, verifier.Secrets, err)
			}
		}
	}
}

func TestURLThatIsSignedAfreshHasTheQuery(t *testing.T) {
	t.Parallel()
	hubspot := webhook.Source{Provider: "hubspot", Secrets: []string{"secret"}}
	sent, err := webhook.TestRequest(hubspot, "1", "https://in.example/hook?portal=1", noon)
	if err != nil {
		t.Fatal(err)
	}
	receipt, err := webhook.Accept(hubspot, sent)
	if err != nil {
		t.Fatal(err)
	}
	d := newDelivery()
	d.source.Provider, d.source.Raw = "hubspot", true
	receipt.Query.AddTo(sent.Header)
	stored := webhook.Stored{Headers: sent.Header, Raw: sent.Body}
	r, err := d.request(t.Context(), decryptedEvent{stored: stored, resignSecret: "secret"}, noon, "agent")
	if err != nil {
		t.Fatal(err)
	}
	expect(t, "URL", r.URL.String(), "https://example.com/hooks?portal=1")
	_, err = webhook.Accept(hubspot, webhook.Request{Method: r.Method, URL: r.URL.String(), Header: r.Header, Body: sent.Body, ReceivedAt: noon})
	expect(t, "the application's error", err, nil)
}
