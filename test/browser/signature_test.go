package browser

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

const (
	wooCommerceHeader = "X-WC-Webhook-Signature"
	wooCommerceSecret = "the secret of the shop"
)

// TestWooCommerceNeedsNoJSON adds a source with the form's fields alone, and later corrects one of them.
func TestWooCommerceNeedsNoJSON(t *testing.T) {
	t.Parallel()
	var delivered atomic.Int64
	destination := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), "on-hold") {
			delivered.Add(1)
		}
	}))
	defer destination.Close()
	b := openTab(t, true)
	d := startDev(t)
	b.signIn(d)

	b.open(d.Nodes[0].URL + "/backoffice/t/demo/sources/new?provider=generic")
	b.fill("hmacHeader", wooCommerceHeader)
	b.fill("hmacEncoding", "base64")
	b.fill("secret", wooCommerceSecret)
	b.fill("callbackUrl", destination.URL)
	b.photograph("signature-new")
	b.click("Add Generic")
	b.see("Copy the signing secret now")

	admin := d.admin.ForTenant("demo")
	source := assert.MustGet(admin.Sources(t.Context(), types.SourceQuery{})).Sources[0]
	webhookURL := d.Nodes[0].URL + source.IngressPath
	updateWooCommerceOrder(t, webhookURL, "10.00", http.StatusOK)
	updateWooCommerceOrder(t, webhookURL, "20.00", http.StatusOK)
	testcluster.Eventually(t, "both updates of the order are delivered", func() bool { return delivered.Load() >= 2 })

	signature := types.HMAC{Header: wooCommerceHeader, TypeHeader: "X-WC-Webhook-Topic"}
	wrongEncoding := types.SourceSettings{Options: &types.SourceOptions{HMAC: &signature}}
	assert.MustGet(admin.UpdateSource(t.Context(), source.ID, types.SourceChange{SourceSettings: wrongEncoding}))
	updateWooCommerceOrder(t, webhookURL, "30.00", http.StatusBadRequest)

	b.open(d.Nodes[0].URL + "/backoffice/t/demo/sources/" + source.ID)
	b.click("Change settings")
	b.fill("hmacEncoding", "base64")
	b.photograph("signature-settings")
	b.click("Save")
	b.see(`"encoding":"base64"`)
	updateWooCommerceOrder(t, webhookURL, "30.00", http.StatusOK)
	b.click("View events")
	b.see("order.updated") // the form has kept typeHeader
}

// TestFormShowsOnlyTheChosenMethod also changes the method after its fields were filled in.
func TestFormShowsOnlyTheChosenMethod(t *testing.T) {
	t.Parallel()
	for _, script := range []bool{true, false} {
		t.Run(fmt.Sprint("script=", script), func(t *testing.T) {
			b := openTab(t, script)
			d := startDev(t)
			b.signIn(d)
			b.click("Add a source")
			b.click("Generic")
			b.chooseMethod("", "hmacHeader hmacEncoding hmacHash hmacPrefix")
			b.fill("hmacHeader", "X-Abandoned")
			b.chooseMethod("basic", "")
			b.chooseMethod("query", "tokenName")
			b.chooseMethod("header", "tokenName tokenPrefix")
			b.fill("tokenName", "X-Key")
			b.click("Challenge")
			b.fill("challenge", "check")
			b.click("Challenge")
			b.click("Name, rate limit")
			b.fill("options", `{"token":{"idPointer":"/uuid"}}`)
			b.fill("secret", "any text")
			b.fill("callbackUrl", "http://"+testcluster.FreeAddress(t))
			b.click("Add Generic")
			if !script {
				b.see("a token cannot be combined with a signature")
				b.see("Signature header")
				b.await(`document.querySelector('#hmacHeader').value = '', true`)
				b.fill("secret", "any text")
				b.click("Add Generic")
			}
			b.see("Copy the signing secret now")

			source := assert.MustGet(d.admin.ForTenant("demo").Sources(t.Context(), types.SourceQuery{})).Sources[0]
			const want = `{"token":{"header":"X-Key","idPointer":"/uuid"},"challenge":{"query":"check"}}`
			assert.Equal(t, "options", string(assert.MustGet(json.Marshal(source.Options))), want)
		})
	}
}

// chooseMethod selects a verification method, and waits until exactly the named fields are visible.
func (b *tab) chooseMethod(method, fields string) {
	b.t.Helper()
	b.await(fmt.Sprintf(`document.querySelector('[name=proof][value=%q]').click(), true`, method))
	const visible = `[...document.querySelectorAll('.verification .field [name]')].filter(e => e.checkVisibility())`
	b.await(fmt.Sprintf(`%s.map(e => e.name).join(' ') === %q`, visible, fields))
}

// updateWooCommerceOrder sends a webhook as WooCommerce does when the total of an order changes.
func updateWooCommerceOrder(t *testing.T, url, total string, wantStatus int) {
	t.Helper()
	body := fmt.Sprintf(`{"id":727,"status":"on-hold","total":%q}`, total)
	mac := hmac.New(sha256.New, []byte(wooCommerceSecret))
	mac.Write([]byte(body))

	r := assert.MustGet(http.NewRequestWithContext(t.Context(), "POST", url, strings.NewReader(body)))
	r.Header.Set("X-WC-Webhook-Topic", "order.updated")
	r.Header.Set(wooCommerceHeader, base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	response := assert.MustGet(http.DefaultClient.Do(r))
	defer response.Body.Close()
	if response.StatusCode != wantStatus {
		t.Fatalf("the webhook got %s, want %d: %s", response.Status, wantStatus, assert.MustGet(io.ReadAll(response.Body)))
	}
}
