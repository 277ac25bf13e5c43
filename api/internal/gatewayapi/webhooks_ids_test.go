package gatewayapi_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/gatewayapi"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/fsm"
)

// TestComposedIDs: reports of one name for two merchant accounts both arrive, and a retry does not, also across an upgrade.
func TestComposedIDs(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	s := g.AddSource(t, fsm.Source{Provider: "adyen"}, gatewayapi.AdyenKey)
	day := 0
	send := func(file, account string) {
		t.Helper()
		day++
		item := fmt.Sprintf(`{"pspReference":%q,"merchantAccountCode":%q,"eventCode":"REPORT_AVAILABLE","success":"true",`+
			`"eventDate":"2026-01-%02dT00:00:00Z","additionalData":{"hmacSignature":"?"}}`, file, account, day)
		signature, err := webhook.SignAdyen(gatewayapi.AdyenKey, []byte(item))
		if err != nil {
			t.Fatal(err)
		}
		body := `{"notificationItems":[{"NotificationRequestItem":` + strings.Replace(item, "?", signature, 1) + `}]}`
		apitest.WantBody(t, apitest.Call(t, g.Server, "POST", "/v1/t/demo/webhooks/adyen", body, "Content-Type: application/json"), 200, "[accepted]")
	}
	storeOldEvent(t, g, s, fsm.AcceptEvent{ProviderID: "old/REPORT_AVAILABLE/true"}, "") // release 0.4 stored no distinction
	send("old", "EU")
	for range 2 {
		send("new", "EU")
		send("new", "US")
	}
	got := ""
	for _, e := range g.Events() {
		got += fmt.Sprintln(e.ProviderID, e.Duplicates)
	}
	want := `^old/REPORT_AVAILABLE/true 1\nnew/REPORT_AVAILABLE/true 1\nnew/REPORT_AVAILABLE/true/[0-9a-f]{16} 1\n$`
	if !regexp.MustCompile(want).MatchString(got) {
		t.Errorf("got\n%s", got)
	}
}
