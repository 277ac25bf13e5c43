package pipeline_test

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// testConnection is a connection to a server, from an address of this machine.
type testConnection struct {
	net.Conn
	answers *bufio.Reader
}

func connect(t *testing.T, v *apitest.Serving, from string) *testConnection {
	t.Helper()
	if from != "127.0.0.1" && runtime.GOOS != "linux" {
		t.Skip("only Linux has more than one loopback address")
	}
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	conn, err := dialer.Dial("tcp", v.Addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	if err := conn.SetDeadline(time.Now().Add(20 * time.Second)); err != nil {
		t.Fatal(err)
	}
	return &testConnection{conn, bufio.NewReader(conn)}
}

// get returns the status of an answer, and whether the connection ends with it.
func (c *testConnection) get(target, key string) (status int, last bool, err error) {
	fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer %s\r\n\r\n", target, key)
	resp, err := http.ReadResponse(c.answers, nil)
	if err != nil {
		return 0, false, err
	}
	io.Copy(io.Discard, resp.Body)
	return resp.StatusCode, resp.Close, nil
}

// TestOneAddressCannotHoldAllConnections: it keeps as many as it can get. Health checks are answered all the same, its own
// too, and other callers served.
func TestOneAddressCannotHoldAllConnections(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	v := apitest.Serve(t, apitest.NewServer(t, n, func(c *api.Config) { c.MaxConnections = 8 }))
	const record = "/v1/record?scope=s&key=k"
	for i := range 8 {
		if _, _, err := connect(t, v, "127.0.0.1").get("/livez", ""); err != nil {
			t.Fatalf("connection %d: %v", i, err)
		}
	}
	for _, c := range []struct {
		from, target string
		status       int
		last         bool
	}{
		{"127.0.0.1", "/livez", 200, true}, {"127.0.0.1", "/readyz", 200, true}, {"127.0.0.1", record, 503, true},
		{"127.0.0.2", "/livez", 200, false}, {"127.0.0.3", record, 200, false},
		{"127.0.0.4", "/livez", 200, true}, {"127.0.0.4", record, 503, true}, // now all are taken
	} {
		what := c.target + " from " + c.from
		status, last, err := connect(t, v, c.from).get(c.target, key)
		if assert.NoError(t, what, err) {
			assert.Equal(t, what+": status", status, c.status)
			assert.Equal(t, what+": is the last response", last, c.last)
		}
	}
}

// TestSpareConnectionsAreBounded: who opens one after the other closes its own.
func TestSpareConnectionsAreBounded(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	v := apitest.Serve(t, apitest.NewServer(t, n, func(c *api.Config) { c.MaxConnections = 1 }))
	if _, _, err := connect(t, v, "127.0.0.1").get("/livez", ""); err != nil {
		t.Fatal(err)
	}
	other := connect(t, v, "127.0.0.2")
	var flood []*testConnection
	for range 3 * pipeline.OverflowConnections {
		flood = append(flood, connect(t, v, "127.0.0.1"))
	}
	if status, _, err := connect(t, v, "127.0.0.1").get("/livez", ""); err != nil || status != 200 {
		t.Errorf("a health check in the flood: %d, %v", status, err)
	}
	if status, _, err := other.get("/livez", ""); err != nil || status != 200 {
		t.Errorf("another address: %d, %v", status, err)
	}
	for i, c := range flood[:2*pipeline.OverflowConnections] {
		if _, err := c.answers.ReadByte(); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("connection %d is still open: %v", i, err)
		}
	}
}

// testCertificate is good for 127.0.0.1, and roots trust it.
func testCertificate(t *testing.T) (pair tls.Certificate, roots *x509.CertPool) {
	t.Helper()
	ts := httptest.NewTLSServer(nil)
	ts.Close()
	roots = x509.NewCertPool()
	roots.AddCert(ts.Certificate())
	return ts.TLS.Certificates[0], roots
}

// withTLS makes a server speak TLS; what is less than 1.2 is raised.
func withTLS(pair tls.Certificate) func(*api.Config) {
	return func(c *api.Config) {
		get := func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &pair, nil }
		c.TLS = &tls.Config{MinVersion: tls.VersionTLS10, GetCertificate: get}
	}
}

func TestServeTLS(t *testing.T) {
	t.Parallel()
	certificate, roots := testCertificate(t)
	v := apitest.Serve(t, apitest.NewServer(t, nil, withTLS(certificate)))
	for _, c := range []struct {
		version uint16
		want    bool
	}{{tls.VersionTLS13, true}, {tls.VersionTLS12, true}, {tls.VersionTLS11, false}} {
		client := &http.Client{Transport: &http.Transport{
			ForceAttemptHTTP2: true, DisableKeepAlives: true,
			TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS10, MaxVersion: c.version},
		}}
		resp, err := client.Get("https://" + v.Addr + "/livez")
		if (err == nil) != c.want {
			t.Errorf("%s: %v", tls.VersionName(c.version), err)
		}
		if err != nil {
			continue
		}
		resp.Body.Close()
		what := tls.VersionName(c.version)
		assert.Equal(t, what+": status", resp.StatusCode, 200)
		assert.Equal(t, what+": protocol", resp.Proto, "HTTP/1.1")
		assert.Equal(t, what+": TLS version", resp.TLS.Version, c.version)
	}
	got := v.Raw(t, "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n")
	if !strings.HasPrefix(got, "HTTP/1.0 400 ") || !strings.Contains(got, "HTTP request to an HTTPS server") {
		t.Errorf("plain HTTP was answered %q", got)
	}
}

// TestHandshakeIsBounded: who connects and says nothing takes a place, and loses it again before saying a word.
func TestHandshakeIsBounded(t *testing.T) {
	t.Parallel()
	certificate, roots := testCertificate(t)
	s := apitest.NewServer(t, nil, func(c *api.Config) {
		withTLS(certificate)(c)
		c.MaxConnections = 1
	})
	s.ShortenLeaderWait()
	v := apitest.Serve(t, s)
	silent, err := net.Dial("tcp", v.Addr)
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	tell := func() string {
		conn, err := tls.DialWithDialer(&net.Dialer{Timeout: 20 * time.Second}, "tcp", v.Addr, &tls.Config{RootCAs: roots})
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		io.WriteString(conn, "GET /v1/record HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
		answer, _ := io.ReadAll(conn)
		return string(answer)
	}
	if got := tell(); !strings.Contains(got, `"code":"busy"`) {
		t.Errorf("beside the silent connection: %q", got)
	}
	_ = silent.SetReadDeadline(time.Now().Add(20 * time.Second))
	if n, err := silent.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("the silent connection: %d bytes, %v", n, err)
	}
	testcluster.Eventually(t, "the place to be free", func() bool { return strings.Contains(tell(), `"code":"no_leader"`) })
}

func TestForwardByTLS(t *testing.T) {
	t.Parallel()
	certificate, roots := testCertificate(t)
	p := apitest.NewPair(t, api.FollowersForward)
	v := apitest.Serve(t, apitest.NewServer(t, p.Leader, withTLS(certificate)))
	p.Peer.HTTPURL = "https://" + v.Addr
	p.Follower.Follow(&p.Peer)
	body := `{"scope":"s","key":"k"}`
	for _, c := range []struct {
		name  string
		roots func() *x509.CertPool
		url   string
		want  int
	}{
		{"the CAs of the system", nil, p.Peer.HTTPURL, 503},
		{"no CA", x509.NewCertPool, p.Peer.HTTPURL, 503},
		{"the leader's CA", func() *x509.CertPool { return roots }, p.Peer.HTTPURL, 200},
		{"another name", func() *x509.CertPool { return roots },
			strings.Replace(p.Peer.HTTPURL, "127.0.0.1", "localhost", 1), 503},
	} {
		follower := apitest.NewServer(t, p.Follower, func(cfg *api.Config) {
			cfg.Followers, cfg.ForwardRoots = api.FollowersForward, c.roots
		})
		if c.want == 503 {
			follower.ShortenLeaderWait()
		}
		peer := p.Peer
		peer.HTTPURL = c.url
		p.Follower.Follow(&peer)
		w := apitest.Call(t, follower, "POST", "/v1/record", body, apitest.AsTenant(p.Key))
		if w.Code != c.want {
			t.Errorf("%s: got %d %s, want %d", c.name, w.Code, w.Body, c.want)
		}
		follower.Pipeline.Forwarder().CloseIdleConnections()
	}
}
