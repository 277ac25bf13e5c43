package recordapi_test

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/fsm"
)

// BenchmarkClaim bounds what the edge itself costs, with the state machine's share.
func BenchmarkClaim(b *testing.B) { benchmarkClaim(b, func(*apitest.Server) {}) }

// BenchmarkLimitedClaim shows what a limit per API key adds, and BenchmarkClaimAmongFailures what it does when
// credentials of another address have just been refused.
func BenchmarkLimitedClaim(b *testing.B) {
	benchmarkClaim(b, func(s *apitest.Server) { s.Records.LimitTo(1_000_000) })
}

func BenchmarkClaimAmongFailures(b *testing.B) {
	benchmarkClaim(b, func(s *apitest.Server) { apitest.Attempt(b, s, "192.0.2.99:1") })
}

func benchmarkClaim(b *testing.B, prepare func(*apitest.Server)) {
	n, key := fakenode.New(b, "n1")
	s := apitest.NewServer(b, n, nil)
	start := time.Now()
	s.Config.Now = func() time.Time { return time.UnixMilli(n.NowMs).Add(time.Since(start)) } // the fake node's stands still
	prepare(s)
	b.ReportAllocs()
	for b.Loop() {
		r := httptest.NewRequest("POST", "/v1/record", strings.NewReader(`{"scope":"orders","key":"order-2001"}`))
		r.Header.Set("Authorization", "Bearer "+key)
		r.Header.Set("Content-Type", "application/json")
		w := httptest.NewRecorder()
		s.ServeHTTP(w, r)
		if w.Code != http.StatusOK {
			b.Fatalf("status = %d, want 200; body: %s", w.Code, w.Body)
		}
	}
}

// BenchmarkWebhook receives events of Stripe that are new: the way from the request to the state machine and back.
func BenchmarkWebhook(b *testing.B) {
	g := apitest.NewGateway(b, nil)
	g.Node.Apply(fsm.UpdateTenant{Tenant: 1, SetSuspended: true, Suspended: true}) // keeps the state small
	at, pad := g.Server.Config.Now(), strings.Repeat("x", 1_000)
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		body := `{"id":"evt_` + strconv.Itoa(i) + `","type":"charge.refunded","created":1700000000,"pad":"` + pad + `"}`
		r := httptest.NewRequest("POST", apitest.StripeRoute, strings.NewReader(body))
		r.Header.Set("Stripe-Signature", webhook.SignStripe(apitest.Secret, []byte(body), at))
		r.Header.Set("Content-Type", "application/json")
		w := httptest.NewRecorder()
		g.Server.ServeHTTP(w, r)
		if w.Code != http.StatusOK {
			b.Fatalf("status = %d, want 200; body: %s", w.Code, w.Body)
		}
	}
}
