package clients

import (
	"strings"
	"time"
)

var onlyLookup = []string{reconciles}

// These search lags are for stories in which the search shows each payment at once.
const (
	endlessLag = time.Hour // never passes during a story
	briefLag   = 5 * time.Second
)

// lookupCases are further stories for the recipe of docs/idempotency/reconcile.md.
var lookupCases = []paymentCase{
	// One click waits for 30 s, so these two stories fail with the default lease.
	{"a charge that is visible right after a 504", onlyLookup, func(c *customer) {
		c.useLags(0, endlessLag)
		c.click("declined", refused) // the charge is not the order's first payment
		c.clickInto(gatewayPage, "visa", failed)
		c.clickAndLogWait()
	}},
	{"a killed shop, and a visible charge", onlyLookup, func(c *customer) {
		c.useLags(0, endlessLag)
		c.clickAndKillPayer("visa")
		c.clickAndLogWait()
	}},
	{"a charge that is not visible yet", onlyLookup, func(c *customer) {
		c.useLags(endlessLag, endlessLag)
		c.clickInto(gatewayPage, "visa", failed)
		c.click("visa", searchMayLag)
		c.useLags(0, endlessLag)
		c.click("visa", paid)
	}},
	{"a lookup that ends after the search lag", onlyLookup, func(c *customer) {
		const lag = 30 * time.Second
		c.useLags(lag-briefLag, lag)
		c.clickInto(gatewayPage, "visa", failed)
		slow := c.stripe.hold(c.order, "search")
		request := c.request(c.card("visa"))
		result := make(chan clickResult, 1)
		go func() { result <- c.payer.post(c.t.Context(), request) }()
		receive(c.t, "the search", slow.reached)
		time.Sleep(lag)
		close(slow.opened)
		<-result // on a very busy machine, the search began late enough to find the charge
		c.keepClicking()
	}},
	{"a double click during 3-D Secure", onlyLookup, func(c *customer) {
		c.useLags(0, endlessLag)
		c.click("3ds", unfinished)
		c.click("3ds", searchMayLag)
		c.stripe.authenticate(c.order, "succeeded") // has no effect on a canceled payment
		c.click("visa", paid)
	}},
	{"a challenge that is approved between the lookup and the cancellation", onlyLookup, func(c *customer) {
		c.useLags(0, briefLag)
		c.click("3ds", unfinished)
		cancellation := c.stripe.hold(c.order, "cancel")
		go func() {
			select {
			case <-cancellation.reached:
				c.stripe.authenticate(c.order, "succeeded")
				close(cancellation.opened)
			case <-c.t.Context().Done():
			}
		}()
		c.clickAfterSearchLag("visa", failed)
		c.click("visa", paid)
	}},
	{"a pending payment that cannot be canceled", onlyLookup, func(c *customer) {
		c.useLags(0, briefLag)
		c.click("slow", failed) // charge returns the pending payment
		c.clickAfterSearchLag("visa", failed)
		c.stripe.settle(c.order)
		c.click("visa", paid)
	}},
	{"a 429 to a cancellation", onlyLookup, func(c *customer) {
		c.useLags(0, briefLag)
		c.click("3ds", unfinished)
		c.stripe.setFault(c.order, limitedCancel)
		c.clickAfterSearchLag("visa", failed)
		c.stripe.setFault(c.order, noFault)
		c.click("visa", paid)
		c.stripe.authenticate(c.order, "succeeded")
	}},
	{"several pending payments", onlyLookup, func(c *customer) {
		c.useLags(0, briefLag)
		c.click("declined", refused) // Stripe leaves this intent open
		c.click("3ds", unfinished)
		c.clickAfterSearchLag("visa", paid)
		c.stripe.authenticate(c.order, "succeeded")
	}},
	{"a second challenge has its own search lag", onlyLookup, func(c *customer) {
		const lag = 45 * time.Second // long enough for the next click, even on a busy machine
		c.useLags(0, lag)
		c.click("3ds", unfinished)
		c.clickAfterSearchLag("3ds", unfinished)
		c.click("visa", searchMayLag)
		c.stripe.authenticate(c.order, "succeeded")
		c.click("visa", paid)
	}},
	{"a search lag that is missing or not positive", onlyLookup, func(c *customer) {
		for _, lag := range []string{"", "0", "-1000", "NaN"} {
			request := c.request(c.card("visa"))
			request.SearchLagMs = lag
			got := c.payer.post(c.t.Context(), request)
			c.check(got, failed)
			if !strings.Contains(got.Detail, "the search lag must be positive") {
				c.t.Errorf("for the search lag %q, got the error %q, want one that names the search lag", lag, got.Detail)
			}
		}
		if got := len(c.stripe.charges(c.order)); got != 0 {
			c.t.Fatalf("got %d charges, want none", got)
		}
		c.click("visa", paid)
	}},
}

// useLags sets how long the search really misses the order's payments, and the search lag that the shop has chosen.
func (c *customer) useLags(actual, chosen time.Duration) {
	c.stripe.setSearchLag(c.order, actual)
	c.searchLag = chosen
}

// clickAfterSearchLag clicks until the search lag has passed, and checks the first other result.
func (c *customer) clickAfterSearchLag(kind, want string) {
	c.t.Helper()
	var got clickResult
	eventually(c.t, "the end of the search lag", func() bool {
		got = c.payer.post(c.t.Context(), c.request(c.card(kind)))
		return got.Result != searchMayLag
	})
	c.check(got, want)
}

// clickAndLogWait wants a single click to find the payment.
func (c *customer) clickAndLogWait() {
	c.t.Helper()
	start := time.Now()
	c.click("visa", paid)
	c.t.Logf("the customer waited %.1f s", time.Since(start).Seconds())
}
