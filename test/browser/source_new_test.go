package browser

import (
	"fmt"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestRenamedSourceForListeners adds a source whose provider needs the webhook URL first.
func TestRenamedSourceForListeners(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	d := startDev(t)
	for name, script := range map[string]bool{"with-script": true, "without-script": false} {
		b := openTab(t, script)
		check := func(page, says string) {
			t.Helper()
			b.see(says)
			if script {
				b.checkPage(page, says)
			}
		}
		b.open(d.Nodes[0].URL + "/backoffice/t/demo/sources/new?provider=stripe")
		b.fill("key", d.adminToken)
		b.click("Sign in")
		b.click("Change name")
		check("source-name", "replace it with the new one")
		assert.MustGet(evaluate[string](b, fmt.Sprintf(`document.querySelector('#name').value = %q`, name)))
		b.click("Continue")
		url := "/v1/t/demo/webhooks/stripe?source=" + name
		check("source-renamed", url)

		b.fill("secret", stripeSecret)
		b.fill("callbackUrl", "listener")
		b.click("Add Stripe")
		check("source-for-listeners", "syllecta listen stripe/"+name+" --destination default --to URL --tenant demo")
		b.see(url)
	}
}
