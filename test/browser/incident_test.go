package browser

import (
	"fmt"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestIncidentAtAGlance sends a day's events, of which all checkouts have failed for 13 hours.
func TestIncidentAtAGlance(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	const checkout = "checkout.session.completed"
	b := openTab(t, true)
	d, clock := startDevInThePast(t, 25*time.Hour)
	in := startIncident(t, d, clock, checkout)
	in.sendDay(13 * time.Hour)
	assert.MustGet(d.admin.CreateTenant(t.Context(), types.NewTenant{Slug: "bystander"}))

	pages := d.Nodes[0].URL + "/backoffice/t/"
	b.open(pages + "bystander")
	b.fill("key", d.adminToken)
	b.click("Sign in")
	b.see("Claim a key, or receive a webhook.")
	b.await(`document.querySelector('.rail .count') === null`)

	b.open(pages + "demo")
	b.await(`/^\d+ events are retrying\.$/.test(document.querySelector('.says').innerText)`)
	b.await(`/\d+ retrying/.test(document.querySelector('#to-events').innerText)`)
	b.checkPage("incident-overview", "the next attempt is")
	b.open(pages + "demo/sources")
	b.checkPage("incident-sources", "events are retrying.")
	b.click("stripe")
	b.checkPage("incident-source", "not delivered yet")

	for _, status := range []string{"queued", ""} {
		b.open(pages + "demo/events?status=" + status)
		b.checkPage("incident-events-"+status, checkout)
		b.show(view{1280, "light"})
		b.await(`new Set([...document.querySelectorAll('.event-filters > .pick, .event-fields button')].map(e => e.offsetTop)).size === 1`)
		b.await(`document.querySelector('#rows tbody tr').getBoundingClientRect().top < 0.4 * innerHeight`)
		b.await(`getComputedStyle(document.querySelector('rect.pending')).fill === 'rgb(196, 119, 0)'`) // amber
		b.await(`Math.abs(parseFloat(document.querySelector('rect.pending').getAttribute('x')) - 100 * 11 / 24) < 6`)
	}
	b.click("Last 24 hours")
	b.see("From (")
	b.checkOnPhone("incident-time", "#range :is(a, label, button)")

	latest := assert.MustGet(in.admin.Source(t.Context(), in.source.ID, types.SourceQuery{})).Delivery.Stuck.EventID
	b.show(view{drawerWidth, "light"})
	b.open(pages + "demo/events?status=queued&event=" + latest)
	b.see(handlerError)
	b.publish(screenshot{file: "api/backoffice/screenshot.png", width: drawerWidth, last: "#rows tbody tr:nth-child(7)"})

	t.Log("the longest type does not widen a warning")
	b.show(view{390, "light"})
	for _, page := range []string{"demo", "demo/events"} {
		b.open(pages + page)
		b.await(`document.querySelector('.state + span').append('x'.repeat(256)), document.documentElement.scrollWidth <= innerWidth`)
	}
}

func TestTimeRangeKeepsTheOtherFilters(t *testing.T) {
	t.Parallel()
	b := openTab(t, true)
	d := startDev(t)
	b.signIn(d)
	b.do("turning the phone", chromedp.EmulateViewport(844, 340))
	b.open(d.Nodes[0].URL + "/backoffice/t/demo/events?status=queued&provider=stripe&last=week")
	b.fill("type", "checkout.*")
	b.click("Last 7 days")
	b.pickTime("from", time.Date(2026, 12, 24, 22, 0, 0, 0, time.UTC))
	b.click("Apply")
	b.see("Received since 24 Dec 2026 22:00")
	b.await(`location.search === '?from=2026-12-24T22%3A00&to=&status=queued&provider=stripe&type=checkout.*&id='`)
}

// sendDay sends events every half hour until the present. The handler breaks at the given time before the end.
func (in *incident) sendDay(brokenFor time.Duration) {
	for step := 48; step >= 0; step-- {
		behind := time.Duration(step)*30*time.Minute + 10*time.Minute
		in.clock.set(behind)
		in.fixed.Store(behind > brokenFor)
		orders := 3 + min(step, 48-step)/5 + step*step%7/2 // peaks in the middle of the day
		for range orders {
			in.sendAt(in.clock.now(), stripeEvent("payment_intent.succeeded", "pi_", knownCustomer))
			in.sendAt(in.clock.now(), stripeEvent(in.failingType, "cs_", knownCustomer))
		}
		in.awaitAttempts()
	}
	// Let the newest events fail three times, too. Otherwise the lack of further traffic would soon look like an outage.
	for _, behind := range []time.Duration{8 * time.Minute, 0} {
		in.clock.set(behind)
		in.awaitAttempts()
	}
}

// pickTime sets a field of the type datetime-local, whose keyboard input depends on the browser's language.
func (b *tab) pickTime(name string, at time.Time) {
	b.t.Helper()
	b.await(fmt.Sprintf(`document.querySelector('[type=datetime-local][name=%s]').value = %q, true`, name, at.Format("2006-01-02T15:04")))
}
