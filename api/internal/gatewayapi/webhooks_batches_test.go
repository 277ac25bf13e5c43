package gatewayapi_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/gatewayapi"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

const metaSecret = "0123456789abcdef0123456789abcdef"

// postStatuses sends a WhatsApp batch, each of whose events repeats that many bytes.
func postStatuses(t *testing.T, g *apitest.Gateway, events, sharedBytes int, secret string) *httptest.ResponseRecorder {
	statuses := make([]string, events)
	for i := range statuses {
		statuses[i] = fmt.Sprintf(`{"id":"%d-%d","status":"sent"}`, events, i)
	}
	body := fmt.Sprintf(`{"object":"whatsapp_business_account","entry":[{"changes":[{"field":"messages","value":{"note":%q,"statuses":[%s]}}]}]}`,
		strings.Repeat("x", sharedBytes), strings.Join(statuses, ","))
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(body))
	return apitest.Call(t, g.Server, "POST", demoWebhooks+"meta", body, fmt.Sprintf("X-Hub-Signature-256: sha256=%x", mac.Sum(nil)))
}

func TestOnlyLargeBatchesWaitForEachOther(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, func(c *api.Config) { c.RequestTimeout = time.Second })
	g.AddSource(t, fsm.Source{Provider: "meta", Name: "default", CallbackURL: "https://a.example"}, metaSecret+"|token")
	slots := gatewayapi.BatchSlots(g.Server.Gateway)
	slots.Add(1, 8) // the tenant's half

	assert.Equal(t, "status of an ordinary batch", postStatuses(t, g, 3, 100, metaSecret).Code, 200)
	apitest.WantWebhookProblem(t, postStatuses(t, g, 100, 0, "forged"), problem.InvalidSignature, "invalid signature")
	apitest.WantWebhookProblem(t, postStatuses(t, g, 100, 0, metaSecret), problem.Busy, "busy")
	doc := apitest.WantWebhookProblem(t, postStatuses(t, g, 20, 30_000, metaSecret), problem.Busy, "busy")
	assert.Equal(t, "the refusal names its cause", strings.Contains(doc, "other large batches"), true)
	assert.Equal(t, "stored events", len(g.Events()), 3)

	slots.Add(1, -8)
	assert.Equal(t, "status of a large batch with a free slot", postStatuses(t, g, 65, 0, metaSecret).Code, 200)
	assert.Equal(t, "slots in use afterwards", slots.Held(), 0)
}
