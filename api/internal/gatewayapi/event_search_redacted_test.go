package gatewayapi_test

import (
	"html"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/api/webhook/redact"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// deliverRedacted adds a delivered event, of which only a redacted copy is stored.
func deliverRedacted(t *testing.T, n *apitest.EventNode, id, payload string) {
	t.Helper()
	key := apitest.Must[envelope.DataKey](t)(n.Server.Gateway.Vault.DataKey("ten_1", []byte(n.Directory().Tenant(1).DataKey)))
	plain, err := webhook.EncodeStored(webhook.Stored{
		Headers: http.Header{"X-Shop": {"acme"}, "X-User": {redact.Redacted}}, Payload: redact.JSON([]byte(payload)),
	})
	assert.Must(t, err)
	sealed := key.Seal("event/src_s", plain)
	e := n.Apply(fsm.AcceptEvent{Tenant: 1, Source: n.Directory().Source(1, "src_s").ID, Nonce: 9, ProviderID: id, Payload: sealed})[0].Event
	delivered := n.Apply(fsm.ReportAttempt{
		Tenant: 1, Event: e.ID, Number: 1, Attempt: fsm.Attempt{StatusCode: 200}, Result: fsm.DeliverySucceeded,
		SetPayload: true, Form: fsm.PayloadPartial, Payload: sealed,
	})[0].Event
	assert.MustEqual(t, "the stored form", delivered.Form, fsm.PayloadPartial)
}

// TestSearchCountsRedactedEvents also checks that the note is unchanged, because it gives the reason for unreadable payloads.
func TestSearchCountsRedactedEvents(t *testing.T) {
	t.Parallel()
	n := newPayloadNode(t, `{"email":"ann@example.com","note":"[redacted]"}`)
	page := func(query string) types.FoundEvents {
		_, pages := search(t, n, "ann@example.com", query)
		return pages[0]
	}
	before := page("")
	assert.Equal(t, "the count for a payload that is only masked", before.Redacted, 0)

	deliverRedacted(t, n, "harmless", `{"order":7}`)
	assert.Equal(t, "the count if the redaction removed nothing", page("").Redacted, 0)

	deliverRedacted(t, n, "ann", `{"name":"Ann Lee","email":"ann@example.com"}`)
	assert.Equal(t, "the count if it removed an address", page("").Redacted, 1)
	assert.Equal(t, "the note", page("").Note, before.Note)

	assert.Equal(t, "the count for a redacted header", page("&header=X-User").Redacted, 2)
	assert.Equal(t, "the count for a complete header", page("&header=X-Shop").Redacted, 0)
}

// TestSearchPageRemembersRedactedPayloads meets the only redacted payload in the first step, and unreadable ones in the last.
func TestSearchPageRemembersRedactedPayloads(t *testing.T) {
	t.Parallel()
	n := newPayloadNode(t, slices.Repeat([]string{`{}`}, 200)...)
	b := apitest.SignedIn(t, n.Server, n.Key)
	const remark = "from 1 event. Search for a name or a customer id instead."
	const first = apitest.DemoPage + "/search?q=ann%40example.com"
	assert.Equal(t, "a remark without a redacted payload", strings.Contains(b.Send("GET", first, nil).Body.String(), "has removed"), false)

	deliverRedacted(t, n, "ann", `{"name":"Ann Lee","email":"ann@example.com"}`)
	w := b.Send("GET", first, nil)
	b.Want(w, 200, remark)
	link := regexp.MustCompile(`href="([^"]+)">Load more<`).FindStringSubmatch(w.Body.String())
	assert.MustEqual(t, "the page has a next step", link != nil, true)
	w = b.Send("GET", apitest.DemoPage+"/search"+html.UnescapeString(link[1]), nil)
	b.Want(w, 200, "back to the oldest event", "4 payloads could not be searched: ", remark)
}

func TestSearchSkipsNumbersCoordinatesAndElements(t *testing.T) {
	t.Parallel()
	n := newPayloadNode(t,
		`{"messaging_product":"whatsapp","messages":[{"from":"4915550123","id":"wamid.A"}]}`,
		`{"WaId":"4915550124"}`,
		`{"shipping_address":{"latitude":45.41634}}`,
		`"<notification><token>7fk2xq</token><email>ann@example.com</email><id>txn_9</id></notification>"`,
		`{"messaging_product":"whatsapp","message_echoes":[{"to":"4915550125"}]}`,
		`"<parameter name='password'>hunter2</parameter>"`)
	for text, want := range map[string]string{
		"4915550123": "", "4915550124": "", "45.41634": "", "7fk2xq": "", "ann@": "", "wamid.A": "0", "txn_9": "3",
		"4915550125": "", "hunter2": "",
	} {
		for _, query := range []string{"", "&raw=true"} {
			got, _ := search(t, n, text, query)
			assert.Equal(t, "events with "+text+query, got, want)
		}
	}
}
