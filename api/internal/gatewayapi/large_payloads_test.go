package gatewayapi_test

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestBodiesOfOneMiBAreShownUnasked: only a larger body needs large=true.
func TestBodiesOfOneMiBAreShownUnasked(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	g := apitest.NewGateway(t, nil)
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
		what := fmt.Sprintf("body %d", i)
		if !assert.NoError(t, what, err) {
			continue
		}
		assert.Equal(t, what+": PayloadError", e.PayloadError, "")
		if want := g.Stored(t, stored).Payload; string(e.Payload) != string(want) {
			t.Errorf("%s: Payload = %.40s (%d bytes), want %.40s (%d bytes)", what, e.Payload, len(e.Payload), want, len(want))
		}
		assert.AtMost(t, what+": stored bytes", len(stored.Payload), len(body)/2)
	}
}
