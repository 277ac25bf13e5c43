package test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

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
	c := newCluster(t, 3, "--kek-file="+writeKEK(t), "--callback-allow-cidr=127.0.0.1/32")
	c.newTenant("acme", 0)
	c.admin(http.MethodPost, "/v1/admin/tenants/acme/sources", map[string]any{
		"provider": "generic", "callbackUrl": destination.URL, "secrets": []string{webhookSecret},
	}, new(json.RawMessage))
	for i := range 20 {
		c.sendWebhook(fmt.Sprint("bad", i), `{"ok":true}`)
	}
	pass := func(id string) {
		c.sendWebhook(id, `{"ok":true}`)
		eventually(t, id+" is delivered", func() bool {
			_, ok := delivered.Load(id)
			return ok
		})
	}
	pass("good1")
	c.leader().kill9()
	pass("good2")
}
