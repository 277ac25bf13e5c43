package browser

import (
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

func TestDuplicatesArriveWhileTheirTabIsOpen(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	b := openTab(t, true)
	d := startDev(t)
	b.signIn(d)
	source := assert.MustGet(d.demo.CreateSource(t.Context(), types.NewSource{Provider: "stripe", Secrets: []string{stripeSecret}}))
	s := &shop{t: t, node: d.Nodes[0].URL, source: source}
	payment := stripeEvent("payment_intent.succeeded", "pi_", knownCustomer)
	s.send(payment)
	s.send(payment)

	b.open(d.Nodes[0].URL + "/backoffice/t/demo/events")
	b.see("Duplicates (cached)")
	b.click("Duplicates")
	b.see("stripe 1")
	s.send(payment)
	b.see("stripe 2")

	// Imitate a tenant that uses every provider.
	for _, p := range assert.MustGet(d.demo.Providers(t.Context())).Providers {
		b.await(`document.querySelector('.by-provider').insertAdjacentHTML('beforeend', '<a href="?">` + p.Name + ` <b>1,234</b></a>'), true`)
	}
	b.checkPage("duplicates", "By provider")
}
