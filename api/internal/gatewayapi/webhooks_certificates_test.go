package gatewayapi_test

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/gatewayapi"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/fsm"
)

const certificateURL = "https://api.paypal.com/v1/notifications/certs/CERT-"

// certificateHost responds to a server's fetches without a network, and counts them.
type certificateHost struct {
	asked  atomic.Int64
	answer http.HandlerFunc
}

func newCertificateHost(s *apitest.Server) *certificateHost {
	h := new(certificateHost)
	s.Gateway.Certificates().Client.Transport = h
	return h
}

func (h *certificateHost) RoundTrip(r *http.Request) (*http.Response, error) {
	h.asked.Add(1)
	w := httptest.NewRecorder()
	h.answer(w, r)
	return w.Result(), nil
}

// sendCertificate responds with a certificate that has signed nothing.
func sendCertificate(w http.ResponseWriter, _ *http.Request) {
	ts := httptest.NewTLSServer(nil)
	defer ts.Close()
	pem.Encode(w, &pem.Block{Type: "CERTIFICATE", Bytes: ts.Certificate().Raw})
}

// TestStrangersDoNotBlockPayPal: somebody who names certificates that do not exist has few fetched. From one address he blocks
// no other caller of the source, and from many he blocks no other source.
func TestStrangersDoNotBlockPayPal(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	h := newCertificateHost(g.Server)
	g.AddSource(t, fsm.Source{Provider: "paypal", Options: []byte(`{"webhookId":"WH-1"}`)})
	g.AddSource(t, fsm.Source{Provider: "paypal", Name: "other", Options: []byte(`{"webhookId":"WH-2"}`)})
	send := func(address, query, certificate string) *httptest.ResponseRecorder {
		r := httptest.NewRequest("POST", "/v1/t/demo/webhooks/paypal"+query, strings.NewReader(`{"id":"WH-3"}`))
		r.RemoteAddr = address + ":1"
		for name, value := range map[string]string{
			"Paypal-Transmission-Id": "a", "Paypal-Transmission-Time": g.Server.Config.Now().Format(time.RFC3339),
			"Paypal-Transmission-Sig": "AAAA", "Paypal-Auth-Algo": "SHA256withRSA", "Paypal-Cert-Url": certificateURL + certificate,
		} {
			r.Header.Set(name, value)
		}
		w := httptest.NewRecorder()
		g.Server.ServeHTTP(w, r)
		return w
	}
	h.answer = http.NotFound
	for i := range 50 {
		apitest.WantWebhookProblem(t, send("192.0.2.1", "", fmt.Sprint(i)), problem.VerifierUnavailable, "verifier unavailable")
	}
	if asked := h.asked.Load(); asked > gatewayapi.CertificateWindow/gatewayapi.CertificateCallerCost {
		t.Errorf("a stranger had %d certificates fetched", asked)
	}
	h.answer = sendCertificate // which signed nothing: to be told so takes the certificate
	apitest.WantWebhookProblem(t, send("198.51.100.1", "", "real"), problem.InvalidSignature, "invalid signature")
	h.answer = http.NotFound
	for i := range 200 {
		send(fmt.Sprintf("192.0.2.%d", i), "", fmt.Sprint("x", i))
	}
	h.answer = sendCertificate
	apitest.WantWebhookProblem(t, send("198.51.100.1", "?source=other", "real"), problem.InvalidSignature, "invalid signature")
}

// TestPayPalWebhook: what cannot be fetched is the provider's to send again, and is no bad signature.
func TestPayPalWebhook(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	h := newCertificateHost(g.Server)
	g.AddSource(t, fsm.Source{Provider: "paypal", Options: []byte(`{"webhookId":"WH-1"}`)})
	post := func(url string) *httptest.ResponseRecorder {
		return apitest.Call(t, g.Server, "POST", "/v1/t/demo/webhooks/paypal", `{"id":"WH-2"}`, "Paypal-Transmission-Id: a",
			"Paypal-Transmission-Time: "+g.Server.Config.Now().Format(time.RFC3339), "Paypal-Transmission-Sig: AAAA",
			"Paypal-Auth-Algo: SHA256withRSA", "Paypal-Cert-Url: "+url)
	}
	h.answer = http.NotFound
	apitest.WantWebhookProblem(t, post(certificateURL+"1"), problem.VerifierUnavailable, "verifier unavailable")
	h.answer = sendCertificate
	apitest.WantWebhookProblem(t, post(certificateURL+"1"), problem.InvalidSignature, "invalid signature")
	before := h.asked.Load()
	apitest.WantWebhookProblem(t, post("https://paypal.evil.example/cert"), problem.InvalidSignature, "invalid signature")
	if h.asked.Load() != before {
		t.Error("a certificate of somebody else was fetched")
	}
}
