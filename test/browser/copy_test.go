package browser

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
)

const (
	ticked     = `document.querySelector('[data-copy] use[href$="#ok"]') !== null`
	copyFailed = "The browser did not allow copying."
	// rejectWrites makes the clipboard behave as it does without permission.
	rejectWrites = `(navigator.clipboard.writeText = () => Promise.reject(new DOMException('denied', 'NotAllowedError')), true)`
)

// edit presses the shortcut of an editing command, such as "paste".
func (b *tab) edit(command string) {
	b.t.Helper()
	assert.MustGet(chromedp.Call(b.ctx, input.DispatchKeyEvent, input.DispatchKeyEventParams{Type: "keyDown", Commands: []string{command}}))
}

// paste returns the content of the browser's real clipboard.
func (b *tab) paste() string {
	b.t.Helper()
	b.await(`(document.querySelector(':modal') ?? document.body).appendChild(document.createElement('textarea')).focus(), true`)
	b.edit("paste")
	return assert.MustGet(evaluate[string](b, `(field => (field.remove(), field.value))(document.activeElement)`))
}

// clickCopy clicks a Copy button, and returns the text beside it. `button` is an expression.
func (b *tab) clickCopy(button string) string {
	b.t.Helper()
	b.awaitPaint()
	at := assert.MustGet(evaluate[[]float64](b, `(e => {
		e.scrollIntoView({block: 'center', behavior: 'instant'})
		const r = e.getBoundingClientRect()
		return [r.x + r.width / 2, r.y + r.height / 2]
	})(`+button+`)`))
	// The tick is brief, so a busy machine could miss it.
	b.await(`window.sawTick = false, new MutationObserver(() => { sawTick ||= ` + ticked + ` })
		.observe(document.body, {subtree: true, attributeFilter: ['href']}), true`)
	b.do("clicking Copy", chromedp.MouseClickXY(at[0], at[1]))
	return assert.MustGet(evaluate[string](b, button+`.parentElement.querySelector('code, pre').textContent`))
}

// checkCopyButtons clicks each Copy button of the page, and pastes. The page must have the given number of them.
func (b *tab) checkCopyButtons(page string, count int) {
	b.t.Helper()
	const buttons = `[...(document.querySelector(':modal') ?? document).querySelectorAll('[data-copy]')].filter(e => e.checkVisibility())`
	b.await(fmt.Sprintf(`%s.length >= %d`, buttons, count))
	for i := range count {
		button := fmt.Sprintf("%s[%d]", buttons, i)
		want := b.clickCopy(button)
		b.await(`sawTick`)
		b.await(`document.activeElement === ` + button)
		b.await(`getSelection().isCollapsed`)
		assert.Equal(b.t, fmt.Sprintf("%s: the clipboard after button %d", page, i), b.paste(), want)
		b.await(`!(` + ticked + `)`)
	}
}

func (b *tab) createKey(node string) {
	b.t.Helper()
	b.open(node + "/backoffice/t/demo/keys/new")
	b.fill("name", "Checkout")
	b.click("Create key")
	b.see("Copy the key now")
}

// TestPlainHTTP signs in, sends forms and copies on a page that is no secure context.
func TestPlainHTTP(t *testing.T) {
	t.Parallel()
	b := openTab(t, true)
	d := startDev(t)
	node := remote(d.Nodes[0].URL)

	b.open(node + "/backoffice")
	b.await(`!isSecureContext && !navigator.clipboard`)
	b.checkCopyButtons("sign-in", 1)
	b.open(remote(d.Backoffice))
	b.click("Continue")
	b.see("Waiting for the first claim")
	b.checkCopyButtons("overview", 1)

	b.createKey(node)
	b.checkCopyButtons("new key", 2)
	b.await(`(dialog => (dialog.append(document.querySelector('.secret')), dialog.showModal(), true))(document.querySelector('#keys-help'))`)
	b.checkCopyButtons("modal dialog", 1)

	assert.MustGet(d.demo.ClaimRecord(t.Context(), types.Claim{Scope: "orders", Key: "order-1"}))
	b.open(node + "/backoffice/t/demo/record?scope=orders&key=order-1")
	b.checkCopyButtons("record", 1)
	assert.Lacks(t, "the record's page", b.text(), "/v1/record")

	addStripe(b, d.Nodes[0].URL+"/healthz")
	b.checkCopyButtons("new source", 2)
	b.open(node + "/docs")
	b.checkCopyButtons("docs", 1)

	b.open(node + "/backoffice/t/demo/keys")
	b.click("Revoke")
	b.see("Cancel")
	b.open(node + "/backoffice/cluster")
	b.await(`document.querySelector('[aria-label="Sign out"]').click(), true`)
	b.see("Or use a sign-in link")
	b.fill("key", d.adminToken)
	b.click("Sign in")
	b.see("Overview")
}

func TestCopyFails(t *testing.T) {
	t.Parallel()
	b := openTab(t, true)
	d := startDev(t)
	b.signIn(d)
	b.createKey(d.Nodes[0].URL)
	b.checkCopyButtons("secure context", 2)
	b.await(rejectWrites)
	b.checkCopyButtons("rejecting clipboard", 2)

	copyByHand := func(page string) {
		b.await(rejectWrites)
		b.await(`(document.execCommand = () => false, true)`)
		want := b.clickCopy(`document.querySelector('[data-copy]')`)
		b.see(copyFailed)
		assert.Equal(t, page+": ticked", assert.MustGet(evaluate[bool](b, `sawTick`)), false)
		b.edit("copy")
		b.checkPage(page, copyFailed)
		assert.Equal(t, page+": the clipboard after Ctrl+C", b.paste(), want)
	}
	copyByHand("copy-failed-key")
	b.await(`delete document.execCommand`)
	b.checkCopyButtons("second attempt", 1)
	assert.Lacks(t, "the page after a success", b.text(), copyFailed)

	assert.MustGet(d.demo.ClaimRecord(t.Context(), types.Claim{Scope: "orders", Key: "order-1"}))
	b.open(d.Nodes[0].URL + "/backoffice/t/demo/record?scope=orders&key=order-1")
	copyByHand("copy-failed-record")
}

// With an https public URL, the session's cookie is Secure. Browsers accept it on localhost, but drop it on other plain pages.
func TestPlainHTTPBesideAnHTTPSPublicURL(t *testing.T) {
	t.Parallel()
	b := openTabExpecting(t, true, regexp.MustCompile("Cross-Origin-Opener-Policy header has been ignored"))
	const advice = "Open https://syllecta.shop.example/backoffice"
	_, nodes := startCluster(t, "--public-url=https://syllecta.shop.example")
	b.open(nodes[0] + "/backoffice")
	b.see("Or use a sign-in link")
	assert.Lacks(t, "the page in a secure context", b.text(), advice)
	b.open(remote(nodes[0]) + "/backoffice")
	b.checkPage("sign-in-needs-https", advice)
}
