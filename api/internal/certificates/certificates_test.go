package certificates

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// certificateHost serves certificates under every name, and counts what is asked for.
type certificateHost struct {
	*httptest.Server
	asked  atomic.Int64
	answer func(w http.ResponseWriter, r *http.Request)
}

// newCertificateHost returns a host, and certificates that are fetched from it.
func newCertificateHost(t *testing.T) (*certificateHost, *Store) {
	t.Helper()
	h := new(certificateHost)
	h.Server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.asked.Add(1)
		h.answer(w, r)
	}))
	t.Cleanup(h.Close)
	h.answer = func(w http.ResponseWriter, _ *http.Request) { w.Write(h.pem()) }
	c := New(nil)
	transport := h.Client().Transport.(*http.Transport).Clone()
	transport.TLSClientConfig.ServerName = "example.com" // whom the test's certificate is for
	transport.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, h.Listener.Addr().String())
	}
	c.Client.Transport = transport
	t.Cleanup(c.Client.CloseIdleConnections)
	return h, c
}

func (h *certificateHost) pem() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: h.Certificate().Raw})
}

const certificateURL = "https://api.paypal.com/v1/notifications/certs/CERT-"

func always() bool { return true }

// transportFunc answers requests without a network.
type transportFunc func(*http.Request) (*http.Response, error)

func (f transportFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// TestCertificatesAreFetchedOnce: who asks for what is being fetched waits for it, and needs no token.
func TestCertificatesAreFetchedOnce(t *testing.T) {
	t.Parallel()
	h, _ := newCertificateHost(t)
	chain := h.pem()
	synctest.Test(t, func(t *testing.T) {
		c, release, asked := New(nil), make(chan struct{}), 0
		var tokens atomic.Int64
		once := func() bool { return tokens.Add(1) == 1 }
		c.Client.Transport = transportFunc(func(r *http.Request) (*http.Response, error) {
			asked++
			<-release
			return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(chain)), Request: r}, nil
		})
		var all sync.WaitGroup
		for range 20 {
			all.Go(func() {
				if got, err := c.Fetch(certificateURL+"1", once); err != nil || len(got) != 1 {
					t.Errorf("%d certificates, %v", len(got), err)
				}
			})
		}
		synctest.Wait()
		close(release)
		all.Wait()
		if asked != 1 {
			t.Errorf("asked %d times", asked)
		}
	})
}

func TestCertificatesThatAreRefused(t *testing.T) {
	t.Parallel()
	h, c := newCertificateHost(t)
	for want, answer := range map[string]func(w http.ResponseWriter, r *http.Request){
		"status 404": http.NotFound,
		"status 302": func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, "https://127.0.0.1/", http.StatusFound)
		},
		"more than": func(w http.ResponseWriter, _ *http.Request) { w.Write(make([]byte, maxCertificateBytes+1)) },
		"contains no certificate": func(w http.ResponseWriter, _ *http.Request) {
			pem.Encode(w, &pem.Block{Type: "PRIVATE KEY", Bytes: []byte("x")})
		},
		"reading a certificate": func(w http.ResponseWriter, _ *http.Request) {
			pem.Encode(w, &pem.Block{Type: "CERTIFICATE", Bytes: []byte("x")})
		},
		"a chain has more than 8": func(w http.ResponseWriter, _ *http.Request) {
			w.Write(bytes.Repeat(h.pem(), maxCertificateChain+1))
		},
		"EOF": func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
	} {
		h.answer = answer
		if chain, err := c.Fetch(certificateURL+"1", always); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %d certificates, %v", want, len(chain), err)
		}
	}
}

// TestKeptCertificates: what has verified a webhook is kept, and nothing else takes its place.
func TestKeptCertificates(t *testing.T) {
	t.Parallel()
	h, c := newCertificateHost(t)
	fetch := func() {
		t.Helper()
		if _, err := c.Fetch(certificateURL+"1", always); err != nil {
			t.Fatal(err)
		}
	}
	fetch()
	fetch()
	if len(c.kept) > 0 || h.asked.Load() != 2 {
		t.Errorf("%d chains are kept that have verified nothing, after %d fetches", len(c.kept), h.asked.Load())
	}
	c.Keep(certificateURL+"1", []*x509.Certificate{h.Certificate()})
	for range 10 {
		fetch()
	}
	if h.asked.Load() != 2 {
		t.Errorf("asked %d times", h.asked.Load())
	}
	for i := range 2 * maxKeptChains {
		c.Keep(fmt.Sprint(i), []*x509.Certificate{h.Certificate()})
	}
	if len(c.kept) > maxKeptChains {
		t.Errorf("%d are kept", len(c.kept))
	}
}
