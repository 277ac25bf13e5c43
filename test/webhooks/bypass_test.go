package webhooks

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestGoodEventsPassBadOnes: the destination responds with 500 to twenty events, and the leader dies meanwhile. One
// attempt every half minute, for the oldest event, would not reach the good ones before the test gives up.
func TestGoodEventsPassBadOnes(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	var delivered sync.Map
	destination := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id := r.Header.Get("Syllecta-Event-Id")
		if strings.HasPrefix(id, "bad") {
			w.WriteHeader(http.StatusInternalServerError)
			return
		}
		delivered.Store(id, true)
	}))
	t.Cleanup(destination.Close)
	c := harness.NewCluster(t, 3, "--kek-file="+harness.WriteKEK(t), "--callback-allow-cidr=127.0.0.1/32")
	c.NewTenant("acme", 0)
	c.Admin(http.MethodPost, "/v1/admin/tenants/acme/sources", map[string]any{
		"provider": "generic", "callbackUrl": destination.URL, "secrets": []string{harness.WebhookSecret},
	}, new(json.RawMessage))
	for i := range 20 {
		sendWebhook(c, fmt.Sprint("bad", i), `{"ok":true}`)
	}
	pass := func(id string) {
		sendWebhook(c, id, `{"ok":true}`)
		testcluster.Eventually(t, id+" is delivered", func() bool {
			_, ok := delivered.Load(id)
			return ok
		})
	}
	pass("good1")
	c.Leader().Kill()
	pass("good2")
}
