package clients

import (
	"crypto/rand"
	"fmt"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	syllecta "github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

const (
	shortTimeout = time.Second
	usualTimeout = 15 * time.Second
)

var (
	repeatableCommands   = []string{"claim", "batch", "once", "renew", "complete", "release", "get"}
	unrepeatableCommands = []string{"save", "delete"}
)

// frontDoor is a gateway that serves like the leader until it is broken. It counts the requests for records.
type frontDoor struct {
	url      string
	listener net.Listener
	fault    atomic.Pointer[http.Handler]
	requests atomic.Int32
}

func newFrontDoor(t *testing.T) *frontDoor {
	node, _, _ := strings.Cut(cluster.Servers, ",")
	healthy := passTo(node)
	d := new(frontDoor)
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/livez" {
			d.requests.Add(1)
		}
		if fault := d.fault.Load(); fault != nil {
			(*fault).ServeHTTP(w, r)
			return
		}
		healthy.ServeHTTP(w, r)
	})
	d.listener = listenPlainTCP(t, "127.0.0.1:0")
	server := &httptest.Server{Listener: d.listener, Config: &http.Server{Handler: handler}}
	server.Start()
	t.Cleanup(server.Close)
	d.url = server.URL
	return d
}

// listenPlainTCP returns a listener that works with switchOff. Go listens with Multipath TCP by default, and some kernels
// reject a packet filter on such a socket.
func listenPlainTCP(t *testing.T, address string) net.Listener {
	var config net.ListenConfig
	config.SetMultipathTCP(false)
	listener, err := config.Listen(t.Context(), "tcp", address)
	assert.Must(t, err)
	return listener
}

func (d *frontDoor) breakWith(fault http.Handler) *frontDoor {
	d.fault.Store(&fault)
	return d
}

func passTo(node string) http.Handler {
	proxy := httputil.NewSingleHostReverseProxy(assert.MustGet(url.Parse(node)))
	proxy.Transport = following{}
	proxy.ErrorLog = log.New(io.Discard, "", 0) // clients abandon requests
	return proxy
}

func rejectWith(status int, retryAfter, body string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", retryAfter)
		w.WriteHeader(status)
		io.WriteString(w, body)
	})
}

// holdFor plays a node that has only just lost its leader, and so holds each request before it rejects it.
func holdFor(hold time.Duration, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/livez" {
			time.Sleep(hold)
		}
		next.ServeHTTP(w, r)
	})
}

// startLeaderless starts a real node that waits in vain for two others, and returns its URL.
func startLeaderless(t *testing.T) string {
	dir := t.TempDir()
	token := filepath.Join(dir, "admin-token")
	assert.Must(t, os.WriteFile(token, []byte(testcluster.AdminToken), 0o600))
	address := testcluster.FreeAddress(t)
	cmd := exec.Command(*binary, "server", "--exit-with-stdin", "--node-id=alone", "--bootstrap-expect=3",
		"--data-dir="+filepath.Join(dir, "data"), "--admin-token-file="+token, "--http-addr="+address,
		"--raft-addr="+testcluster.FreeAddress(t), "--gossip-addr="+testcluster.FreeAddress(t), "--join="+testcluster.FreeAddress(t))
	cmd.Env = []string{}
	node, err := testcluster.StartProcess(cmd, filepath.Join(dir, "log"), nil)
	assert.Must(t, err)
	t.Cleanup(node.Kill)
	admin, err := syllecta.New(syllecta.WithServers("http://"+address), syllecta.WithAdminToken(testcluster.AdminToken))
	assert.Must(t, err)
	eventually(t, "the node without a leader", func() bool {
		_, err := admin.Status(t.Context())
		return err == nil
	})
	return "http://" + address
}

// passesOnce runs a check until it passes, because a busy machine can use up a short timeout, or make a node look silent.
// Each run must use a new client, which has learned nothing from the earlier runs.
func passesOnce(t *testing.T, check func() error) {
	t.Helper()
	var err error
	for range 5 {
		if err = check(); err == nil {
			return
		}
		t.Log(err)
	}
	t.Error(err)
}

// staysAway checks that later calls succeed without a request to the broken gateway.
func staysAway(c caller, broken *frontDoor) error {
	before := broken.requests.Load()
	for _, command := range []string{"delete", "get"} {
		if err := c.do(command, rand.Text()); err != nil {
			return fmt.Errorf("a later %w", err)
		}
	}
	if more := broken.requests.Load() - before; more != 0 {
		return fmt.Errorf("later calls sent %d requests to the broken node", more)
	}
	return nil
}

func TestHealthyNodeIsReached(t *testing.T) {
	t.Parallel()
	leaderless := passTo(startLeaderless(t))
	inAnHour := time.Now().Add(time.Hour).UTC().Format(http.TimeFormat)
	faults := map[string]struct {
		fault   http.Handler
		timeout time.Duration
		// isClear says that the response arrives in time, and proves that the request had no effect.
		isClear bool
	}{
		"no leader":        {leaderless, shortTimeout, true},
		"held request":     {holdFor(2*time.Second, leaderless), shortTimeout, false},
		"503":              {rejectWith(503, "120", "<html>"), usualTimeout, false},
		"502":              {rejectWith(502, "120", "<html>"), usualTimeout, false},
		"504":              {rejectWith(504, "120", "<html>"), usualTimeout, false},
		"503 until a date": {rejectWith(503, inAnHour, "<html>"), usualTimeout, false},
	}
	eachLanguage(t, func(t *testing.T, l language) {
		t.Parallel()
		for name, f := range faults {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				c := startCaller(t, l)
				for _, command := range slices.Concat(repeatableCommands, unrepeatableCommands) {
					mayRepeat := f.isClear || slices.Contains(repeatableCommands, command)
					passesOnce(t, func() error { return meetFault(c, command, f.fault, f.timeout, mayRepeat) })
				}
			})
		}
	})
}

// meetFault makes a command the first that meets a fault of the first of two nodes.
func meetFault(c caller, command string, fault http.Handler, timeout time.Duration, mayRepeat bool) error {
	first := newFrontDoor(c.t)
	second := newFrontDoor(c.t)
	c.connect(timeout, first.url, second.url)
	if slices.Contains([]string{"renew", "complete", "release"}, command) {
		if err := c.do("claim", rand.Text()); err != nil {
			return err
		}
	}
	first.breakWith(fault)

	err := c.do(command, rand.Text())
	if mayRepeat && err != nil {
		return err
	}
	if !mayRepeat {
		assert.Equal(c.t, "repetitions of "+command, second.requests.Load(), 0)
		assert.Equal(c.t, command+" has failed", err != nil, true)
	}
	return staysAway(c, first)
}

func TestLongRetryAfterDoesNotHideAnElection(t *testing.T) {
	t.Parallel()
	eachLanguage(t, func(t *testing.T, l language) {
		t.Parallel()
		electing := newFrontDoor(t)
		electing.breakWith(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			electing.fault.Store(nil)
			rejectWith(503, "1", `{"title":"no","code":"no_leader"}`).ServeHTTP(w, r)
		}))
		broken := newFrontDoor(t).breakWith(rejectWith(503, "120", "<html>"))
		c := startCaller(t, l)
		c.connect(time.Minute, electing.url, broken.url)
		assert.Must(t, c.do("claim", "k"))
	})
}

func TestHealthyNodeKeepsFailOpenProtected(t *testing.T) {
	t.Parallel()
	eachLanguage(t, func(t *testing.T, l language) {
		var runs atomic.Int32
		script := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			runs.Add(1)
			io.WriteString(w, `{"status":201,"headers":[],"body":"","stream":false,"throw":false}`)
		}))
		defer script.Close()
		broken := newFrontDoor(t).breakWith(rejectWith(503, "120", "<html>"))
		framework := slices.Max(slices.Collect(maps.Keys(l.servers)))
		line := append([]string{"env", "SYLLECTA_SERVER=" + broken.url + "," + cluster.Servers}, l.servers[framework]...)
		service := newTenant(t).start(t, line...).line(t)

		for range 2 {
			req := assert.MustGet(http.NewRequestWithContext(t.Context(), http.MethodPost, service+"/open", nil))
			req.Header = http.Header{"Idempotency-Key": {"k"}, "X-User": {"ann"}, "X-Script": {script.URL + "/"}}
			resp, err := http.DefaultClient.Do(req)
			assert.Must(t, err)
			resp.Body.Close()
		}
		assert.Equal(t, "runs of the handler", runs.Load(), 1)
	})
}

// TestRequestsWithoutHealthyNode counts the requests of one call to three nodes that all reject it in the same way.
func TestRequestsWithoutHealthyNode(t *testing.T) {
	t.Parallel()
	const timeout = 3 * time.Second // enough for three attempts that are a second apart
	problem := func(code string) string { return fmt.Sprintf(`{"title":"no","code":%q,"retryAfterMs":1000}`, code) }
	leaderless := passTo(startLeaderless(t))
	eachLanguage(t, func(t *testing.T, l language) {
		t.Parallel()
		withoutLeader := int32(3 * 3)
		if l.name == "python" { // ignores the Retry-After of no_leader, and pauses for a share of the outage so far
			withoutLeader = 3 * 40
		}
		for name, f := range map[string]struct {
			fault http.Handler
			limit int32
		}{
			"busy":           {rejectWith(503, "1", problem("busy")), 3},
			"rate limit":     {rejectWith(429, "1", problem("rate_limited")), 3},
			"gateway's 429":  {rejectWith(429, "120", "<html>"), 1},
			"gateway's busy": {rejectWith(503, "120", `{"title":"no","code":"busy"}`), 1},
			"gateway's 503":  {rejectWith(503, "120", "<html>"), 3},
			"no leader":      {leaderless, withoutLeader},
		} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				c := startCaller(t, l)
				for _, command := range []string{"get", "renew"} {
					passesOnce(t, func() error { return limitRequests(c, command, f.fault, timeout, f.limit) })
				}
			})
		}
	})
}

func limitRequests(c caller, command string, fault http.Handler, timeout time.Duration, limit int32) error {
	doors := []*frontDoor{newFrontDoor(c.t), newFrontDoor(c.t), newFrontDoor(c.t)}
	c.connect(timeout, doors[0].url, doors[1].url, doors[2].url)
	if err := c.do("claim", rand.Text()); err != nil {
		return err
	}
	for _, door := range doors {
		door.breakWith(fault).requests.Store(0)
	}
	assert.Equal(c.t, command+" has failed", c.do(command, rand.Text()) != nil, true)

	var sent int32
	for _, door := range doors {
		sent += door.requests.Load()
	}
	c.t.Logf("%s: %d requests", command, sent)
	if sent > limit {
		return fmt.Errorf("%s sent %d requests, want at most %d", command, sent, limit)
	}
	return nil
}

func TestNodeThatRefusesConnectionsIsSkipped(t *testing.T) {
	t.Parallel()
	checkSkipped(t, "http://"+testcluster.FreeAddress(t))
}

func TestNodeWhoseHandshakeHangsIsSkipped(t *testing.T) {
	t.Parallel()
	checkSkipped(t, "https://"+listenInVain(t).Addr().String())
}

// listenInVain returns a listener whose connections only the kernel accepts.
func listenInVain(t *testing.T) net.Listener {
	listener := listenPlainTCP(t, testcluster.FreeAddress(t))
	t.Cleanup(func() { listener.Close() })
	return listener
}

// checkSkipped checks that even a request that must not be repeated gets past a first node that cannot have received it.
func checkSkipped(t *testing.T, unreachable string) {
	eachLanguage(t, func(t *testing.T, l language) {
		t.Parallel()
		c := startCaller(t, l)
		try := func(command string, timeout time.Duration) error {
			second := newFrontDoor(t)
			c.connect(timeout, unreachable, second.url)
			if err := c.do(command, rand.Text()); err != nil {
				return err
			}
			if slices.Contains(unrepeatableCommands, command) {
				assert.Equal(t, "requests for "+command, second.requests.Load(), 1)
			}
			return nil
		}
		for _, command := range []string{"claim", "batch", "get", "save", "delete"} {
			passesOnce(t, func() error { return try(command, shortTimeout) })
		}
		assert.Must(t, try("delete", usualTimeout))
	})
}
