package browser

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestPageAfterForm stops the page that follows a form from loading. The form must then work again.
func TestPageAfterForm(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	const plans = "/backoffice/plans"
	_, nodes := startCluster(t)
	forward := httputil.NewSingleHostReverseProxy(assert.MustGet(url.Parse(nodes[0])))
	var hangs atomic.Bool
	hanging := make(chan struct{}, 1)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, plans) && hangs.Swap(false) {
			hanging <- struct{}{}
			<-r.Context().Done()
			return
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	form := remote(proxy.URL) + "/backoffice/plan/starter"
	b := openHeld(t, form, testcluster.AdminToken)

	hangs.Store(true)
	b.click("Save plan")
	<-hanging
	b.do("stopping", chromedp.Stop())
	b.await(`document.querySelector('[aria-busy]') === null`)
	b.click("Save plan")
	b.await(`location.pathname === '` + plans + `'`)
}
