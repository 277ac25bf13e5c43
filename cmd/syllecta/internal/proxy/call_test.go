package proxy

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

func TestHTTPS(t *testing.T) {
	t.Parallel()
	g := newRig(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/close" {
			panic(http.ErrAbortHandler)
		}
		fmt.Fprintf(w, "%s %s %s", r.Proto, r.Host, assert.MustGet(io.ReadAll(r.Body)))
	}, nil, overTLS)
	direct := assert.MustGet(g.service.Client().Get(g.service.URL))
	direct.Body.Close()
	if direct.ProtoMajor != 2 {
		t.Fatalf("the service offers only %s, want HTTP/2", direct.Proto)
	}
	g.runs.Store(0)
	for range 2 {
		_, text := g.want(200, "POST /", "paid", user, key)
		assert.Equal(t, "body", text, "HTTP/1.1 shop.example paid")
	}
	g.wantRuns(1)
	for i, c := range [][]string{{"POST", user, key + "2"}, {"POST", "X-" + key}, {"POST"}} {
		g.want(200, "GET /", "") // would leave a connection to reuse
		g.want(502, c[0]+" /close", "", c[1:]...)
		g.wantRuns(int32(3 + 2*i))
	}
	g.want(409, "POST /close", "", user, key+"2")
}

func TestUntrustedCertificateReleases(t *testing.T) {
	t.Parallel()
	service := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the service ran") }))
	service.Config.ErrorLog = unlogged
	service.StartTLS()
	defer service.Close()
	g := newRig(t, ok, func(c *Config) { c.Upstream = assert.MustGet(url.Parse(service.URL)) })
	g.want(503, "POST /", "", user, key)
	assert.Equal(t, "state of the record", g.record().State, "absent")
}

// The caller sends the end of its upload only when the response has begun.
func TestResponseDuringUpload(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		first   int
		headers []string
		prepare []func(*rig)
	}{"no key": {3, nil, nil}, "https": {3, nil, []func(*rig){overTLS}}, "key": {1<<20 + 3, []string{user, key}, nil}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newRig(t, func(w http.ResponseWriter, r *http.Request) {
				http.NewResponseController(w).EnableFullDuplex()
				io.CopyN(io.Discard, r.Body, int64(c.first))
				w.(http.Flusher).Flush()
				io.Copy(w, r.Body)
			}, nil, c.prepare...)
			conn := g.begin("POST /", strings.Repeat("x", c.first), c.first+len("end"), c.headers...)
			res, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil {
				t.Fatal(err)
			}
			io.WriteString(conn, "end")
			if text, err := io.ReadAll(res.Body); string(text) != "end" || err != nil {
				t.Errorf(`body = %q (%v), want "end" and no error`, text, err)
			}
			if response(g.send("POST /", "x", user, key+"2")).Close {
				t.Error("a whole upload ends the caller's connection")
			}
		})
	}
}

// The service responds and closes without reading the body, so the upload fails.
func TestRefusalDuringUpload(t *testing.T) {
	t.Parallel()
	g := newRig(t, func(w http.ResponseWriter, _ *http.Request) {
		hangUp(w, "HTTP/1.1 401 Unauthorized\r\nContent-Length: 0\r\n\r\n")
	}, nil)
	for i := range 20 {
		g.want(401, "POST /", strings.Repeat("x", 1<<20), user, key+strconv.Itoa(i))
	}
}

func TestCallerBreaksItsUpload(t *testing.T) {
	t.Parallel()
	g := newRig(t, func(_ http.ResponseWriter, r *http.Request) { io.Copy(io.Discard, r.Body) }, func(c *Config) { c.Timeout = time.Hour })
	conn := g.begin("POST /", strings.Repeat("x", 1<<20+1), 2<<20, user, key)
	g.until("the run", func() bool { return g.runs.Load() == 1 })
	conn.Close()
	g.counted(incomplete, 400)
	g.want(409, "POST /", strings.Repeat("x", 2<<20), user, key)
	g.wantRuns(1)
}

// Each of two waits is shorter than the timeout, and their sum is longer.
func TestTimeoutIsForEachSilence(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	const timeout, wait = 12 * time.Second, 6200 * time.Millisecond
	g := newRig(t, func(w http.ResponseWriter, r *http.Request) {
		if io.Copy(io.Discard, r.Body); r.URL.Path != "/upload" {
			time.Sleep(wait)
		}
		if r.URL.Path == "/processing" {
			w.WriteHeader(http.StatusProcessing)
		}
		time.Sleep(wait)
	}, func(c *Config) { c.Timeout = timeout })
	upload := g.begin("POST /upload", strings.Repeat("x", 1<<20+1), 1<<20+2, user, key)
	processing, keyless := bufio.NewReader(g.send("POST /processing", "", user, key+"2")), g.send("POST /", "")
	time.Sleep(wait)
	io.WriteString(upload, "x")
	assert.MustGet(http.ReadResponse(processing, nil))
	for name, res := range map[string]*http.Response{
		"after an upload": response(upload), "after 102": assert.MustGet(http.ReadResponse(processing, nil)), "without a key": response(keyless),
	} {
		assert.Equal(t, name+": status", res.StatusCode, 200)
	}
}

func TestOneContinue(t *testing.T) {
	t.Parallel()
	g := newRig(t, func(w http.ResponseWriter, r *http.Request) { w.Write(assert.MustGet(io.ReadAll(r.Body))) }, nil)
	for _, headers := range [][]string{{user, key}, nil} {
		conn := g.begin("POST /", "", len("paid"), append(headers, "Expect: 100-continue")...)
		responses := bufio.NewReader(conn)
		first := assert.MustGet(http.ReadResponse(responses, nil))
		io.WriteString(conn, "paid")
		if second := assert.MustGet(http.ReadResponse(responses, nil)); first.StatusCode != 100 || second.StatusCode != 200 {
			t.Errorf("with %q: got %s, then %s; want 100, then 200", headers, first.Status, second.Status)
		}
	}
}

func TestNoEarlyHintsInHTTP10(t *testing.T) {
	t.Parallel()
	g := newRig(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusEarlyHints) }, nil)
	conn := assert.MustGet(net.Dial("tcp", g.address))
	defer conn.Close()
	io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n")
	assert.Equal(t, "status of the first response", response(conn).StatusCode, 200)
}

func TestBrokenResponseWithoutKeyIsCounted(t *testing.T) {
	t.Parallel()
	g := newRig(t, func(w http.ResponseWriter, _ *http.Request) {
		hangUp(w, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nhalf\r\n")
	}, nil)
	if _, err := io.ReadAll(response(g.send("GET /", "")).Body); err == nil {
		t.Error("half a response looks whole")
	}
	g.counted(unknown, 200)
}

func TestUnusableResponse(t *testing.T) {
	t.Parallel()
	for _, raw := range []string{
		"no HTTP\r\n\r\n", "HTTP/1.1 101 Switching Protocols\r\n\r\n", "HTTP/1.1 099 Low\r\n\r\n",
		"HTTP/1.1 200 OK\r\nLong: " + strings.Repeat("x", 11<<20) + "\r\n\r\n",
	} {
		g := newRig(t, func(w http.ResponseWriter, _ *http.Request) { hangUp(w, raw) }, nil)
		if res, err := http.ReadResponse(bufio.NewReader(g.send("POST /", "", user, key)), nil); err != nil || res.StatusCode != 502 {
			t.Errorf("%.40q: got %v (%v), want the status 502", raw, res, err)
		}
		g.want(409, "POST /", "", user, key)
	}
}
