package idempotency

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/api/client"
)

type transportFunc func(*http.Request) (*http.Response, error)

func (f transportFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// TestSmallerRecordOutlastsAnOutage has a cluster that returns after the request has ended, and then refuses the body.
func TestSmallerRecordOutlastsAnOutage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var saved atomic.Bool
		returns := time.Now().Add(40 * time.Second)
		cluster := transportFunc(func(r *http.Request) (*http.Response, error) {
			body, _ := io.ReadAll(r.Body)
			status := http.StatusOK
			switch {
			case r.Method != http.MethodPut:
			case time.Now().Before(returns):
				status = http.StatusBadGateway
			case strings.Contains(string(body), "receipt"):
				status = http.StatusRequestEntityTooLarge
			default:
				saved.Store(true)
			}
			return &http.Response{StatusCode: status, Request: r, Body: io.NopCloser(strings.NewReader(`{"locked":true,"atMostOnce":true,"token":"0f","leaseMs":60000}`))}, nil
		})
		c, err := client.New(client.WithServers("http://a"), client.WithAPIKey("k"), client.WithHTTPClient(&http.Client{Transport: cluster}))
		if err != nil {
			t.Fatal(err)
		}
		protect, err := New(c, Config{Scope: "s", Principal: func(*http.Request) string { return "ann" }})
		if err != nil {
			t.Fatal(err)
		}
		r := httptest.NewRequest(http.MethodPost, "/", nil)
		r.Header.Set("Idempotency-Key", "k")
		protect(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "receipt") })).ServeHTTP(httptest.NewRecorder(), r)
		if err := c.Flush(t.Context()); err != nil || !saved.Load() {
			t.Errorf("Flush = %v, and saved = %t; want nil and true", err, saved.Load())
		}
	})
}

// TestFailOpenKeepsTheKey has a claim that is granted as an outage begins. A free key would let the retry run the handler again.
func TestFailOpenKeepsTheKey(t *testing.T) {
	t.Parallel()
	for name, grantTakes := range map[string]time.Duration{"no response": 0, "no renewal": 4 * time.Second} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var ran atomic.Bool
				cluster := transportFunc(func(r *http.Request) (*http.Response, error) {
					status := http.StatusGatewayTimeout
					if ran.Load() || strings.HasSuffix(r.URL.Path, "release") {
						t.Errorf("the client has sent %s %s, want no release, and no request once the handler has run", r.Method, r.URL.Path)
						return &http.Response{StatusCode: 401, Request: r, Body: io.NopCloser(strings.NewReader(`{"title":"no","code":"invalid_api_key"}`))}, nil
					} else if r.URL.Path == "/v1/record" && grantTakes > 0 {
						time.Sleep(grantTakes)
						status = http.StatusOK
					}
					return &http.Response{StatusCode: status, Request: r, Body: io.NopCloser(strings.NewReader(`{"locked":true,"atMostOnce":true,"token":"0f","leaseMs":6000}`))}, nil
				})
				c, err := client.New(client.WithServers("http://a"), client.WithAPIKey("k"), client.WithHTTPClient(&http.Client{Transport: cluster}))
				if err != nil {
					t.Fatal(err)
				}
				protect, err := New(c, Config{Scope: "s", Principal: func(*http.Request) string { return "ann" }, FailOpen: true})
				if err != nil {
					t.Fatal(err)
				}
				r := httptest.NewRequest(http.MethodPost, "/", nil)
				r.Header.Set("Idempotency-Key", "k")
				protect(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { ran.Store(true) })).ServeHTTP(httptest.NewRecorder(), r)
				if err := c.Flush(t.Context()); err != nil || !ran.Load() {
					t.Errorf("Flush = %v, and ran = %t; want nil and true", err, ran.Load())
				}
			})
		})
	}
}
