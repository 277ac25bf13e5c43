package browser

import (
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
)

// TestResolveABlockedKey follows the person on call, who has a tenant's key and starts at the overview.
func TestResolveABlockedKey(t *testing.T) {
	t.Parallel()
	b := openTab(t, true)
	d := startDev(t)
	payout := types.Claim{Scope: "payouts", Key: "payout-1", AtMostOnce: true, LockMs: new(int64(shortLeaseMs))}
	refund := payout
	refund.Scope = "refunds"
	refund.Key = "refund-1"
	assert.MustGet(d.demo.ClaimRecords(t.Context(), []types.Claim{payout, refund}))

	b.open(d.Nodes[0].URL + "/backoffice")
	b.fill("key", d.APIKey)
	b.click("Sign in")
	b.see("2 keys are blocked.")
	b.click("Blocked")
	b.see("refund-1")
	b.fill("scope", "payouts")
	b.click("Filter")
	b.see("1 matching key is blocked.")

	b.click("Allow retry")
	b.see("The next claim is rejected")
	b.see("Allow a retry of payout-1?")
	b.click("Allow retry")
	b.see("Lock released.")
	b.see("No blocked keys found in the scope payouts.")
	assert.Equal(t, "the retry gets the lock", assert.MustGet(d.demo.ClaimRecord(t.Context(), payout)).Locked, true)
}
