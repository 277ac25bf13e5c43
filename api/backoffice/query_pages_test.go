package backoffice_test

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/backoffice"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestNoAddressBreaksAPage requests each page without a query, with empty and wrong parameters, and with wrong ids in its path.
func TestNoAddressBreaksAPage(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	g, _ := withDestinations(t, "billing")
	sendWebhook(t, g, "evt_1")
	ids := strings.NewReplacer("{tenant}", "demo", "{slug}", "demo", "{event}", g.Events()[0].ID.String(), "{source}", "src_stripe_default",
		"{destination}", "billing", "{key}", g.Node.Directory().Keys(1)[0].PublicID, "{plan}", "starter", "{node}", "n1", "{$}", "", "{", "", "}", "")
	names := strings.Fields(`ask back before cleared cursor destination event find first id ignored in key lacks last made next now period
		plan prefix provider q replayed rolled saved scope since source state status stopped takenOver tenant toDestination
		type unmasked until who`)
	wrong, lastID := []string{"", "-1", "%2E%2E", "%FF%00"}, regexp.MustCompile(`(.*)\{\w+\}`)
	b, statuses := apitest.SignedIn(t, g.Server, fakenode.AdminToken), make(map[string]int)
	get := func(address string) int {
		if statuses[address] == 0 {
			g.Node.Advance(time.Second) // or a rate limit would respond in the page's place
			statuses[address] = b.Send("GET", ids.Replace(address), nil).Code
		}
		return statuses[address]
	}
	for _, pattern := range backoffice.Patterns() {
		path, ok := strings.CutPrefix(pattern, "GET ")
		if !ok {
			continue
		}
		for action := range backoffice.SourceActions {
			get(strings.Replace(path, "{action}", action, 1))
		}
		path = strings.Replace(path, "{action}", "remove-secret", 1)
		get(path + "?%zz;")
		for _, value := range wrong {
			get(lastID.ReplaceAllString(path, "${1}"+value))
			if get(path+"?"+strings.Join(names, "="+value+"&")+"="+value) != get(path) { // the refusal of one parameter hides the others
				for _, name := range names {
					get(path + "?" + name + "=" + value)
				}
			}
		}
	}
	for address, status := range statuses {
		if status >= 500 || status == 403 || status == 429 {
			t.Errorf("%s: %d", address, status)
		}
	}
	b.Want(b.Send("GET", "/backoffice/tenant/demo/plan", nil), 303)
}
