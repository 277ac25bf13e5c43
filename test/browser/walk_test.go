package browser

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestNewcomer does what a new user does, with and without JavaScript.
func TestNewcomer(t *testing.T) {
	t.Parallel()
	for _, script := range []bool{true, false} {
		t.Run(fmt.Sprint("script=", script), func(t *testing.T) {
			t.Parallel()
			b := openTab(t, script)
			d := startDev(t)
			b.signIn(d)
			if runs := assert.MustGet(evaluate[bool](b, `'htmx' in window`)); runs != script {
				t.Fatalf("htmx runs: %t", runs)
			}
			b.await(`performance.getEntriesByType('paint').length > 0`)
			t.Logf("first paint after %.0f ms", assert.MustGet(evaluate[float64](b, `performance.getEntriesByType('paint')[0].startTime`)))
			firstClaim(b, d)
			firstWebhook(b, d)
			if script {
				signedOutInAForm(b, d)
			}
			killLeader(b, d)
		})
	}
}

// firstClaim pastes the command that the page shows.
func firstClaim(b *tab, d *dev) {
	paste := exec.Command("sh", "-c", assert.MustGet(evaluate[string](b, `document.querySelector('.code pre').textContent`)))
	paste.Env = append(os.Environ(), "SYLLECTA_API_KEY="+d.APIKey)
	if out, err := paste.CombinedOutput(); err != nil {
		b.t.Fatalf("%v: %s", err, out)
	}
	pasted := time.Now()
	b.watch("The first claim has arrived")
	b.t.Logf("the page showed the claim after %s", time.Since(pasted).Round(time.Millisecond))
}

// firstWebhook adds a source, which sends a test event, and replays that.
func firstWebhook(b *tab, d *dev) {
	var deliveries atomic.Int64
	destination := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { deliveries.Add(1) }))
	defer destination.Close()
	assert.MustGet(d.admin.ForTenant("demo").UpdateTenant(b.ctx, types.TenantChange{PayloadPolicy: new("raw_debug_window")}))

	addStripe(b, destination.URL)
	if b.script {
		b.see("The test event was delivered.")
	}
	b.click("Events")
	b.see("Duplicates")
	b.click(assert.MustGet(evaluate[string](b, `document.querySelector('a.open').innerText`)))
	b.see("Payload")
	b.watch("Delivered")
	before := deliveries.Load()
	b.click("Replay")
	b.await(`location.hash === '#outcome'`)
	if before == 0 || !testcluster.Holds(func() bool { return deliveries.Load() > before }) {
		b.t.Fatalf("%d deliveries before the replay, %d after it", before, deliveries.Load())
	}
}

func addStripe(b *tab, destination string) {
	b.click("Sources")
	b.click("Stripe")
	b.fill("secret", "whsec_0123456789abcdefghijklmn")
	b.fill("callbackUrl", destination)
	b.click("Add Stripe")
	b.see("Copy the signing secret now")
	if b.script { // without one, the button is hidden
		b.await(`document.activeElement.matches('.secret [data-copy]')`)
	}
}

// signedOutInAForm ends the session while a form is half filled. The form must keep its text.
func signedOutInAForm(b *tab, d *dev) {
	b.open(d.Nodes[0].URL + "/backoffice/t/demo/keys/new")
	b.fill("name", "Checkout")
	assert.MustGet(chromedp.Call(b.ctx, network.ClearBrowserCookies, struct{}{}))
	b.click("Create key")
	b.see("You were signed out")
	b.fill("key", d.adminToken)
	b.click("Sign in")
	b.click("Create key")
	b.see("Copy the key now")
	b.see("Checkout")
}

// killLeader watches the Cluster page of a follower.
func killLeader(b *tab, d *dev) {
	leader := assert.MustGet(d.admin.Cluster(b.ctx)).LeaderID
	for i, n := range d.Nodes {
		if n.Name != leader {
			continue
		}
		b.open(d.Nodes[(i+1)%len(d.Nodes)].URL + "/backoffice/cluster")
		b.watch("Healthy. Can tolerate 1 node failure.")
		d.kill(b.t, i)
	}
	b.watch("Degraded. Cannot tolerate another node failure.")
	b.watch("Restart " + leader)
	b.await(`document.querySelector('.rail .nodes').ariaLabel === '2 of 3 nodes healthy'`)
}

// kill ends a node for the rest of the test. It stops dev meanwhile, which would start the node again.
func (d *dev) kill(t *testing.T, node int) {
	d.process.Signal(syscall.SIGSTOP)
	t.Cleanup(func() { d.process.Signal(syscall.SIGCONT) })
	if err := syscall.Kill(d.Nodes[node].PID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
}
