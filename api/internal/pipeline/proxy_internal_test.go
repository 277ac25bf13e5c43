package pipeline

import (
	"net"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strings"
	"testing"
)

// Trusted has the address from which call sends its requests.
var Trusted = proxies{netip.MustParsePrefix("192.0.2.1/32"), netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("fd00::/8")}

func TestClientBehindProxies(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ remote, lines, want string }{
		{"198.51.100.9:1", "203.0.113.7", "198.51.100.9"},
		{"198.51.100.9:1", "203.0.113.7, 10.0.0.1", "198.51.100.9"},
		{"10.0.0.1:1", "203.0.113.7", "203.0.113.7"},
		{"10.0.0.1:1", "", "10.0.0.1"},
		{"10.0.0.1:1", "198.51.100.9, 203.0.113.7", "203.0.113.7"},
		{"10.0.0.1:1", "198.51.100.9\n203.0.113.7,10.0.0.2", "203.0.113.7"},
		{"10.0.0.1:1", "10.0.0.3, 10.0.0.2", "10.0.0.3"},
		{"10.0.0.1:1", "198.51.100.9, unknown, 10.0.0.2", "10.0.0.2"},
		{"10.0.0.1:1", "203.0.113.7:4711", "203.0.113.7"},
		{"[::ffff:10.0.0.1]:1", "::ffff:203.0.113.7", "203.0.113.7"},
		{"[fd00::1%eth0]:1", "[2001:db8::7]:4711", "2001:db8::7"},
		{"[fd00::1]:1", "[2001:db8::7]", "2001:db8::7"},
		{"@", "203.0.113.7", ""},
	} {
		r := httptest.NewRequest("GET", "/", nil)
		r.RemoteAddr, r.Header["X-Forwarded-For"] = c.remote, strings.Split(c.lines, "\n")
		if got := (&Caller{remote: c.remote, proxiedFor: Trusted.clientOf(r)}).clientAddress(); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestTrustedProxyGetsAllConnections(t *testing.T) {
	t.Parallel()
	plain, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer plain.Close()
	l := limitConnections(plain, 4, netip.MustParsePrefix("127.0.0.1/32"))
	for i := range 5 {
		out, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer out.Close()
		in, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer in.Close()
		if hasSlot := in.(*connection).takeSlot(); hasSlot != (i < 4) {
			t.Errorf("connection %d has a place: %t", i+1, hasSlot)
		}
	}
}

func TestCalledURLBehindAProxy(t *testing.T) {
	t.Parallel()
	s := bareServer(t, func(c *Config) { c.PublicURL = &url.URL{Scheme: "https", Host: "in.example"} })
	for _, c := range []struct{ remote, host, proto, want string }{
		{"10.0.0.1:1", "node1:4000", "", "https://in.example"},
		{"198.51.100.9:1", "in.example", "https", "https://in.example"},
		{"198.51.100.9:1", "in.example", "", "http://in.example"},
		{"198.51.100.9:1", "node1:4000", "https", "http://node1:4000"},
	} {
		r := httptest.NewRequest("POST", "/hook?source=eu", nil)
		r.RemoteAddr, r.Host, r.Header["X-Forwarded-Proto"] = c.remote, c.host, []string{c.proto}
		req := Request{r: r, Caller: Caller{s: s, proxiedFor: Trusted.clientOf(r)}}
		if got := req.CalledURL(); got != c.want+"/hook?source=eu" {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestCalledURL(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ target, uri, want string }{
		{"http://a.example/p?q=%20", "/p?q=%20", "http://a.example/p?q=%20"},
		{"https://a.example:8443/p", "/p", "https://a.example:8443/p"},
		{"http://a.example/p?q", "http://a.example/p?q", "http://a.example/p?q"},
	} {
		r := httptest.NewRequest("POST", tt.target, nil)
		r.RequestURI = tt.uri
		r.Header.Set("X-Forwarded-Proto", "https")
		r.Header.Set("X-Forwarded-Host", "b.example")
		if got := (&Request{r: r, Caller: Caller{s: new(Server)}}).CalledURL(); got != tt.want {
			t.Errorf("%s: %s", tt.want, got)
		}
	}
}
