package browser

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
)

// TestFocusMovesToDetailsAndBack uses the lists with a keyboard.
func TestFocusMovesToDetailsAndBack(t *testing.T) {
	t.Parallel()
	destination := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/broken" {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	defer destination.Close()
	first := openTab(t, true)
	d := startDev(t)
	first.signIn(d)
	admin := d.admin.ForTenant("demo")
	assert.MustGet(admin.UpdateTenant(t.Context(), types.TenantChange{PayloadPolicy: new("raw_debug_window")}))
	addStripe(first, destination.URL)
	failing, deadLetter := addData(t, d, destination.URL)

	run := func(name, path string, width int64, steps func(*tab)) {
		t.Run(name, func(t *testing.T) {
			b := &tab{t, first.ctx, true}
			b.show(view{width, "light"})
			b.open(d.Nodes[0].URL + "/backoffice" + path)
			steps(b)
		})
	}
	for _, width := range []int64{390, 1440} {
		run(fmt.Sprint("event at ", width), "/t/demo/events?status=processed", width, replayWithKeyboard)
	}
	for _, list := range []struct{ name, path, back string }{
		{"record", "/t/demo/records?state=any", "All records in this scope"},
		{"source", "/t/demo/sources", "All sources"},
		{"plan", "/plans", "Cancel"},
		{"tenant", "/tenants", "Tenants"},
	} {
		run(list.name, list.path, 1440, func(b *tab) {
			row := b.openLastRow()
			b.awaitFocus("main h1")
			b.click(list.back)
			b.awaitFocus(row)
		})
	}
	run("search result and the browser's Back", "/t/demo/search?q=order-300", 1440, func(b *tab) {
		row := b.openLastRow()
		b.awaitFocus("main h1")
		assert.MustGet(evaluate[bool](b, `setTimeout(() => history.back()), true`))
		b.awaitFocus(row)
	})
	run("link to an event", "/t/demo/events?event="+deadLetter, 1440, func(b *tab) {
		b.awaitFocus("#event h2")
		b.click("Erase")
		b.awaitFocus("dialog *")
		b.pressKey(kb.Escape) // closes only the dialog
		b.awaitFocus("#event .acts a")
		b.pressKey(kb.Escape)
		b.awaitFocus("#" + deadLetter + " .open")
	})
	run("event that leaves the list", "/t/demo/events?status=delivery_failed", 1440, func(b *tab) {
		b.openLastRow()
		b.awaitFocus("#event h2")
		repaired := types.SourceSettings{CallbackURL: &destination.URL}
		assert.MustGet(admin.UpdateSource(b.ctx, failing, types.SourceChange{SourceSettings: repaired}))
		assert.MustGet(admin.ReplayEvent(b.ctx, deadLetter))
		b.await(`document.querySelector('#event .state').innerText === 'Delivered'`)
		b.awaitFocus("#event h2") // the live update has kept the focus
		b.pressKey(kb.Escape)
		b.awaitFocus("main h1")
	})
}

func replayWithKeyboard(b *tab) {
	row := b.openLastRow()
	b.awaitFocus("#event h2")
	b.pressKey(kb.Tab)
	b.awaitFocus("#event [aria-label=Close]")
	b.pressKey(kb.Enter)
	b.awaitFocus(row)

	b.pressKey(kb.Enter)
	b.awaitFocus("#event h2")
	b.pressKey(kb.Tab + kb.Tab)
	b.awaitFocus("#event .acts button")
	b.pressKey(kb.Enter)
	b.await(`location.hash === '#outcome'`)
	b.awaitFocus("#event h2")
	b.await(`document.querySelector('#event .state').innerText === 'Delivered'`)
	b.pressKey(kb.Escape)
	b.awaitFocus(row)
}

// openLastRow presses Enter on the last row of a list, and returns a selector for the row's link.
func (b *tab) openLastRow() string {
	b.t.Helper()
	b.await(`[...document.querySelectorAll('.open')].at(-1).focus(), true`)
	href := assert.MustGet(evaluate[string](b, `document.activeElement.getAttribute('href')`))
	b.pressKey(kb.Enter)
	return fmt.Sprintf(".open[href=%q]", href)
}

func (b *tab) pressKey(keys string) {
	b.t.Helper()
	b.do(fmt.Sprintf("pressing %q", keys), chromedp.KeyEvent(keys))
}

// awaitFocus waits until the focused element matches a selector, and is within the window.
func (b *tab) awaitFocus(selector string) {
	b.t.Helper()
	b.await(fmt.Sprintf(`document.activeElement.matches(%q)`, selector))
	b.await(`document.activeElement.getBoundingClientRect().top >= 0`)
	b.await(`document.activeElement.getBoundingClientRect().top < innerHeight`)
}
