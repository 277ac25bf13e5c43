package browser

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// smallWindows are two laptops, and a phone in both orientations.
var smallWindows = []struct{ width, height int64 }{{1366, 657}, {1280, 720}, {360, 640}, {640, 300}}

// dialogCase is a dialog of the Backoffice.
type dialogCase struct {
	name string
	// open shows the dialog.
	open func()
	// spoil is a script that makes the dialog's `form` fail when it is submitted. It is "" if the dialog submits nothing.
	spoil string
	// says is a part of the error that the dialog then shows.
	says string
}

// TestEveryDialogFitsSmallWindows checks that the mouse wheel reaches the title and the buttons of each dialog, and that an
// error is in view without scrolling.
func TestEveryDialogFitsSmallWindows(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	b := openTab(t, true)
	d := startDev(t)
	b.signIn(d)

	var seen []string // the title's id and the form's action of each dialog
	for _, c := range dialogCases(b, d, openShop(t, d)) {
		for _, window := range smallWindows {
			name := fmt.Sprintf("%s-%dx%d", c.name, window.width, window.height)
			b.do("resizing", chromedp.EmulateViewport(window.width, window.height))
			c.open()
			b.await(`document.querySelector('dialog:modal') !== null`)
			seen = append(seen, assert.MustGet(evaluate[[]string](b, identifyDialog))...)
			if !b.comesIntoView(`[dialog.querySelector('h2')]`, 0) {
				t.Errorf("%s: the dialog opens with its title out of view", name)
			}
			if !b.checkScrolling(name) || c.spoil == "" {
				continue
			}

			b.submitSpoiled(c.spoil)
			if !b.comesIntoView(fmt.Sprintf(`[...dialog.querySelectorAll('p')].filter(p => p.innerText.includes(%q))`, c.says), 0) {
				t.Errorf("%s: the error %q is not in view:\n%s", name, c.says, b.text())
			}
			b.photographWindow(name)
			b.checkScrolling(name + " with an error")
		}
	}

	for _, dialog := range dialogsInSource(t) {
		if !slices.ContainsFunc(seen, dialog.MatchString) {
			t.Errorf("no dialog matches %s; add it to dialogCases", dialog)
		}
	}
}

// TestDialogFitsWithoutAScript checks a dialog that stands in its page, which is not modal.
func TestDialogFitsWithoutAScript(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	b := openTab(t, false)
	d := startDev(t)
	b.signIn(d)
	openShop(t, d)
	for _, window := range smallWindows {
		b.do("resizing", chromedp.EmulateViewport(window.width, window.height))
		b.open(d.Nodes[0].URL + "/backoffice/t/shop/record?scope=orders&key=order-2998&ask=done")
		b.checkScrolling(fmt.Sprintf("%dx%d", window.width, window.height))
	}
}

const identifyDialog = `(dialog => [dialog.getAttribute('aria-labelledby'), new URL(dialog.querySelector('form').action).pathname])(
	document.querySelector('dialog:modal'))`

// dialogsInSource returns a pattern for each dialog that the Backoffice defines. It matches a result of identifyDialog.
func dialogsInSource(t *testing.T) (dialogs []*regexp.Regexp) {
	for _, kind := range []struct{ files, definition, pattern string }{
		{"templates/*.html", `<dialog[^>]* aria-labelledby="(.*?)"`, `^%s$`},
		{"page.go", `"GET " \+ \w+ \+ "(.*\w)", template: "question.html"`, `%s$`},
		{"source_actions.go", `(?m)^\t"([a-z-]+)": +\w+,$`, `/sources/.*/%s$`},
	} {
		before := len(dialogs)
		for _, file := range assert.MustGet(filepath.Glob("../../api/backoffice/" + kind.files)) {
			source := string(assert.MustGet(os.ReadFile(file)))
			for _, found := range regexp.MustCompile(kind.definition).FindAllStringSubmatch(source, -1) {
				withAnyID := regexp.MustCompile(`\{\w+\}`).ReplaceAllString(found[1], `[^/]+`)
				dialogs = append(dialogs, regexp.MustCompile(fmt.Sprintf(kind.pattern, withAnyID)))
			}
		}
		if len(dialogs) == before {
			t.Errorf("%s defines no dialog that matches %s", kind.files, kind.definition)
		}
	}
	return dialogs
}

// dialogCases creates the objects that the dialogs are about, and returns all dialogs. The last one ends the session.
func dialogCases(b *tab, d *dev, s *shop) (cases []dialogCase) {
	root := d.Nodes[0].URL + "/backoffice"
	// ask requests a dialog as a link with hx-get does. The page below the dialog does not matter.
	ask := func(path string) {
		b.await(`document.querySelectorAll('dialog:modal').forEach(d => d.remove()), true`)
		b.await(fmt.Sprintf(`htmx.ajax('GET', %q, {target: 'body', swap: 'beforeend'}).then(() => true)`, root+path))
	}
	b.open(root + "/t/shop/keys")

	// The server rejects a malformed URL before it changes anything.
	const malformURL = `form.action += (form.action.includes('?') ? '&' : '?') + '%zz'`
	for name, path := range questionPaths(b, d, s) {
		open := func() {
			// A question that counts events can exceed the tenant's rate limit, and then opens the dialog for failures.
			testcluster.Eventually(b.t, name+" opens", func() bool {
				ask(path)
				return assert.MustGet(evaluate[bool](b, `document.querySelector('#question-title') !== null`))
			})
		}
		cases = append(cases, dialogCase{name, open, malformURL, "URL is malformed"})
	}
	slices.SortFunc(cases, func(a, b dialogCase) int { return strings.Compare(a.name, b.name) })

	page := func(path string) func() { return func() { b.open(root + path) } }
	const record = "/t/shop/record?scope=orders&key="
	return append(cases,
		dialogCase{name: "failure", open: func() { ask("/t/shop/sources/src_none/off") }},
		dialogCase{name: "shortcuts", open: func() {
			b.open(root + "/t/shop/keys")
			b.do("typing ?", chromedp.KeyEvent("?"))
		}},
		dialogCase{"record-done", page(record + "order-2998&ask=done"), `form.body.value = '{'`, "must be valid JSON"},
		dialogCase{"record-retry", page(record + "order-2998&ask=retry"), malformURL, "URL is malformed"},
		dialogCase{"record-unlock", page(record + "order-3000&ask=unlock"), malformURL, "URL is malformed"},
		dialogCase{"record-forget", page(record + "order-3001&ask=forget"), malformURL, "URL is malformed"},
		dialogCase{"remove-node", func() {
			b.open(root + "/cluster")
			// Only a node that is down has the link that makes this request.
			b.await(`htmx.ajax('GET', '/backoffice/cluster/remove/node3', {target: '#question', swap: 'innerHTML', select: '#remove'}), true`)
		}, malformURL, "URL is malformed"},
		dialogCase{"signed-out", func() {
			assert.MustGet(chromedp.Call(b.ctx, network.ClearBrowserCookies, struct{}{}))
			ask("/t/shop/keys")
		}, `form.key.value = 'ck_wrong'`, "not valid"},
	)
}

// questionPaths returns the path of each dialog that question.html renders, by a name for messages and screenshots.
func questionPaths(b *tab, d *dev, s *shop) map[string]string {
	ctx := b.t.Context()
	assert.MustGet(d.admin.PutPlan(ctx, types.Plan{Name: "unused", MonthlyClaims: 1}))
	generic := assert.MustGet(s.admin.CreateSource(ctx, types.NewSource{
		Provider: "generic", Secrets: []string{stripeSecret}, SourceSettings: types.SourceSettings{CallbackURL: new("listener")},
	}))
	resigning := assert.MustGet(s.admin.CreateSource(ctx, types.NewSource{
		Provider: "stripe", Name: "raw", Secrets: []string{stripeSecret},
		SourceSettings: types.SourceSettings{
			CallbackURL: new("listener"), Raw: new(true), ResignSecret: new(stripeSecret + "2"), Headers: map[string]string{"X-Team": "a"},
		},
	}))
	delivered := assert.MustGet(s.admin.Events(ctx, types.EventQuery{Status: "processed"})).Events[0].EventID
	key := assert.MustGet(s.admin.Keys(ctx)).Keys[0].ID
	link := assert.MustGet(d.admin.CreateSignInLink(ctx, types.NewSignInLink{Tenant: "shop", Scopes: []string{"events:read"}}))

	const shop = "/t/shop"
	source := shop + "/sources/" + resigning.ID
	paths := map[string]string{
		"ignore":             shop + "/events/" + s.deadLetter + "/ignore",
		"forget":             shop + "/events/" + delivered + "/forget",
		"erase":              shop + "/events/" + delivered + "/erase",
		"replay-all":         shop + "/replays?status=delivery_failed",
		"ignore-all":         shop + "/ignores?status=delivery_failed",
		"revoke-key":         shop + "/keys/" + key + "/revoke",
		"revoke-link":        shop + "/links/" + link.ID + "/revoke",
		"remove-destination": shop + "/sources/" + s.source.ID + "/destinations/billing/delete",
		"generic-settings":   shop + "/sources/" + generic.ID + "/settings",
		"remove-secret":      source + "/remove-secret?id=" + resigning.Secrets[0].ID,
		"signing-secret-now": source + "/signing-secret?now",
		"change-plan":        "/tenant/shop/plan?plan=unused",
		"suspend":            "/tenant/shop/suspend",
		"delete-plan":        "/plan/unused/delete",
	}
	const actions = "off delete destination settings add-secret signing-secret chargeback add-destination remove-headers resign remove-resign"
	for action := range strings.FieldsSeq(actions) {
		paths[action] = source + "/" + action
	}
	return paths
}

// submitSpoiled runs the script `spoil` on the form of the open dialog, and submits the form, even if its fields are empty.
func (b *tab) submitSpoiled(spoil string) {
	b.t.Helper()
	assert.MustGet(evaluate[bool](b, `{
		const form = document.querySelector('dialog:modal form')
		form.noValidate = true
		`+spoil+`
		form.requestSubmit()
		true
	}`))
}

// checkScrolling scrolls the open dialog up to its title, and then down to its buttons. It reports whether it has reached both.
func (b *tab) checkScrolling(name string) bool {
	b.t.Helper()
	const far = 5000
	if !b.comesIntoView(`[dialog.querySelector('h2')]`, -far) {
		b.t.Errorf("%s: scrolling does not reach the title", name)
		return false
	}
	if !b.comesIntoView(`[...dialog.querySelectorAll('button, .button')]`, far) {
		b.t.Errorf("%s: scrolling does not reach the buttons", name)
		return false
	}
	return true
}

// topDialog is the dialog that was opened last. A form on a live page shows its error in a second dialog.
const topDialog = `[...document.querySelectorAll('dialog[open]')].at(-1)`

// comesIntoView turns the mouse wheel over the open `dialog` until the elements that a script selects are uncovered from top to
// bottom. If wheelPixels is 0, it only waits. A script's scrollIntoView would also scroll what a person cannot.
func (b *tab) comesIntoView(elements string, wheelPixels float64) bool {
	inView := `(dialog => {
		const showsAt = (e, x, y) => e.contains(document.elementFromPoint(x, y))
		const shows = (e, r = e.getBoundingClientRect()) => [r.top + 2, r.bottom - 2].every(y => showsAt(e, r.x + r.width / 2, y))
		const elements = ` + elements + `
		return elements.length > 0 && elements.every(e => shows(e))
	})(` + topDialog + `)`
	const overPadding = `(r => [r.x + 8, r.y + 30])(` + topDialog + `.getBoundingClientRect())`

	return testcluster.Holds(func() bool {
		if ok, _ := evaluate[bool](b, inView); ok {
			return true
		}
		if at, _ := evaluate[[]float64](b, overPadding); len(at) == 2 && wheelPixels != 0 {
			// Chromium requires both deltas, and the client omits a zero.
			wheel := input.DispatchMouseEventParams{Type: "mouseWheel", X: at[0], Y: at[1], DeltaX: 1, DeltaY: wheelPixels}
			assert.MustGet(chromedp.Call(b.ctx, input.DispatchMouseEvent, wheel))
		}
		return false
	})
}

// photographWindow saves a screenshot of the window as it is, if -shots asks for screenshots.
func (b *tab) photographWindow(name string) {
	if *shots != "" {
		picture := assert.MustGet(chromedp.Run(b.ctx, chromedp.CaptureScreenshot()))
		assert.Must(b.t, os.WriteFile(filepath.Join(*shots, "dialog-"+name+".png"), picture, 0o644))
	}
}
