package proxy

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/client/clienttest"
	"github.com/syllecta/syllecta/api/client/idempotency"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
)

const (
	patience = 90 * time.Second
	user     = "X-User: secret-of-ann"
	key      = "Idempotency-Key: k"
)

// rig is a service behind a proxy.
type rig struct {
	*testing.T
	client           *client.Client
	clock            *clienttest.Clock
	service          *httptest.Server
	address, metrics string
	runs             atomic.Int32
	stop             context.CancelFunc
	stopped          chan struct{}
}

// newRig calls prepare before the service starts, and change before the proxy does.
func newRig(t *testing.T, service http.HandlerFunc, change func(*Config), prepare ...func(*rig)) *rig {
	g := &rig{T: t, stopped: make(chan struct{})}
	g.client, g.clock = clienttest.New(t)
	g.service = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		g.runs.Add(1)
		service(w, r)
	}))
	for _, f := range prepare {
		f(g)
	}
	if g.service.EnableHTTP2 {
		g.service.StartTLS()
	} else {
		g.service.Start()
	}
	t.Cleanup(g.service.Close)
	config := Config{
		Config: idempotency.Config{
			Scope: "s", Methods: []string{"POST"}, Logger: slog.New(slog.NewTextHandler(secretFree{t}, nil)),
		},
		Upstream: assert.MustGet(url.Parse(g.service.URL)), PrincipalHeader: "X-User", Timeout: patience, DrainTimeout: patience,
	}
	if change != nil {
		change(&config)
	}
	p := assert.MustGet(New(g.client, config))
	if g.service.EnableHTTP2 {
		roots := x509.NewCertPool()
		roots.AddCert(g.service.Certificate())
		p.tls.RootCAs = roots
	}
	callers, metrics := assert.MustGet(net.Listen("tcp", "127.0.0.1:0")), assert.MustGet(net.Listen("tcp", "127.0.0.1:0"))
	g.address, g.metrics = callers.Addr().String(), "http://"+metrics.Addr().String()
	var ctx context.Context
	ctx, g.stop = context.WithCancel(t.Context())
	go func() {
		defer close(g.stopped)
		if err := p.Serve(ctx, callers, metrics); err != nil {
			t.Error(err)
		}
	}()
	t.Cleanup(func() { <-g.stopped })
	return g
}

// overTLS makes a service that prefers HTTP/2, and whose certificate the proxy trusts.
func overTLS(g *rig) {
	g.service.EnableHTTP2, g.service.TLS = true, &tls.Config{NextProtos: []string{"h2", "http/1.1"}}
}

type secretFree struct{ t *testing.T }

func (s secretFree) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("secret")) {
		s.t.Errorf("the log has a secret: %s", line)
	}
	return len(line), nil
}

// send writes a request as it is given, so that no client tidies or repeats it.
func (g *rig) send(line, body string, headers ...string) net.Conn {
	return g.begin(line, body, len(body), headers...)
}

// begin leaves the rest of a body of that length to its caller.
func (g *rig) begin(line, body string, length int, headers ...string) net.Conn {
	conn := assert.MustGet(net.Dial("tcp", g.address))
	g.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(patience))
	headers = append(headers, "Host: shop.example", "Content-Length: "+strconv.Itoa(length))
	fmt.Fprintf(conn, "%s HTTP/1.1\r\n%s\r\n\r\n%s", line, strings.Join(headers, "\r\n"), body)
	return conn
}

func response(conn net.Conn) *http.Response {
	return assert.MustGet(http.ReadResponse(bufio.NewReader(conn), nil))
}

func (g *rig) want(status int, line, body string, headers ...string) (http.Header, string) {
	g.Helper()
	res := response(g.send(line, body, headers...))
	text, err := io.ReadAll(res.Body)
	if res.StatusCode != status || err != nil {
		g.Fatalf("%s with %q: got %d %.200s (%v), want %d", line, headers, res.StatusCode, text, err, status)
	}
	return res.Header, string(text)
}

func (g *rig) wantRuns(want int32) {
	g.Helper()
	if got := g.runs.Load(); got != want {
		g.Errorf("the service ran %d times, want %d", got, want)
	}
}

func (g *rig) until(what string, holds func() bool) {
	g.Helper()
	for end := time.Now().Add(patience); !holds(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			g.Fatal("waited in vain for", what)
		}
	}
}

func (g *rig) page(path string) string {
	res := assert.MustGet(http.Get(g.metrics + path))
	defer res.Body.Close()
	return res.Status + "\n" + string(assert.MustGet(io.ReadAll(res.Body)))
}

func (g *rig) counted(outcome string, status int) {
	g.Helper()
	series := fmt.Sprintf(`syllecta_proxy_requests_total{code="%d",outcome=%q}`, status, outcome)
	g.until(series, func() bool { return strings.Contains(g.page("/metrics"), series) })
}

// record is that of user and key.
func (g *rig) record() *types.RecordState {
	name := fmt.Sprintf("%.16x:k", sha256.Sum256([]byte("secret-of-ann")))
	return assert.MustGet(g.client.Record(g.Context(), types.RecordQuery{Scope: "s", Key: name}))
}

func ok(http.ResponseWriter, *http.Request) {}

// hangUp writes raw bytes, and closes the connection.
func hangUp(w http.ResponseWriter, raw string) {
	conn, _, _ := http.NewResponseController(w).Hijack()
	io.WriteString(conn, raw)
	conn.Close()
}

func TestReplay(t *testing.T) {
	t.Parallel()
	g := newRig(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Set-Cookie", "a=b")
		w.Header().Set("Content-Encoding", "gzip")
		z := gzip.NewWriter(w)
		io.Copy(z, r.Body)
		z.Close()
	}, nil)
	first, zipped := g.want(200, "POST /", "paid", user, key, "Accept-Encoding: gzip")
	again, same := g.want(200, "POST /", "paid", user, key, "Accept-Encoding: gzip")
	_, plain := g.want(200, "POST /", "paid", user, key)
	assert.Equal(t, "replayed body with gzip", same, zipped)
	assert.Equal(t, "replayed body without gzip", plain, "paid")
	assert.Equal(t, "Set-Cookie of the first response", first.Get("Set-Cookie"), "a=b")
	assert.Equal(t, "Set-Cookie of the replay", again.Get("Set-Cookie"), "")
	assert.Equal(t, "state of the record", g.record().State, "completed")
	g.want(422, "POST /", "other", user, key)
	g.wantRuns(1)
	g.want(200, "POST /", "paid", "X-User: bob", key)
	g.want(200, "POST /", "paid")
	g.wantRuns(3)
	for outcome, status := range map[string]int{ran: 200, replayed: 200, refused: 422, passed: 200} {
		g.counted(outcome, status)
	}
}

func TestLargeBodies(t *testing.T) {
	t.Parallel()
	g := newRig(t, func(w http.ResponseWriter, r *http.Request) { w.Write(assert.MustGet(io.ReadAll(r.Body))) }, nil)
	large := strings.Repeat("x", 2<<20)
	_, first := g.want(200, "POST /", large, user, key)
	header, again := g.want(500, "POST /", large, user, key)
	if first != large {
		t.Errorf("the first body differs from the upload: got %d bytes, want %d", len(first), len(large))
	}
	assert.Contains(t, "body of the replay", again, `"code":"value_not_kept"`)
	assert.Equal(t, "Idempotent-Body-Omitted of the replay", header.Get("Idempotent-Body-Omitted"), "true")
	g.want(422, "POST /", large+"y", user, key)
	g.wantRuns(1)
}

func TestOnePrincipal(t *testing.T) {
	t.Parallel()
	g := newRig(t, ok, nil)
	for _, headers := range [][]string{{}, {"X-User:"}, {"X_User: bob"}, {user, "x-user: bob"}, {"X-User:", user}, {user, "X_User: bob"}, {user, "X.User: bob"}} {
		if _, text := g.want(400, "POST /", "", append(headers, key)...); !strings.Contains(text, "one header X-User") {
			t.Errorf(`%q: body = %s, want it to contain "one header X-User"`, headers, text)
		}
	}
	g.want(500, "POST /", "", "X-User: undefined", key)
	g.wantRuns(0)

	g = newRig(t, ok, func(c *Config) { c.PrincipalHeader, c.PrincipalCookie = "", "sid" })
	for _, headers := range [][]string{{user}, {"Cookie: sid="}, {"Cookie: sid=a; sid=b"}, {"Cookie: sid=a", "Cookie: sid=b"}, {`Cookie: sid=a\b; sid=b`}} {
		g.want(400, "POST /", "", append(headers, key)...)
	}
	g.want(200, "POST /", "", key, "Cookie: theme=dark; sid=secret-of-ann")
	g.want(200, "POST /", "", key, `Cookie: sid="secret-of-ann"; theme=light`)
	g.wantRuns(1)
	assert.Equal(t, "state of the record", g.record().State, "completed")
}

func TestWhatTheServiceSees(t *testing.T) {
	t.Parallel()
	seen := make(chan *http.Request, 1)
	g := newRig(t, func(_ http.ResponseWriter, r *http.Request) { seen <- r }, nil)
	forged := []string{"Syllecta-Fence: 9", "Syllecta_Fence: 9", "syllecta.fence: 9", "Upgrade: h2c", "Connection: Upgrade, Syllecta-Fence, X-User, Idempotency-Key"}
	check := func(want string) {
		t.Helper()
		r := <-seen
		if got := fmt.Sprint(r.Host, r.RequestURI, " ", r.Header); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
	g.want(200, "GET //a%2Fb?x=1;y=%", "", forged...)
	check("shop.example//a%2Fb?x=1;y=% map[X-Forwarded-For:[127.0.0.1] X-Forwarded-Host:[shop.example] X-Forwarded-Proto:[http]]")

	g.want(200, "POST /", "", append(forged, user, key, "X-Forwarded-For: 192.0.2.1", "X-Forwarded-Proto: https", "X-Forwarded-Host: www.example")...)
	r := <-seen
	fence := assert.MustGet(strconv.ParseUint(r.Header.Get(fenceHeader), 10, 64))
	if fence == 9 || fence == 0 {
		t.Errorf("fence = %d, want the lock's fence, which is neither 0 nor the forged 9", fence)
	}
	if next := assert.MustGet(g.client.Claim(t.Context(), "s", "next")).Lock.Fence(); fence >= next {
		t.Errorf("fence = %d, want less than the next lock's %d", fence, next)
	}
	seen <- r
	check(fmt.Sprintf("shop.example/ map[Content-Length:[0] Idempotency-Key:[k] Syllecta-Fence:[%d] "+
		"X-Forwarded-For:[192.0.2.1, 127.0.0.1] X-Forwarded-Host:[www.example] X-Forwarded-Proto:[https] X-User:[secret-of-ann]]", fence))
}

func TestPathKeepsItsEscapes(t *testing.T) {
	t.Parallel()
	g := newRig(t, func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.RequestURI) }, nil)
	for sent, want := range map[string]string{
		"/a%2F..%2Fb|c": "/a%2F..%2Fb%7Cc", "//%2e%2e/é%3B": "//%2e%2e/%C3%A9%3B", "/a/../(b)[0];c=%2f": "/a/../(b)[0];c=%2f",
	} {
		if _, got := g.want(200, "GET "+sent, ""); got != want {
			t.Errorf("%s arrives as %s, want %s", sent, got, want)
		}
	}
}

func TestNoGuessedTypeAfterEarlyHints(t *testing.T) {
	t.Parallel()
	g := newRig(t, func(w http.ResponseWriter, _ *http.Request) {
		hangUp(w, "HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\n<html>")
	}, nil)
	for _, headers := range [][]string{nil, {user, key}} {
		responses := bufio.NewReader(g.send("POST /", "", headers...))
		assert.MustGet(http.ReadResponse(responses, nil))
		if res := assert.MustGet(http.ReadResponse(responses, nil)); res.StatusCode != 200 || res.Header["Content-Type"] != nil {
			t.Errorf("with %q: got %d %v, want 200 without Content-Type", headers, res.StatusCode, res.Header)
		}
	}
}

// The first request would leave a connection to reuse. The service reads the second one, and closes.
func TestNeverSentTwice(t *testing.T) {
	t.Parallel()
	for _, c := range [][]string{{"POST", "", user, key}, {"POST", "body", user, key}, {"POST", "", "X-" + key}, {"DELETE", "", key}, {"POST", "body"}, {"GET", "", key}} {
		g := newRig(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/close" {
				hangUp(w, "")
			}
		}, nil)
		g.want(200, "GET /", "")
		g.want(502, c[0]+" /close?secret", c[1], c[2:]...)
		g.wantRuns(2)
	}
}

func TestServiceClosesIdleConnections(t *testing.T) {
	t.Parallel()
	g := newRig(t, func(w http.ResponseWriter, _ *http.Request) {
		conn, _, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
		conn.Read(make([]byte, 1)) // it closes just as a next request arrives
	}, nil)
	for i := range 3 {
		g.want(200, "POST /", "body", user, key+strconv.Itoa(i))
	}
}

func TestNeverReachedReleases(t *testing.T) {
	t.Parallel()
	for _, scheme := range []string{"http", "https"} {
		g := newRig(t, ok, func(c *Config) {
			c.KeepServerErrors = true
			if c.Upstream.Scheme = scheme; scheme == "http" { // with https, the handshake fails
				c.Upstream.Host = "127.0.0.1:0" // nothing can listen there
			}
		})
		header, _ := g.want(503, "POST /", "body", user, key)
		if header.Get("Retry-After") == "" {
			t.Errorf("%s: headers = %v, want Retry-After", scheme, header)
		}
		assert.Equal(t, scheme+": state of the record", g.record().State, "absent")
		g.counted(unreached, 503)
	}
}

func TestUnknownOutcome(t *testing.T) {
	t.Parallel()
	const half = "HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\nContent-Length: 10\r\n\r\nhalf"
	for name, c := range map[string]struct {
		raw    string
		status int
	}{"closed": {"", 502}, "closed in the body": {half, 502}, "silent": {"", 504}, "silent in the body": {half, 504}} {
		for _, atMostOnce := range []bool{true, false} {
			t.Run(fmt.Sprint(name, " ", atMostOnce), func(t *testing.T) {
				t.Parallel()
				var mended atomic.Bool
				g := newRig(t, func(w http.ResponseWriter, _ *http.Request) {
					if mended.Swap(true) {
						return
					}
					conn, _, _ := http.NewResponseController(w).Hijack()
					defer conn.Close()
					if io.WriteString(conn, c.raw); c.status == 504 {
						io.Copy(io.Discard, conn)
					}
				}, func(config *Config) {
					if config.AtLeastOnce, config.KeepServerErrors = !atMostOnce, true; c.status == 504 {
						config.Timeout = 3 * time.Second
					}
				})
				header, text := g.want(c.status, "POST /", "", user, key)
				assert.Equal(t, "Content-Encoding", header.Get("Content-Encoding"), "")
				if !strings.Contains(text, "unknown") {
					t.Errorf(`body = %s, want it to contain "unknown"`, text)
				}
				g.counted(unknown, c.status)
				g.want(409, "POST /", "", user, key)
				if g.clock.Advance(time.Hour); atMostOnce {
					g.want(409, "POST /", "", user, key)
					g.wantRuns(1)
				} else {
					g.want(200, "POST /", "", user, key)
					g.wantRuns(2)
				}
			})
		}
	}
}

func TestSlowListedErrorReleases(t *testing.T) {
	t.Parallel()
	g := newRig(t, func(w http.ResponseWriter, _ *http.Request) {
		time.Sleep(1100 * time.Millisecond) // the middleware suspects a timeout from a second on
		w.WriteHeader(503)
	}, func(c *Config) { c.ReleaseStatuses = []int{503} })
	g.want(503, "POST /", "", user, key)
	assert.Equal(t, "state of the record", g.record().State, "absent")
}

func TestStreams(t *testing.T) {
	t.Parallel()
	for _, contentType := range []string{"text/event-stream", "application/x-ndjson"} {
		for _, end := range []string{"without a key", "whole", "service breaks", "caller leaves"} {
			t.Run(contentType+" "+end, func(t *testing.T) {
				t.Parallel()
				goOn := make(chan struct{})
				g := newRig(t, func(w http.ResponseWriter, r *http.Request) {
					w.Header().Set("Content-Type", contentType)
					io.WriteString(w, "one\n")
					w.(http.Flusher).Flush()
					select {
					case <-goOn:
					case <-r.Context().Done():
					}
					if end == "service breaks" {
						panic(http.ErrAbortHandler)
					}
					io.WriteString(w, "two\n")
				}, nil)
				headers := []string{user, key}
				if end == "without a key" {
					headers = nil
				}
				conn := g.send("POST /", "", headers...)
				body := response(conn).Body
				assert.MustGet(io.ReadFull(body, make([]byte, len("one\n"))))
				if end == "caller leaves" {
					conn.Close()
					g.want(409, "POST /", "", headers...)
					close(goOn)
					g.counted(ran, 200)
					_, text := g.want(200, "POST /", "", headers...)
					assert.Equal(t, "body of the retry", text, "one\ntwo\n")
					return
				}
				close(goOn)
				switch rest, err := io.ReadAll(body); {
				case end == "service breaks" && err != nil:
					g.want(409, "POST /", "", headers...)
				case end == "service breaks":
					t.Errorf("the stream ended with %q and no error, want an error", rest)
				case err != nil || string(rest) != "two\n":
					t.Errorf("rest of the stream = %q (%v), want %q and no error", rest, err, "two\n")
				default:
					_, text := g.want(200, "POST /", "", headers...)
					assert.Equal(t, "body of the retry", text, "one\ntwo\n")
				}
			})
		}
	}
}

func TestWebSocket(t *testing.T) {
	t.Parallel()
	g := newRig(t, func(w http.ResponseWriter, r *http.Request) {
		conn, _, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		fmt.Fprintf(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: %s\r\nUpgrade: %s\r\n\r\n", r.Header.Get("Connection"), r.Header.Get("Upgrade"))
		io.Copy(conn, conn)
	}, nil)
	conn := g.send("GET /", "", "Connection: Upgrade", "Upgrade: websocket")
	res, echo := response(conn), make([]byte, 4)
	io.WriteString(conn, "ping")
	if _, err := io.ReadFull(conn, echo); res.StatusCode != 101 || string(echo) != "ping" {
		t.Errorf(`got %s and %q (%v), want 101 and "ping"`, res.Status, echo, err)
	}
	conn.Close()
	g.counted(passed, 101)
}

func TestUsedUpQuotaDelaysCustomersOnlyBriefly(t *testing.T) {
	t.Parallel()
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "2160000")
		w.WriteHeader(http.StatusTooManyRequests)
		io.WriteString(w, `{"title":"Used up","code":"usage_limit_exceeded","retryAfterMs":86400000}`)
	}))
	t.Cleanup(node.Close)
	g := newRig(t, func(http.ResponseWriter, *http.Request) {}, func(*Config) {}, func(g *rig) {
		g.client = assert.MustGet(client.New(client.WithServers(node.URL), client.WithAPIKey("key")))
	})
	header, _ := g.want(503, "POST /", "paid", user, key)
	assert.Equal(t, "Retry-After", header.Get("Retry-After"), "5")
}

func TestFailOpen(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		failOpen     bool
		node, status int // 0 is a node that cannot be reached
		code         string
	}{{true, 0, 200, ""}, {true, 429, 200, "usage_limit_exceeded"}, {true, 401, 503, "invalid_api_key"}, {false, 0, 503, ""}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			t.Parallel()
			node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", "application/problem+json")
				w.WriteHeader(c.node)
				fmt.Fprintf(w, `{"title":"Refused","code":%q}`, c.code)
			}))
			t.Cleanup(node.Close)
			address := node.URL
			if c.node == 0 {
				address = "http://127.0.0.1:0" // nothing can listen there
			}
			g := newRig(t, func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/close" {
					panic(http.ErrAbortHandler)
				}
				fmt.Fprintf(w, "%s %s %q", assert.MustGet(io.ReadAll(r.Body)), r.Header.Get(keyHeader), r.Header[fenceHeader])
			}, func(config *Config) { config.FailOpen = c.failOpen }, func(g *rig) {
				g.client = assert.MustGet(client.New(client.WithServers(address), client.WithAPIKey("key"), client.WithFailFast()))
			})
			header, text := g.want(c.status, "POST /", "paid", user, key, fenceHeader+": 9")
			if c.status == 503 {
				g.counted(refused, 503)
				g.want(200, "POST /", "") // needs no cluster
				g.wantRuns(1)
				if header.Get("Retry-After") == "" {
					t.Errorf("headers = %v, want Retry-After", header)
				}
				return
			}
			g.counted(unprotected, 200)
			assert.Equal(t, "body, key and fence at the service", text, "paid k []")
			g.want(400, "POST /", "paid", key)
			g.want(502, "POST /close", "", user, key)
			g.wantRuns(2)
		})
	}
}

func TestDrain(t *testing.T) {
	t.Parallel()
	for _, callerLeaves := range []bool{false, true} {
		goOn := make(chan struct{})
		g := newRig(t, func(http.ResponseWriter, *http.Request) { <-goOn }, nil)
		conn := g.send("POST /", "", user, key)
		g.until("the run", func() bool { return g.runs.Load() == 1 })
		if callerLeaves {
			conn.Close()
		}
		before := g.page("/readyz")
		g.stop()
		assert.Equal(t, "status of /readyz before the drain", before[:3], "200")
		assert.Equal(t, "status of /readyz during the drain", g.page("/readyz")[:3], "503")
		assert.Equal(t, "status of /healthz during the drain", g.page("/healthz")[:3], "200")
		close(goOn)
		<-g.stopped
		assert.Equal(t, "state of the record after the drain", g.record().State, "completed")
		if !callerLeaves {
			assert.Equal(t, "status of the drained request", response(conn).StatusCode, 200)
		}
	}
}

// A busy machine may use up the half second that the connection has for its request, so the test has several attempts.
func TestDrainRespondsOnAcceptedConnection(t *testing.T) {
	t.Parallel()
	const attempts = 10
	for range attempts {
		g := newRig(t, ok, nil)
		conn := assert.MustGet(net.Dial("tcp", g.address))
		defer conn.Close()
		g.want(200, "GET /", "") // the proxy accepts connections in order, so it has now accepted conn
		g.stop()
		g.until("the closed port", func() bool {
			probe, err := net.Dial("tcp", g.address)
			if err == nil {
				probe.Close()
			}
			return err != nil
		})
		fmt.Fprint(conn, "GET / HTTP/1.1\r\nHost: shop.example\r\n\r\n")
		if got, _ := io.ReadAll(conn); bytes.HasPrefix(got, []byte("HTTP/1.1 200")) {
			return
		}
	}
	t.Errorf("a request after the port was closed got no response in %d attempts", attempts)
}

func TestDrainEnds(t *testing.T) {
	t.Parallel()
	g := newRig(t, func(w http.ResponseWriter, r *http.Request) {
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}, func(c *Config) { c.DrainTimeout = time.Millisecond })
	body := response(g.send("GET /", "")).Body
	g.stop()
	if _, err := io.ReadAll(body); err != io.ErrUnexpectedEOF {
		t.Errorf("the endless stream ended with %v, want %v", err, io.ErrUnexpectedEOF)
	}
}
