package clients

import (
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
)

var onlySession = []string{oneSession}

// sessionCases are the stories of the recipe with one Checkout Session per order.
var sessionCases = []paymentCase{
	{"a decline, and another card on the same page", onlySession, func(c *customer) {
		c.finish(unpaid)
		c.submit(c.openTab("declined"), false)
		c.finish(unpaid)
		c.submit(c.openTab("visa"), true)
		c.finish(paid)
		c.click("visa", paid)
	}},
	{"the webhook and the return page at once", onlySession, func(c *customer) {
		c.submit(c.openTab("visa"), true)
		webhook := c.request("")
		webhook.IsReturn = true
		resume := c.holdAt(&c.backend.gates, "receipt", webhook)
		returnPage := make(chan clickResult, 1)
		go func() { returnPage <- c.payer.post(c.t.Context(), webhook) }()
		c.wantWaiting(returnPage)
		resume(paid)
		c.check(<-returnPage, paid)
	}},
	{"two tabs", onlySession, func(c *customer) {
		first := c.openTab("visa")
		second := c.openTab("visa")
		c.submit(first, true)
		c.submit(second, false)
		c.finish(paid)
	}},
	{"two first clicks", onlySession, func(c *customer) {
		resume := c.holdAt(&c.backend.gates, "replaceSession", c.request(c.card("visa")))
		c.submit(c.openTab("visa"), true)
		resume(paid) // the slow click must not show the session that it has created
	}},
	{"two first clicks with different amounts", onlySession, func(c *customer) {
		resume := c.holdAt(&c.backend.gates, "replaceSession", c.request(c.card("visa")))
		c.amount = 9000
		current := c.openTab("visa")
		resume(failed)
		c.submit(current, true)
		c.finish(paid)
	}},
	{"a changed amount, and the old tab", onlySession, func(c *customer) {
		old := c.openTab("visa")
		c.amount = 9000
		current := c.openTab("visa")
		c.submit(old, false)
		c.submit(current, true)
		c.finish(paid)
		c.wantCharge(9000)
	}},
	{"a payment just before the session is replaced", onlySession, func(c *customer) {
		old := c.openTab("visa")
		c.amount = 9000
		resume := c.holdAt(&c.stripe.gates, "expire", c.request(c.card("visa")))
		c.submit(old, true)
		resume(failed)
		c.click("visa", wrongAmount)
		c.wantBookings(0)
		c.amount = firstAmount // a person corrects the order
		c.finish(paid)
	}},
	{"an expired session", onlySession, func(c *customer) {
		c.stripe.timeOut(c.openTab("visa").session)
		c.finish(unpaid)
		c.submit(c.openTab("visa"), true)
		c.finish(paid)
	}},
	{"a bank debit", onlySession, func(c *customer) {
		c.submit(c.openTab("debit"), true)
		c.finish(unpaid) // checkout.session.completed
		c.click("visa", unpaid)
		c.wantBookings(0)
		c.stripe.settle(c.order)
		c.finish(paid) // checkout.session.async_payment_succeeded
	}},
	{"a bank debit that fails", onlySession, func(c *customer) {
		c.submit(c.openTab("debit"), true)
		c.stripe.move(c.order, "processing", "requires_payment_method")
		c.finish(unpaid)
		c.submit(c.openTab("visa"), true)
		c.finish(paid)
	}},
	{"a webhook after the record has expired", onlySession, func(c *customer) {
		c.submit(c.openTab("visa"), true)
		c.finish(paid)
		_, err := c.DeleteRecord(c.t.Context(), types.RecordName{Scope: "fulfill-order", Key: c.order})
		assert.Must(c.t, err)
		c.finish(paid)
	}},
}

// tab is the page of a Checkout Session in the customer's browser, with the card that the customer has entered.
type tab struct{ session, card string }

// openTab makes a click that must lead to an open session.
func (c *customer) openTab(kind string) tab {
	c.t.Helper()
	card := c.card(kind)
	got := c.payer.post(c.t.Context(), c.request(card))
	c.check(got, redirected)
	return tab{session: got.Detail, card: card}
}

func (c *customer) submit(page tab, wantComplete bool) {
	c.t.Helper()
	if got := c.stripe.submitPage(page.session, page.card); got != wantComplete {
		c.t.Fatalf("the card %s has completed the session: got %t, want %t", page.card, got, wantComplete)
	}
}

// wantWaiting gives a wrong payer the time to respond. A right one does not depend on this time.
func (c *customer) wantWaiting(result <-chan clickResult) {
	c.t.Helper()
	select {
	case got := <-result:
		c.t.Fatalf("got %s (%s), want the call to wait", got.Result, got.Detail)
	case <-time.After(3 * time.Second):
	}
}
