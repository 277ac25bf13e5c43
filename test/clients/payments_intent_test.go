package clients

import (
	"slices"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
)

var onlyIntent = []string{oneIntent}

// intentCases are further stories for the recipe with one PaymentIntent per order.
var intentCases = []paymentCase{
	{"a 429, then another card and amount", []string{oneIntent, reconciles, atMostOnce}, func(c *customer) {
		c.clickInto(rateLimit, "visa", failed)
		c.amount = 400
		c.click("visa", paid)
		c.wantCharge(400)
	}},
	{"a 429, then the return page", onlyIntent, func(c *customer) {
		c.clickInto(rateLimit, "visa", failed)
		c.finish(unpaid)
		c.click("visa", paid)
	}},
	{"no card token", onlyIntent, func(c *customer) {
		c.check(c.payer.post(c.t.Context(), c.request("")), refused)
		c.click("visa", paid)
	}},
	{"a deleted customer", onlyIntent, func(c *customer) {
		c.account = "_deleted"
		c.click("visa", failed)
		c.account = ""
		c.click("visa", paid)
	}},
	{"an amount below the minimum", onlyIntent, func(c *customer) {
		c.amount = 49
		c.click("visa", failed)
		c.amount = 50
		c.click("visa", paid)
	}},
	{"a 500 that does not charge", onlyIntent, func(c *customer) {
		c.clickInto(earlyServerError, "visa", failed)
		c.click("visa", paid)
	}},
	{"a 500 that charges", onlyIntent, func(c *customer) {
		c.clickInto(serverError, "visa", paid)
	}},
	{"a kill, and no wait", onlyIntent, func(c *customer) {
		c.clickAndKillPayer("visa")
		c.click("visa", paid)
	}},
	{"a closed tab, and the webhook", onlyIntent, func(c *customer) {
		c.clickAndCloseTab("visa")
		c.finish(paid)
	}},
	{"a reset after the charge", onlyIntent, func(c *customer) {
		c.clickInto(reset, "visa", failed)
		c.click("visa", paid)
	}},
	{"a guest", onlyIntent, func(c *customer) {
		c.isGuest = true
		c.click("declined", refused)
		first := c.backend.row(c.order).IntentID
		c.check(c.payer.post(c.t.Context(), c.request(c.card("visa"))), paid)
		if got := c.backend.row(c.order).IntentID; got != first {
			c.t.Errorf("the order has the intent %s, want %s", got, first)
		}
	}},
	{"a guest who signs in to use a saved card", onlyIntent, func(c *customer) {
		c.isGuest = true
		c.click("declined", refused)
		c.isGuest = false
		c.stripe.topUp(c.order)
		c.click("saved", paid)
	}},
	{"two first clicks", onlyIntent, func(c *customer) {
		resume := c.holdAt(&c.backend.gates, "replace", c.request(c.card("visa")))
		c.click("visa", paid)
		resume(paid)
	}},
	{"two first clicks with different amounts", onlyIntent, func(c *customer) {
		resume := c.holdAt(&c.backend.gates, "replace", c.request(c.card("visa")))
		c.amount = 9000
		c.click("declined", refused)
		resume(failed) // the slow click must not replace the intent of the new amount
		c.click("visa", paid)
		c.wantCharge(9000)
	}},
	{"a confirmation after another click has paid", onlyIntent, func(c *customer) {
		resume := c.holdAt(&c.stripe.gates, "confirm", c.request(c.card("visa")))
		c.click("visa", paid)
		resume(paid)
	}},
	{"two amounts, and the later click wins", onlyIntent, func(c *customer) {
		resume := c.holdAt(&c.stripe.gates, "confirm", c.request(c.card("visa")))
		c.amount = 9000
		c.click("declined", refused)
		resume(failed) // the first card must not be charged the second amount
		c.click("visa", paid)
		c.wantCharge(9000)
	}},
	{"two amounts, and the earlier click wins", onlyIntent, func(c *customer) {
		c.click("3ds", unfinished)
		c.amount = 9000
		resume := c.holdAt(&c.stripe.gates, "cancel", c.request(c.card("visa")))
		c.stripe.authenticate(c.order, "succeeded")
		resume(failed)
		c.click("visa", wrongAmount)
		c.wantCharge(firstAmount)
		c.wantBookings(0)
		c.amount = firstAmount // a person corrects the order
		c.finish(paid)
	}},
	{"a canceled intent", onlyIntent, func(c *customer) {
		c.click("declined", refused)
		c.stripe.move(c.order, "requires_payment_method", "canceled")
		c.clickAtOnce("visa", "visa", "visa")
	}},
	{"too many confirmations", onlyIntent, func(c *customer) {
		for range confirmationLimit {
			c.click("declined", refused)
		}
		c.click("visa", paid)
	}},
	{"a double click during 3-D Secure", onlyIntent, func(c *customer) {
		request := c.request(c.card("3ds"))
		c.check(c.payer.post(c.t.Context(), request), unfinished)
		c.check(c.payer.post(c.t.Context(), request), unfinished)
		c.finish(unpaid)
		c.stripe.authenticate(c.order, "succeeded")
		c.finish(paid)
	}},
	{"a bank debit, which lacks a mandate", onlyIntent, func(c *customer) {
		c.click("debit", failed)
		c.click("visa", paid)
	}},
	{"a payment that is processing", onlyIntent, func(c *customer) {
		c.click("slow", unfinished)
		c.click("visa", unfinished)
		c.finish(unpaid)
		c.wantUnmarked()
		c.stripe.settle(c.order)
		c.finish(paid)
	}},
	{"a payment that fails after processing", onlyIntent, func(c *customer) {
		c.click("slow", unfinished)
		c.stripe.move(c.order, "processing", "requires_payment_method")
		c.click("visa", paid)
	}},
	{"a webhook after the record has expired", onlyIntent, func(c *customer) {
		c.click("visa", paid)
		_, err := c.DeleteRecord(c.t.Context(), types.RecordName{Scope: "fulfill-order", Key: c.order})
		assert.Must(c.t, err)
		c.finish(paid)
	}},
	{"a kill during fulfillment", onlyIntent, func(c *customer) {
		doomed := c.startPayer(c.t)
		survivor := c.payer
		c.payer = doomed
		resume := c.holdAt(&c.backend.gates, "fulfilled", c.request(c.card("visa")))
		assert.Must(c.t, doomed.Kill())
		c.payer = survivor
		c.keepClicking()
		resume("no response")
		c.wantBookings(2) // with the same reference
		c.hasRepeatedWork = true
	}},
}

// holdAt sends a request that stops at an operation. The returned function lets the request continue, and checks its result.
func (c *customer) holdAt(g *gates, operation string, request click) (resume func(want string)) {
	c.t.Helper()
	stop := g.hold(c.order, operation)
	result := make(chan clickResult, 1)
	p := c.payer
	go func() { result <- p.post(c.t.Context(), request) }()
	receive(c.t, "the operation "+operation, stop.reached)
	return func(want string) {
		c.t.Helper()
		close(stop.opened)
		c.check(<-result, want)
	}
}

func (c *customer) wantBookings(want int) {
	c.t.Helper()
	if got := c.backend.row(c.order).bookings; got != want {
		c.t.Errorf("the carrier got %d bookings, want %d", got, want)
	}
}

func (c *customer) wantFulfilled() {
	c.t.Helper()
	row := c.backend.row(c.order)
	if row.TrackingNumber == "" {
		c.t.Error("the order has no tracking number")
	}
	if c.hasRepeatedWork {
		return
	}
	c.wantBookings(1)
	if row.receipts != 1 {
		c.t.Errorf("the customer got %d receipts, want 1", row.receipts)
	}
}

// wantApproved checks that one click had both the card and the amount of the charge, and that the customer had not replaced them.
func (c *customer) wantApproved(charge stripePayment) {
	c.t.Helper()
	charged := offer{charge.card, charge.Amount}
	if !slices.Contains(c.offers, charged) {
		c.t.Errorf("no click had the charged card and amount %v", charged)
	}
	if c.replaced[charged] {
		c.t.Errorf("the customer had replaced the charged card and amount %v", charged)
	}
}
