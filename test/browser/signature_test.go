package browser

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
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
