package gatewayapi_test

import (
	"testing"

	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/api/webhook/delivery"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestAnswerShowsTheURLOnlyToThoseWhoMaySeeIt(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ url, answer, forReaders string }{
		{"https://shop.example/hooks/canary", "Cannot POST /hooks/canary", "Cannot POST /[redacted]"},
		{"https://shop.example/in?code=Xk3/9fQ2b==", "no /in?code=Xk3/9fQ2b==", "no /in?[redacted]"},
		{"https://shop.example/payments/payments-canary", "no payments-canary", "no [redacted]"},
		{"https://shop.example/hooks/canary123", "Cannot POST /hook/canary123", "Cannot POST /hook/[redacted]"}, // an earlier URL
		{"https://shop.example/canary123/", "Location: https://shop.example/canary123", "Location: https://shop.example/[redacted]"},
		{"https://shop.example/hooks/can%20ary", `no \/hooks\/can%20ary`, `no \/hooks\/[redacted]`},
		{"https://shop.example/in?a=1&t=canary123", "no /in?a=1&amp;t=canary123", "no /in?a=1&amp;t=[redacted]"},
		{"https://shop.example/in", "see /index.html", "see /index.html"},
		{"https://shop.example/", "see /index.html", "see /index.html"},
	} {
		n, e := apitest.NewSealedNode(t, webhook.Stored{Payload: []byte("{}")})
		source := *n.Directory().SourceByID(e.Source)
		source.CallbackURL = c.url
		n.Apply(fsm.PutSource{Source: source, IfRevision: source.Revision})
		tenant := n.Directory().Tenant(1)
		key := apitest.Must[envelope.DataKey](t)(n.Server.Gateway.Vault.DataKey(tenant.PublicID, []byte(tenant.DataKey)))
		sealed := key.Seal(delivery.AnswerPurpose(e.ID), []byte(c.answer))
		n.Report(e, fsm.Attempt{StatusCode: 404, Answer: string(sealed)}, fsm.DeliveryFailed)

		answerFor := func(g *apitest.Gateway) string {
			return apitest.Ask[types.Event](t, g, "GET", "/v1/events/"+e.ID.String(), "").AttemptLog[0].Answer
		}
		writer := &apitest.Gateway{Node: n.Node, Server: n.Server, Key: n.Key}
		assert.Equal(t, c.url+" with webhooks:write", answerFor(writer), c.answer)
		assert.Equal(t, c.url+" with events:read", answerFor(withScope(t, writer, "events:read")), c.forReaders)
	}
}
