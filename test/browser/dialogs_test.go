package browser

import (
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestLockIsTakenOverUnderTheDialog lets the page refresh, so that it shows the new holder behind the open dialog.
func TestLockIsTakenOverUnderTheDialog(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	ctx := t.Context()
	b := openTab(t, true)
	d := startDev(t)
	b.signIn(d)
	claim := types.Claim{Scope: "orders", Key: "order-1", Owner: "worker-a", LockMs: new(int64(0))}
	first := assert.MustGet(d.demo.ClaimRecord(ctx, claim))
	record := func() *types.RecordState {
		return assert.MustGet(d.demo.Record(ctx, types.RecordQuery{Scope: claim.Scope, Key: claim.Key}))
	}

	b.open(d.Nodes[0].URL + "/backoffice/t/demo/record?scope=orders&key=order-1")
	b.click("Delete lock")
	b.see("Holder: worker-a")
	b.photograph("delete-lock")

	shorten := types.HeldLock{Scope: claim.Scope, Key: claim.Key, Token: first.Token, LockMs: new(int64(shortLeaseMs))}
	assert.MustGet(d.demo.RenewLock(ctx, shorten))
	claim.Owner = "worker-b"
	testcluster.Eventually(t, "the lock is taken over", func() bool { return assert.MustGet(d.demo.ClaimRecord(ctx, claim)).Locked })

	// Polls pause under a modal dialog. One that began just before the dialog opened would refresh the page in the same way.
	b.await(`htmx.ajax('GET', main.getAttribute('hx-get'), {target: '#main', swap: 'outerMorph', headers: {'Syllecta-Poll': 'main'}}), true`)
	b.await(`document.querySelector('#main').textContent.includes('worker-b')`)
	b.see("Holder: worker-a")

	b.click("Delete lock")
	b.checkPage("delete-lock-refused", "That holder no longer holds the lock")
	b.await(`document.querySelector('#ask button') === null`)
	assert.Equal(t, "holder", record().Owner, "worker-b")

	b.click("Close")
	b.await(`document.querySelector('#ask') === null`)
	b.click("Delete lock")
	b.see("Holder: worker-b")
	b.click("Delete lock")
	b.see("Lock released.")
	assert.Equal(t, "state", record().State, "absent")
}

func TestDestinationIsReplacedUnderTheDialog(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	ctx := t.Context()
	b := openTab(t, true)
	d := startDev(t)
	b.signIn(d)
	source := assert.MustGet(d.demo.CreateSource(ctx, types.NewSource{Provider: "stripe", Secrets: []string{stripeSecret}}))
	billing := types.NewDestination{Name: "billing", DestinationSettings: types.DestinationSettings{CallbackURL: new("listener")}}
	assert.MustGet(d.demo.CreateDestination(ctx, source.ID, billing))

	b.open(d.Nodes[0].URL + "/backoffice/t/demo/sources/" + source.ID + "/destinations/billing")
	b.click("Remove")
	b.see("Type billing to confirm")
	b.fill("name", "billing")
	assert.MustGet(d.demo.DeleteDestination(ctx, source.ID, "billing"))
	assert.MustGet(d.demo.CreateDestination(ctx, source.ID, billing))
	b.click("Remove destination")
	b.checkPage("destination-replaced", "was changed or replaced in the meantime")

	b.click("Back")
	b.see("Signing secret")
	assert.Equal(t, "destinations", len(assert.MustGet(d.demo.Source(ctx, source.ID, types.SourceQuery{})).Destinations), 2)

	b.open(d.Nodes[0].URL + "/backoffice/audit")
	b.checkPage("audit-details", "callbackUrl: listener")
}
