package browser

import (
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// longOwner is wider than the column of owners can become.
const longOwner = "checkout-service-7d9f8b6c5-x2k9q/5f0c2a9e"

// TestRecordTablesFitEveryWidth fills the tables of records with long values, and resizes the window in steps of one rem.
// The layouts change at whole rems, so this includes the narrowest window of each layout.
func TestRecordTablesFitEveryWidth(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	b := openTab(t, true)
	d := startDev(t)
	b.signIn(d)
	addWideRecords(t, d)

	// A key that is squeezed into a narrower column is unreadable, even if the page does not scroll.
	const minKeyWidth = 100
	for _, state := range []string{"blocked", "lapsed", "locked", "any"} {
		b.open(d.Nodes[0].URL + "/backoffice/t/demo/records?state=" + state)
		b.see("payout-")
		assert.MustGet(evaluate[bool](b, `paused = true`))
		for width := int64(320); width <= 1440; width += 16 {
			b.show(view{width, "light"})
			if got := assert.MustGet(evaluate[int64](b, `document.documentElement.scrollWidth`)); got > width {
				t.Errorf("%s, %d px: the page is %d px wide", state, width, got)
			}
			if got := assert.MustGet(evaluate[int64](b, `document.querySelector('td.key').offsetWidth`)); got < minKeyWidth {
				t.Errorf("%s, %d px: the key's column is %d px wide, want at least %d", state, width, got, minKeyWidth)
			}
		}
		b.photograph("records-wide-" + state)
	}
}

// Types often differ only in their last word, such as "failed" and "succeeded".
func TestEventTypesAreNotCutOff(t *testing.T) {
	t.Parallel()
	const eventType = "checkout.session.async_payment_failed"
	b := openTab(t, true)
	d := startDev(t)
	b.signIn(d)
	in := startIncident(t, d, nil, eventType)
	for _, name := range []string{strings.Repeat("long", 60), "invoice.paid", eventType} {
		in.sendAt(time.Now(), stripeEvent(name, "cs_", knownCustomer))
	}

	b.open(d.Nodes[0].URL + "/backoffice/t/demo/events")
	wantWholeTypes := func(widths ...int64) {
		t.Helper()
		for _, width := range widths {
			b.show(view{width, "light"})
			b.await(`[...document.querySelectorAll('#rows a.open')].filter(a => a.scrollWidth <= a.clientWidth).length === 3`)
			b.await(`document.documentElement.scrollWidth <= innerWidth`)
		}
	}
	wantWholeTypes(390, 768, 1360)
	b.click(eventType)
	b.see("Provider’s type")
	wantWholeTypes(1280, 1360, 1440)
	b.photograph("events-long-types")
}

// addWideRecords adds a blocked key, a lapsed lock, a held lock and a completed record with long keys and owners. Each lock but
// the first was taken over.
func addWideRecords(t *testing.T, d *dev) {
	claimOf := func(name string) types.Claim {
		return types.Claim{Scope: "payouts", Key: "payout-" + name + strings.Repeat("-0123456789abcdef", 3), Owner: longOwner + "a"}
	}
	blocked := claimOf("blocked")
	blocked.AtMostOnce = true
	blocked.LockMs = new(int64(shortLeaseMs))
	assert.MustGet(d.demo.ClaimRecord(t.Context(), blocked))
	takeOver(t, d.demo, claimOf("completed"), longOwner+"b", `{"status":"paid"}`)

	for name, leaseMs := range map[string]int64{"lapsed": shortLeaseMs, "held": 3_600_000} {
		claim := claimOf(name)
		claim.LockMs = new(int64(shortLeaseMs))
		assert.MustGet(d.demo.ClaimRecord(t.Context(), claim))
		claim.Owner = longOwner + "b"
		claim.LockMs = &leaseMs
		claim.Reconcile = true // has the longest text under "Waits for"
		testcluster.Eventually(t, "the lock is taken over", func() bool { return assert.MustGet(d.demo.ClaimRecord(t.Context(), claim)).Locked })
	}
	testcluster.Eventually(t, "the lock has lapsed", func() bool {
		return len(assert.MustGet(d.demo.Locks(t.Context(), types.LockQuery{State: "lapsed", Prefix: "payout-lapsed"})).Records) > 0
	})
}
