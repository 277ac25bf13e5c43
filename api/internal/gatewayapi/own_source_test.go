package gatewayapi_test

import (
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/fsm"
)

// TestOwnSource: the cluster's own events go where the tenant says, and nobody else's come in that way.
func TestOwnSource(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewSourceServer(t, n)
	for body, words := range map[string]string{
		`{"provider":"syllecta","secrets":["0123456789abcdef"]}`:           "secrets are not supported",
		`{"provider":"syllecta","name":"other"}`:                           "name: the syllecta source must be named default",
		`{"provider":"syllecta","options":{"toleranceSeconds":9}}`:         "options are not supported",
		`{"provider":"syllecta","callbackUrl":"ftp://shop.example/hooks"}`: "callbackUrl",
	} {
		if doc := apitest.WantProblem(t, apitest.Call(t, s, "POST", apitest.SourcesPath, body, apitest.AsTenant(key)), problem.InvalidField); !strings.Contains(doc, words) {
			t.Errorf("%s: %s", body, doc)
		}
	}
	made := apitest.MakeSource(t, s, key, `{"provider":"syllecta","callbackUrl":"https://shop.example/alerts"}`)
	if made.IngressPath != "" {
		t.Errorf("providers are pointed at %s", made.IngressPath)
	}
	apitest.WantProblem(t, apitest.Call(t, s, "POST", "/v1/t/demo/webhooks/syllecta", `{"id":"1"}`), problem.NotFound)

	apitest.Call(t, s, "PUT", "/v1/admin/plans/tiny", `{"monthlyClaims":1}`, apitest.AsAdmin)
	apitest.Call(t, s, "PATCH", "/v1/admin/tenants/demo", `{"plan":"tiny"}`, apitest.AsAdmin)
	apitest.Call(t, s, "POST", "/v1/record", apitest.ClaimOf(1), apitest.AsTenant(key))
	w := apitest.Call(t, s, "GET", "/v1/events?provider=syllecta", "", apitest.AsTenant(key))
	for _, words := range []string{`"type":"usage.claims.100_percent"`, `"status":"queued"`} {
		if !strings.Contains(w.Body.String(), words) {
			t.Errorf("no %s in %s", words, w.Body)
		}
	}
	if fsm.OwnProvider != "syllecta" {
		t.Error("the provider has another name")
	}
}
