package clients

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// TestProxyBeforeATimeout puts a proxy with the default flags before services whose timeout responds while the handler charges.
func TestProxyBeforeATimeout(t *testing.T) {
	t.Parallel()
	for framework, timeoutStatus := range map[string]int{"go": 503, "express": 503, "fastify": 503, "nestjs": 408} {
		if framework != "go" && !typeScript.installed() {
			continue
		}
		t.Run(framework, func(t *testing.T) {
			t.Parallel()
			var charges atomic.Int32
			slowBank := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
				charges.Add(1)
				<-t.Context().Done()
			})
			tn := newTenant(t)
			proxy, _ := tn.startProxy(t, strings.TrimPrefix(tn.startTimingOut(t, framework, slowBank), "http://"))

			if status, body := placeOrder(browser, proxy, "slow"); status != timeoutStatus {
				t.Fatalf("got %d %s, want the timeout's %d", status, body, timeoutStatus)
			}
			eventually(t, "the charge", func() bool { return charges.Load() > 0 })
			if status, body := placeOrder(browser, proxy, "slow"); status != http.StatusConflict || charges.Load() != 1 {
				t.Errorf("the retry got %d %s, and there are %d charges", status, body, charges.Load())
			}
		})
	}
}

func TestProxyBeforeAServiceThatIsSafeToRepeat(t *testing.T) {
	t.Parallel()
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusInternalServerError)
	}))
	t.Cleanup(service.Close)
	proxy, _ := newTenant(t).startProxy(t, service.Listener.Addr().String(), "--at-most-once=false")
	for range 2 {
		if status, body := placeOrder(browser, proxy, "again"); status != http.StatusInternalServerError {
			t.Errorf("got %d %s, want the service's 500", status, body)
		}
	}
}

// startTimingOut starts a service that calls the bank under its framework's timeout, and returns its URL.
func (tn tenant) startTimingOut(t *testing.T, framework string, bank http.Handler) string {
	if framework == "go" {
		bank = http.TimeoutHandler(bank, 200*time.Millisecond, "")
	}
	server := httptest.NewServer(bank)
	t.Cleanup(server.Close)
	if framework == "go" {
		return server.URL
	}
	return tn.start(t, "node", "js/dist/timeouts.js", framework, server.URL).line(t)
}
