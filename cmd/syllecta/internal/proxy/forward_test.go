package proxy

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// As Jetty does, the service sends chunks only on a connection that may last.
func TestServiceThatDropsChunksForConnectionClose(t *testing.T) {
	t.Parallel()
	g := newRig(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Close {
			hangUp(w, "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\nhalf")
		} else {
			hangUp(w, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nhalf\r\n")
		}
	}, nil)
	res := response(g.send("POST /", "", user, key))
	if _, err := io.ReadAll(res.Body); res.StatusCode == 200 && err == nil {
		t.Error("half a response looks whole")
	}
	g.want(409, "POST /", "", user, key)
}

func TestOnlyListedServerErrorsRelease(t *testing.T) {
	t.Parallel()
	g := newRig(t, func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(assert.MustGet(strconv.Atoi(r.URL.Path[1:])))
	}, func(c *Config) { c.ReleaseStatuses = []int{503} })
	for status, retry := range map[int]int{500: 409, 502: 409, 503: 503, 599: 409} {
		path := strconv.Itoa(status)
		g.want(status, "POST /"+path, "", user, key+path)
		g.want(retry, "POST /"+path, "", user, key+path)
	}
	g.wantRuns(5)
}

func TestBrokenUpload(t *testing.T) {
	t.Parallel()
	half := strings.Repeat("x", 1<<20+1)
	for name, c := range map[string]struct {
		framing, response string
		released          bool // if the service is safe to repeat
	}{
		"with a length":      {"Content-Length: 3000000\r\n\r\n", "", true},
		"in chunks":          {"Transfer-Encoding: chunked\r\n\r\n300000\r\n", "", true},
		"after early hints":  {"Content-Length: 3000000\r\n\r\n", "HTTP/1.1 103 Early Hints\r\n\r\n", true},
		"after the response": {"Content-Length: 3000000\r\n\r\n", "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n", false},
		"after half a head":  {"Content-Length: 3000000\r\n\r\n", "HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 2", false},
	} {
		for _, atLeastOnce := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " ", atLeastOnce), func(t *testing.T) {
				t.Parallel()
				g := newRig(t, func(w http.ResponseWriter, _ *http.Request) {
					conn, _, _ := http.NewResponseController(w).Hijack()
					defer conn.Close()
					io.WriteString(conn, c.response)
					io.Copy(io.Discard, conn)
				}, func(config *Config) { config.AtLeastOnce = atLeastOnce })
				conn := assert.MustGet(net.Dial("tcp", g.address))
				defer conn.Close()
				// The chunked reader of net/http waits until it has filled its buffer.
				fmt.Fprintf(conn, "POST / HTTP/1.1\r\nHost: a\r\n%s\r\n%s\r\n%s%s", user, key, c.framing, half+half)
				g.until("the run", func() bool { return g.runs.Load() == 1 })
				if c.response != "" {
					response(conn)
				}
				conn.Close()
				g.until("the end", func() bool { return strings.Contains(g.page("/metrics"), "syllecta_proxy_requests_total{") })
				want := "locked"
				if c.released && atLeastOnce {
					want = "absent"
				}
				assert.Equal(t, "state of the record", g.record().State, want)
			})
		}
	}
}

// The job writes more than all buffers hold, so it ends only if the proxy reads on.
func TestJobOutlivesItsCaller(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	for _, caller := range []string{"leaves", "stalls"} {
		t.Run(caller, func(t *testing.T) {
			t.Parallel()
			ended := make(chan error, 1)
			g := newRig(t, func(w http.ResponseWriter, _ *http.Request) {
				var err error
				for i, part := 0, make([]byte, 1<<20); i < 24 && err == nil; i++ {
					_, err = w.Write(part)
				}
				ended <- err
			}, func(c *Config) {
				if caller == "stalls" {
					c.Timeout = 2 * time.Second
				}
			})
			conn := g.send("POST /", "", user, key)
			body := response(conn).Body
			if caller == "leaves" {
				conn.Close()
			}
			select {
			case err := <-ended:
				if err != nil {
					t.Error("the job was cut:", err)
				}
			case <-time.After(patience / 6):
				t.Fatal("the caller holds the job up")
			}
			g.counted(ran, 200)
			if _, err := io.Copy(io.Discard, body); err == nil {
				t.Error("half a response looks whole")
			}
			header, _ := g.want(500, "POST /", "", user, key)
			assert.Equal(t, "Idempotent-Body-Omitted of the replay", header.Get("Idempotent-Body-Omitted"), "true")
		})
	}
}

// The service writes more than all buffers hold, so the proxy's writes to the caller fail before the service breaks off.
func TestServiceThatBreaksOffAfterTheCallerHasLeft(t *testing.T) {
	t.Parallel()
	g := newRig(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Write(make([]byte, 24<<20))
		panic(http.ErrAbortHandler)
	}, nil)
	conn := g.send("POST /", "", user, key)
	response(conn)
	conn.Close()
	g.counted(unknown, 200)
	g.want(409, "POST /", "", user, key)
}

// The caller closes only its own direction, which looks as if it had left.
func TestEndlessStreamEndsWithTheTimeout(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	g := newRig(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		for ; r.Context().Err() == nil; time.Sleep(20 * time.Millisecond) {
			io.WriteString(w, "data: 1\n\n")
			w.(http.Flusher).Flush()
		}
	}, func(c *Config) { c.Timeout = 2 * time.Second })
	conn := g.send("POST /", "", user, key)
	body := response(conn).Body
	conn.(*net.TCPConn).CloseWrite()
	if _, err := io.ReadAll(body); err != io.ErrUnexpectedEOF {
		t.Errorf("the stream ended with %v, want %v", err, io.ErrUnexpectedEOF)
	}
	g.counted(unknown, 200)
	g.clock.Advance(time.Hour)
	_, text := g.want(409, "POST /", "", user, key)
	assert.Contains(t, "body of the retry", text, "outcome_unknown")
}

func TestWhichRequestsShareConnections(t *testing.T) {
	t.Parallel()
	g := newRig(t, func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		io.WriteString(w, r.RemoteAddr)
	}, nil)
	const rounds = 10
	for _, c := range []struct {
		shares               bool
		method, body, header string
	}{
		{true, "GET", "", "A: "}, {true, "POST", "paid", "A: "}, {false, "POST", "", key}, {false, "GET", "", key},
		{false, "POST", "", "X-" + key}, {false, "GET", "", "Authorization: NTLM a"}, {false, "PUT", strings.Repeat("x", 65<<10), "A: "},
	} {
		connections := map[string]bool{}
		for i := range rounds {
			_, from := g.want(200, c.method+" /", c.body, user, c.header+strconv.Itoa(i))
			connections[from] = true
		}
		if shares := len(connections) <= rounds/2; shares != c.shares {
			t.Errorf("%s with %q used %d connections for %d requests, want sharing: %t",
				c.method, c.header, len(connections), rounds, c.shares)
		}
	}
}

// http.Transport would send a GET that breaks its connection to each idle one in turn.
func TestGETIsRepeatedOnce(t *testing.T) {
	t.Parallel()
	const idle = 6
	var together sync.WaitGroup
	var broken atomic.Int32
	together.Add(idle)
	g := newRig(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/close" {
			broken.Add(1)
			hangUp(w, "")
			return
		}
		together.Done()
		together.Wait()
	}, nil)
	var callers []net.Conn
	for range idle {
		callers = append(callers, g.send("GET /", ""))
	}
	for _, conn := range callers {
		response(conn)
	}
	g.want(502, "GET /close", "")
	if got := broken.Load(); got > 2 {
		t.Errorf("the service got the request %d times, want at most 2", got)
	}
}

func TestFailuresWithoutAKey(t *testing.T) {
	t.Parallel()
	for _, raw := range []string{
		"no HTTP\r\n\r\n", "HTTP/1.1 099 Low\r\n\r\n", "HTTP/1.1 101 Switching Protocols\r\n\r\n",
		"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n",
	} {
		g := newRig(t, func(w http.ResponseWriter, _ *http.Request) { hangUp(w, raw) }, nil)
		if res, err := http.ReadResponse(bufio.NewReader(g.send("GET /", "")), nil); err != nil || res.StatusCode != 502 {
			t.Errorf("%q: got %v (%v), want the status 502", raw, res, err)
		}
	}
	g := newRig(t, ok, func(c *Config) { c.Upstream.Host = "127.0.0.1:0" }) // nothing can listen there
	g.want(503, "GET /", "")
	g.counted(unreached, 503)
}

// The cluster refuses saves until the proxy drains.
func TestDrainFinishesSaves(t *testing.T) {
	t.Parallel()
	var draining, saved atomic.Bool
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case !strings.Contains(string(assert.MustGet(io.ReadAll(r.Body))), `"token"`):
			io.WriteString(w, `{"locked":true,"atMostOnce":true,"token":"00000000000000000000000000000001","fence":1,"leaseMs":600000,"takeover":false}`)
		case draining.Load():
			saved.Store(true)
			io.WriteString(w, `{}`)
		default:
			w.WriteHeader(http.StatusTooManyRequests)
		}
	}))
	defer node.Close()
	g := newRig(t, ok, nil, func(g *rig) {
		g.client = assert.MustGet(client.New(client.WithServers(node.URL), client.WithAPIKey("key"), client.WithTimeout(time.Second)))
	})
	g.want(200, "POST /", "", user, key)
	g.stop()
	select {
	case <-g.stopped:
	case <-time.After(100 * time.Millisecond):
		draining.Store(true)
	}
	<-g.stopped
	if !saved.Load() {
		t.Error("the proxy has ended before the response was saved")
	}
}
