package browser

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

const handlerError = "column paid_at does not exist"

// incident is a shop whose handler fails for one event type until it is fixed. Its source has the default retry schedule.
type incident struct {
	shop
	clock       *pastClock
	failingType string
	fixed       atomic.Bool
	invoices    atomic.Int64 // that the handler has accepted
}

// TestRetryWhatFailedLastNight notices a failure, finds its cause, fixes the handler, retries, and sees the warnings end.
func TestRetryWhatFailedLastNight(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	b := openTab(t, true)
	d, clock := startDevInThePast(t, 110*time.Hour)
	in := startIncident(t, d, clock, "invoice.paid")
	in.sendInvoices(3) // these become dead letters
	in.runUntil(30 * time.Hour)
	in.sendInvoices(2)
	in.runUntil(10 * time.Hour)
	in.sendInvoices(4)
	in.runUntil(0)

	b.open(d.Nodes[0].URL + "/backoffice/t/demo")
	b.fill("key", d.adminToken)
	b.click("Sign in")
	b.see("6 events of type invoice.paid that have failed at least three times: the last response had status 500")
	b.see("3 events could not be delivered")
	b.checkOnPhone("retry-overview", ".stuck-links a")
	b.click("View the latest failure")
	b.see(handlerError)

	b.click("Sources")
	b.see("6 events are retrying.")
	b.click("stripe")
	b.see("that have failed at least three times")
	b.checkOnPhone("retry-source", ".stuck-links a")

	b.click("Overview")
	b.see("Needs attention")
	b.click("View queued events of this type")
	b.seeRows(6, `Retrying\s+500 · next `)
	b.show(view{pageWidth, "light"})
	b.publish(screenshot{file: "docs/images/backoffice-retrying.png", width: pageWidth, last: "#rows"})
	b.checkOnPhone("retry-queued", listControls)

	in.fixed.Store(true)
	b.pickTime("from", clock.now().Add(-16*time.Hour))
	b.pickTime("to", clock.now().Add(-2*time.Hour))
	b.awaitPoll() // which must keep what was picked
	b.click("Any time")
	b.click("Apply")
	b.seeRows(4, "Retrying")
	b.fill("type", "*")
	b.awaitPoll() // which must keep what was typed
	b.click("Filter")
	b.await(`new URLSearchParams(location.search).get('type').includes('*')`)
	b.seeRows(4, "Retrying")
	b.click("Retry all 4")
	b.see("Retry 4 queued events now?")
	b.see("The oldest is 10 h old.")
	b.checkOnPhone("retry-question", "dialog[open] button")
	b.click("Retry 4 events")
	b.see("Started a retry of 4 events.")
	in.awaitInvoices(4)

	b.await(`document.querySelector('[popovertarget=range]').click(), true`)
	b.click("Any time")
	b.seeRows(2, "Retrying")
	b.click("Retry all 2")
	b.see("The oldest is 30 h old.")
	b.click("Retry 2 events")
	b.see("Started a retry of 2 events.")
	in.awaitInvoices(6)

	b.awaitPoll()
	b.see("3 failed")
	b.click("Events")
	b.seeRows(3, "Failed")
	b.checkOnPhone("retry-failed", listControls)
	b.click("Replay all 3")
	b.see("The oldest is 4 days old.")
	b.click("Replay 3 events")
	b.see("3 events are queued for replay.")
	in.awaitInvoices(9)

	b.click("Overview")
	b.see("Duplicates stopped")
	b.await(`!/failed at least|could not be delivered/.test(document.body.innerText)`)
	b.click("Sources")
	b.see("Delivering")
}

func startIncident(t *testing.T, d *dev, clock *pastClock, failingType string) *incident {
	in := &incident{shop: shop{t: t, node: d.Nodes[0].URL, admin: d.admin.ForTenant("demo")}, clock: clock, failingType: failingType}
	service := httptest.NewServer(in)
	t.Cleanup(service.Close)
	in.source = assert.MustGet(in.admin.CreateSource(t.Context(), types.NewSource{
		Provider: "stripe", Secrets: []string{stripeSecret}, SourceSettings: types.SourceSettings{CallbackURL: &service.URL},
	}))
	return in
}

func (in *incident) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	switch {
	case !strings.Contains(string(body), in.failingType):
	case in.fixed.Load():
		in.invoices.Add(1)
	default:
		http.Error(w, handlerError, http.StatusInternalServerError)
	}
}

func (in *incident) sendInvoices(n int) {
	for range n {
		in.sendAt(in.clock.now(), stripeEvent("invoice.paid", "in_", knownCustomer))
	}
}

// runUntil moves the clock from one retry to the next, until it is the given time behind the present. It also runs the
// retries of the following minutes, so that none of them happens while the test looks at the pages.
func (in *incident) runUntil(behind time.Duration) {
	const calm = 10 * time.Minute
	for {
		next := in.awaitAttempts()
		isCalm := next.IsZero() || next.Sub(in.clock.now()) > calm
		switch {
		case in.clock.behind <= behind && (behind > 0 || isCalm):
			return
		case next.IsZero():
			in.clock.set(behind)
		case in.clock.behind <= behind:
			in.clock.set(time.Since(next))
		default:
			in.clock.set(max(time.Since(next), behind))
		}
	}
}

// awaitAttempts sends payments, which succeed, until no event is due and the last attempt was a success. It returns the time
// of the next retry, or the zero time.
func (in *incident) awaitAttempts() (next time.Time) {
	testcluster.Eventually(in.t, "no event is due", func() bool {
		in.sendAt(in.clock.now(), stripeEvent("payment_intent.succeeded", "pi_", knownCustomer))
		testcluster.Eventually(in.t, "the payment is delivered", func() bool {
			time.Sleep(60 * time.Millisecond) // a tenant may list its events 20 times per second
			queued := assert.MustGet(in.admin.Events(in.t.Context(), types.EventQuery{Status: "queued"})).Events
			return !slices.ContainsFunc(queued, func(e types.Event) bool { return e.Attempts == 0 })
		})
		state := assert.MustGet(in.admin.Source(in.t.Context(), in.source.ID, types.SourceQuery{})).Delivery
		next = state.NextAttemptAt.Time
		nothingIsDue := state.Queued == 0 || next.After(in.clock.now())
		return nothingIsDue && state.LastFailure == nil
	})
	return next
}

func (in *incident) awaitInvoices(want int64) {
	in.t.Helper()
	testcluster.Eventually(in.t, fmt.Sprint("the handler has accepted ", want, " invoices"),
		func() bool { return in.invoices.Load() == want },
		func() string { return fmt.Sprint("it has accepted ", in.invoices.Load()) })
}

// awaitPoll leaves the focused field, and waits until a live update has pointed the navigation's badge at the dead letters.
func (b *tab) awaitPoll() {
	b.t.Helper()
	b.await(`document.querySelector('#to-events').search = '', tags.clear(), document.activeElement.blur(), true`)
	b.await(`document.querySelector('#to-events[aria-current]').search === '?status=delivery_failed'`)
}

// seeRows waits until the open tab counts n events, and the list has n rows that all match a regular expression.
func (b *tab) seeRows(n int, pattern string) {
	b.t.Helper()
	const rows = `[...document.querySelectorAll('#rows tbody tr')]`
	b.await(fmt.Sprintf(`document.querySelector('.tabs [aria-current] span').innerText === '%d'`, n))
	b.await(fmt.Sprintf(`%s.length === %d`, rows, n))
	b.await(fmt.Sprintf(`%s.every(row => /%s/.test(row.innerText))`, rows, pattern))
}

// listControls selects the tabs, the filters and the bulk actions of the list of events.
const listControls = ".tabs a, .event-fields > :not([type=hidden]), .event-filters > .pick, .bulk > :is(.pick, .button)"

// checkOnPhone checks that a phone shows the selected elements without scrolling.
func (b *tab) checkOnPhone(name, selector string) {
	b.t.Helper()
	b.do("resizing", chromedp.EmulateViewport(390, 844))
	b.await(fmt.Sprintf(`scrollTo(0, 0), document.querySelector(%q) !== null`, selector))
	offScreen := fmt.Sprintf(`[...document.querySelectorAll(%q)].filter(e => {
		const box = e.getBoundingClientRect()
		return box.width === 0 || box.left < 0 || box.right > innerWidth || box.bottom > innerHeight
	}).map(e => e.innerText)`, selector)
	for _, text := range assert.MustGet(evaluate[[]string](b, offScreen)) {
		b.t.Errorf("%s: %q is off screen at 390 px", name, text)
	}
	b.photograph(name)
	b.show(view{1440, "light"})
}
