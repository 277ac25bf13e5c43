package gatewayapi_test

import (
	"encoding/json"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestBodiesOfOneMiBAreShownUnasked: programs for 0.5.0 do not know large=true.
func TestBodiesOfOneMiBAreShownUnasked(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	g.Node.Apply(apitest.ToCompressingLevel)
	g.AddSource(t, fsm.Source{Provider: "stripe", Name: "raw", Raw: true}, apitest.Secret)
	const head, tail = `{"id":"e","type":"x","a":"`, `"}`
	for i, body := range []string{
		head + strings.Repeat("\xe9", apitest.WebhookBodyBytes-len(head+tail)) + tail,
		strings.Repeat("\xe9", apitest.WebhookBodyBytes),
		strings.Repeat("\x01", apitest.WebhookBodyBytes),
	} {
		apitest.WantBody(t, g.Post(t, apitest.StripeRoute+"?source=raw", body, "Content-Type: text/"+strings.Repeat("x", 8<<10)), 200, apitest.AcceptedReceipt)
		stored, w := g.Events()[i], httptest.NewRecorder()
		r := httptest.NewRequest("GET", "/v1/events/"+stored.ID.String(), nil)
		r.Header.Set("Authorization", "Bearer "+g.Key)
		g.Server.ServeHTTP(w, r)
		var e types.Event
		err := json.Unmarshal(w.Body.Bytes(), &e)
		if err != nil || e.PayloadError != "" || string(e.Payload) != string(g.Stored(t, stored).Payload) || len(stored.Payload) > len(body)/2 {
			t.Errorf("body %d, stored in %d bytes: %v, %.40s, %s", i, len(stored.Payload), err, e.Payload, e.PayloadError)
		}
	}
}
