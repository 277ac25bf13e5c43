//go:build npm

package signers

import (
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/webhook"
)

// testResigned has each library refuse a day-old webhook of the source, and accept it once it is signed with the application's secret.
func (n *node) testResigned(t *testing.T) {
	const url = "https://app.example/hooks"
	for provider, body := range map[string]string{
		"stripe":  `{"id":"evt_1","object":"event","type":"invoice.paid"}`,
		"slack":   `{"type":"event_callback","event_id":"evt_1","event":{"type":"message"}}`,
		"paddle":  `{"event_id":"evt_1","event_type":"transaction.paid"}`,
		"zoom":    `{"event":"user.created","payload":{"id":"evt_1"}}`,
		"svix":    `{"type":"user.created","data":{"id":"evt_1"}}`,
		"hubspot": `[{"eventId":1,"subscriptionType":"contact.creation","note":"evt_1"}]`,
		"linear":  `{"action":"create","type":"Issue","data":{"id":"evt_1"},"webhookTimestamp":1}`,
	} {
		t.Run(provider, func(t *testing.T) {
			r := webhook.Request{Method: "POST", URL: url, Header: map[string][]string{}, Body: []byte(body)}
			signed := func(secret string, at time.Time) call {
				r.ReceivedAt = at
				if _, err := webhook.Resign(webhook.Source{Provider: provider}, &r, secret, "msg_1"); err != nil {
					t.Fatal(err)
				}
				c := call{Library: provider, Secret: standardSecret, URL: url, Body: string(r.Body), Seconds: time.Now().Unix()}
				c.Headers = map[string]string{}
				for name := range r.Header {
					c.Headers[name] = r.Header.Get(name)
				}
				return c
			}
			if n.verifies(t, signed(rolledSecret, time.Now().Add(-24*time.Hour))) {
				t.Error("the library accepts the webhook as it arrived")
			}
			// Paddle's library allows only five seconds, which a busy machine can exceed.
			n.agrees(t, signed(standardSecret, time.Now().Add(30*time.Second)), "evt_1")
		})
	}
}
