package browser

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

var checkout = flag.String("screenshots", "", "write the screenshots of the manual into the checkout at this `directory`")

// Sizes of screenshots, in pixels.
const (
	// pageWidth suits the manual. drawerWidth has room for an open event beside the list.
	pageWidth   = 1200
	drawerWidth = 1440
	// minHeight has room for the navigation.
	minHeight = 530
	// bottomMargin is the space below the last element that a screenshot includes.
	bottomMargin = 8
)

// screenshot is a picture of the manual.
type screenshot struct {
	file  string // relative to the checkout
	path  string // of the page
	width int64
	last  string   // the CSS selector of the element below which the picture is cropped
	shows []string // texts that the page must contain
}

// TestScreenshots checks that each page shows what its picture in the manual is meant to show. With -screenshots, it also
// replaces the pictures.
func TestScreenshots(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	b := openTab(t, true)
	d := startDev(t)
	b.signIn(d)
	addTutorialRecord(t, d)
	s := openShop(t, d)

	for _, shot := range screenshotsOf(s) {
		b.show(view{shot.width, "light"})
		b.open(d.Nodes[0].URL + shot.path)
		for _, text := range shot.shows {
			b.see(text)
		}
		b.publish(shot)
	}
}

// publish takes a screenshot of the open page. With -screenshots, it replaces the picture in the manual.
func (b *tab) publish(shot screenshot) {
	b.t.Helper()
	picture := b.capture(shot)
	if *checkout == "" {
		return
	}
	if err := os.WriteFile(filepath.Join(*checkout, shot.file), picture, 0o644); err != nil {
		b.t.Fatal(err)
	}
}

func screenshotsOf(s *shop) []screenshot {
	const pages = "/backoffice/t/shop"
	return []screenshot{
		{
			file: "docs/images/backoffice-overview.png", path: pages,
			width: pageWidth, last: ".limits",
			shows: []string{"Needs attention", "3 events", "2 locks", "Duplicates stopped", "Plan: standard"},
		},
		{
			file: "docs/images/backoffice-events.png", path: pages + "/events?last=hour",
			width: pageWidth, last: "#rows tbody tr:nth-child(8)",
			shows: []string{"3 of 55 failed", "payment_intent.succeeded", "→ billing"},
		},
		{
			file: "docs/images/backoffice-event.png", path: pages + "/events/" + s.deadLetter,
			width: pageWidth, last: "pre.json",
			shows: []string{"Replay", "Attempt 3", billingError, "all retries are exhausted"},
		},
		{
			file: "docs/images/backoffice-source.png", path: pages + "/sources/" + s.source.ID,
			width: pageWidth, last: "#intake + section",
			shows: []string{"Destinations", "billing", "analytics", "Webhook URL"},
		},
		{
			file: "docs/images/backoffice-records.png", path: pages + "/records?state=any",
			width: pageWidth, last: "table.records tbody tr:nth-child(7)",
			shows: []string{"Lapsed", "In progress", "Completed", "May have run twice"},
		},
		{
			file: "docs/images/backoffice-record.png", path: pages + "/record?scope=orders&key=order-2998",
			width: pageWidth, last: ".under",
			shows: []string{"Lapsed", "web-1/", "Mark as completed", "Allow retry"},
		},
		{
			file: "docs/images/backoffice-keys.png", path: pages + "/keys",
			width: pageWidth, last: "main > section",
			shows: []string{"Checkout service", "Active sign-in links", "support"},
		},
		{
			file: "docs/examples/tutorial/record.png", path: "/backoffice/t/demo/record?scope=charge-order&key=order-4",
			width: pageWidth, last: ".under",
			shows: []string{"May have run twice", "The previous holder was", `"charge": 6`},
		},
	}
}

// capture resizes the window to end below the screenshot's last element, and returns a PNG of it.
func (b *tab) capture(shot screenshot) []byte {
	b.t.Helper()
	last := fmt.Sprintf(`document.querySelector(%q)`, shot.last)
	b.await(last + ` !== null`)
	bottom := assert.MustGet(evaluate[float64](b, last+`.getBoundingClientRect().bottom`))
	height := max(int64(bottom)+bottomMargin, minHeight)
	b.do("cropping", chromedp.EmulateViewport(shot.width, height))
	return assert.MustGet(chromedp.Run(b.ctx, chromedp.CaptureScreenshot()))
}
