package delivery

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

const proxyPassword, proxyAuthorization = "s3cret", "Basic bm9kZTpzM2NyZXQ="

// proxyTestNames are all the names that mockResolver knows.
var proxyTestNames = map[string][]string{
	"shop.test.": {"127.0.0.2"}, "inner.test.": {"10.0.0.1"}, "mixed.test.": {"10.0.0.1", "127.0.0.2"}, "two.test.": {"127.0.0.3", "127.0.0.2"},
}

// mockResolver answers from proxyTestNames, without a socket.
func mockResolver() *net.Resolver {
	return &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go func() {
			defer server.Close()
			buf := make([]byte, 512)
			n, _ := server.Read(buf)
			var m dnsmessage.Message
			if n < 2 || m.Unpack(buf[2:n]) != nil { // on a stream, a message follows its length
				return
			}
			q := m.Questions[0]
			m.Response, m.RecursionAvailable, m.Additionals, m.RCode = true, true, nil, dnsmessage.RCodeNameError
			for _, a := range proxyTestNames[q.Name.String()] {
				if m.RCode = dnsmessage.RCodeSuccess; q.Type == dnsmessage.TypeA {
					m.Answers = append(m.Answers, dnsmessage.Resource{
						Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}, Body: &dnsmessage.AResource{A: netip.MustParseAddr(a).As4()},
					})
				}
			}
			out, _ := m.Pack()
			_, _ = server.Write(append([]byte{byte(len(out) >> 8), byte(len(out))}, out...))
		}()
		return client, nil
	}}
}

// mockProxy notes what it is asked for. All of its tunnels lead to one server of the test, whatever their target.
type mockProxy struct {
	to       string
	response string // sent instead of opening a tunnel, unless it is ""

	mu      sync.Mutex
	targets []string
}

func (p *mockProxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	p.targets = append(p.targets, r.Method+" "+r.RequestURI)
	p.mu.Unlock()
	conn, _, _ := http.NewResponseController(w).Hijack()
	defer conn.Close()
	switch {
	case r.Header.Get("Proxy-Authorization") != proxyAuthorization:
		_, _ = io.WriteString(conn, "HTTP/1.1 407 No\r\n\r\n")
	case p.response != "":
		_, _ = io.WriteString(conn, p.response)
	case strings.HasPrefix(r.Host, "127.0.0.3:"):
		_, _ = io.WriteString(conn, "HTTP/1.1 502 No\r\n\r\n")
	default:
		destination, err := net.Dial("tcp", p.to)
		if err != nil {
			return
		}
		_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\n\r\n")
		go func() {
			defer destination.Close()
			_, _ = io.Copy(destination, conn)
		}()
		_, _ = io.Copy(conn, destination)
	}
}

// shopCertificate is a certificate for shop.test and for 127.0.0.1.
func shopCertificate(t *testing.T) (*tls.Config, *x509.CertPool) {
	t.Helper()
	public, key, _ := ed25519.GenerateKey(rand.Reader)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), DNSNames: []string{"shop.test"}, IPAddresses: []net.IP{{127, 0, 0, 1}},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
	if err != nil {
		t.Fatal(err)
	}
	certificate, _ := x509.ParseCertificate(der)
	roots := x509.NewCertPool()
	roots.AddCert(certificate)
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}, roots
}

func TestDeliveriesThroughAProxy(t *testing.T) {
	t.Parallel()
	const shop, checked, words = "https://shop.test/", "127.0.0.2:443", "words of the proxy"
	refusal := func(status string) string {
		return "HTTP/1.1 " + status + " " + words + "\r\nRetry-After: 600\r\n\r\n" + words + proxyAuthorization
	}
	for name, c := range map[string]struct {
		url, response, password    string
		resolves, secure, mistaken bool
		target                     string // the last one that the proxy was asked for
		failure                    string // "" if the destination has responded
	}{
		"https":                    {url: shop, target: checked},
		"http":                     {url: "http://shop.test:8080/", target: "127.0.0.2:8080"},
		"a proxy with TLS":         {url: shop, secure: true, target: checked},
		"a second address":         {url: "http://two.test/", target: "127.0.0.2:80"},
		"the proxy resolves":       {url: shop, resolves: true, target: "shop.test:443"},
		"another host's name":      {url: "https://mixed.test/", target: checked, failure: failedCertificate},
		"an address not allowed":   {url: "https://127.0.0.9/", failure: failedNotAllowed},
		"an unknown name":          {url: "https://nobody.test/", failure: failedName},
		"a wrong password":         {url: shop, password: "x", target: checked, failure: string(errProxyCredentials)},
		"a proxy without TLS":      {url: shop, mistaken: true, failure: string(errProxyUnreachable)},
		"403":                      {url: shop, response: refusal("403"), target: checked, failure: string(errProxyRefused)},
		"410 for http":             {url: "http://shop.test/", response: refusal("410"), target: "127.0.0.2:80", failure: string(errProxyRefused)},
		"503":                      {url: shop, response: refusal("503"), target: checked, failure: string(errProxyUpstream)},
		"no HTTP":                  {url: shop, response: words + proxyAuthorization + "\r\n", target: checked, failure: string(errProxyResponse)},
		"a response after its 200": {url: "http://shop.test/", response: "HTTP/1.1 200 OK\r\n\r\n" + refusal("410"), target: "127.0.0.2:80", failure: string(errProxyResponse)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			certificate, roots := shopCertificate(t)
			listen := func(h http.Handler, secure bool) *httptest.Server {
				server := httptest.NewUnstartedServer(h)
				server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug)
				if t.Cleanup(server.Close); secure {
					server.TLS = certificate
					server.StartTLS()
				} else {
					server.Start()
				}
				return server
			}
			destination := listen(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if !strings.Contains(c.url, r.Host) {
					t.Errorf("host at the destination = %s, want that of %s", r.Host, c.url)
				}
				assert.Equal(t, "Proxy-Authorization at the destination", r.Header.Get("Proxy-Authorization"), "")
				http.Error(w, "an inner service", http.StatusConflict)
			}), strings.HasPrefix(c.url, "https"))
			mock := &mockProxy{to: destination.Listener.Addr().String(), response: c.response}
			server := listen(mock, c.secure)
			if c.mistaken { // the setting says https
				server = listen(mock, false)
				server.URL = strings.Replace(server.URL, "http", "https", 1)
			}
			u, err := ParseProxyURL(strings.Replace(server.URL, "//", "//node:"+proxyPassword+c.password+"@", 1))
			if err != nil {
				t.Fatal(err)
			}
			var log lockedBuffer
			proxy, guard := NewProxy(u, c.resolves, slog.New(slog.NewTextHandler(&log, nil))), newTestGuard(t, "127.0.0.2/31")
			proxy.roots, guard.resolver = roots, mockResolver()

			o := newOutbox(t)
			s := o.source("default", c.url, nil)
			start(t, o, func(w *Worker) { w.cfg.Guard, w.transports = guard, newTransports(guard, roots).through(proxy, guard) })
			e := o.waitAttempts(o.accept(s, "evt_1"), 1)
			a := e.Kept[0]
			var wantStatus uint16
			var wantAnswer string // the reason why the destination's words are withheld
			if c.failure == "" {
				wantStatus = http.StatusConflict
				wantAnswer = fsm.WithheldAllowedRange
			}
			if c.resolves {
				wantAnswer = fsm.WithheldUnknownAddress
			}
			assert.Equal(t, "status code of the attempt", a.StatusCode, wantStatus)
			assert.Equal(t, "error of the attempt", a.Error, c.failure)
			assert.Equal(t, "stored answer", a.Answer, wantAnswer)
			assert.Equal(t, "status of the event", e.StatusIn(o.Directory()), fsm.EventQueued)
			mock.mu.Lock()
			defer mock.mu.Unlock()
			if c.target == "" && len(mock.targets) > 0 {
				t.Errorf("requests to the proxy = %q, want none", mock.targets)
			}
			if c.target != "" && !slices.Contains(mock.targets, "CONNECT "+c.target) {
				t.Errorf("requests to the proxy = %q, want CONNECT %s among them", mock.targets, c.target)
			}
			logged := log.String()
			if wantWarning := strings.Contains(c.failure, "proxy"); wantWarning != (logged != "") {
				t.Errorf("log = %q, want a warning: %t", logged, wantWarning)
			}
			if strings.Contains(logged, proxyPassword) || strings.Contains(logged, proxyAuthorization) {
				t.Errorf("log = %q, want none of the proxy's credentials", logged)
			}
		})
	}
}

// TestProxyTargets opens no connection.
func TestProxyTargets(t *testing.T) {
	t.Parallel()
	g := newTestGuard(t, "127.0.0.2/32")
	g.resolver = mockResolver()
	for _, c := range []struct {
		address         string
		secure, resolve bool
		want            string // "" if it is not allowed
	}{
		{"mixed.test:443", true, true, "127.0.0.2:443"},
		{"inner.test:443", true, true, ""},
		{"inner.test:443", true, false, "inner.test:443"},
		{"shop.test:443", false, false, ""},
		{"shop.test:8443", true, false, ""},
		{"127.0.0.2:80", false, false, "127.0.0.2:80"},
		{"10.0.0.1:443", true, false, ""},
		{"[::ffff:10.0.0.1]:443", true, false, ""},
		{"2130706433:443", true, false, ""},
		{anyPublic.String() + ":443", true, true, anyPublic.String() + ":443"},
		{anyPublic.String() + ":443", false, true, ""},
		{anyPublic.String() + ":22", true, true, ""},
	} {
		got, err := g.proxyTargets(t.Context(), c.address, c.secure, c.resolve)
		if strings.Join(got, " ") != c.want {
			t.Errorf("%+v: targets = %q, want %q", c, got, c.want)
		}
		if wantRefusal := c.want == ""; errors.Is(err, ErrNotAllowed) != wantRefusal {
			t.Errorf("%+v: error = %v, want ErrNotAllowed: %t", c, err, wantRefusal)
		}
	}
}

// Proxy is an exported type, so it must stay comparable.
var _ map[Proxy]bool
