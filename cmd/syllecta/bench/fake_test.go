package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/client"
)

// fakeCluster plays the nodes of a cluster: one leads, the others redirect to it.
type fakeCluster struct {
	t       *testing.T
	nodes   []*httptest.Server
	members int // so many of the nodes are, and the others are strangers
	leader  atomic.Int64
	dead    atomic.Int64 // so many of the first nodes answer nothing any more
	// fault, if there is one, may answer the n-th request of the load in place of the leader, and then returns true.
	fault func(n int64, w http.ResponseWriter) bool

	requests atomic.Int64 // of the load, to the leader
	scrapes  atomic.Int64

	mu      sync.Mutex
	records map[string]string // by key, the JSON of the result; "" while it is locked
	claims  map[string]int    // by key
	owners  map[string]string
	seen    []string // calls of the admin API
}

// noNode leads a cluster whose nodes believe it of each other.
const noNode = -1

const fakeKey = "ck_fake_key_of_the_bench"

func newFakeCluster(t *testing.T, nodes, strangers int) *fakeCluster {
	t.Helper()
	return startFakeCluster(t, nodes, strangers, httptest.NewServer)
}

func startFakeCluster(t *testing.T, nodes, strangers int, start func(http.Handler) *httptest.Server) *fakeCluster {
	t.Helper()
	f := &fakeCluster{
		t: t, members: nodes, records: map[string]string{}, claims: map[string]int{}, owners: map[string]string{},
	}
	for i := range nodes + strangers {
		node := start(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { f.serve(i, w, r) }))
		t.Cleanup(node.Close)
		f.nodes = append(f.nodes, node)
	}
	return f
}

// cluster names all members, and has an API key.
func (f *fakeCluster) cluster() Cluster {
	c := Cluster{APIKey: fakeKey}
	for _, n := range f.nodes[:f.members] {
		c.Servers = append(c.Servers, parseURL(f.t, n.URL))
	}
	return c
}

// withAdmin names some of the nodes, and has an admin who can find out the rest.
func (f *fakeCluster) withAdmin(nodes ...*httptest.Server) (c Cluster) {
	var urls []string
	for _, n := range nodes {
		urls = append(urls, n.URL)
		c.Servers = append(c.Servers, parseURL(f.t, n.URL))
	}
	var err error
	c.Admin, err = client.New(client.WithServers(urls...), client.WithAdminToken("the admin token"), client.WithFailFast())
	if err != nil {
		f.t.Fatal(err)
	}
	return c
}

func parseURL(t *testing.T, text string) *url.URL {
	t.Helper()
	u, err := url.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return u
}

func (f *fakeCluster) serve(node int, w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		f.t.Error(err)
	}
	switch {
	case int64(node) < f.dead.Load():
		panic(http.ErrAbortHandler)
	case r.URL.Path == "/metrics":
		n := f.scrapes.Add(1)
		fmt.Fprintf(w, "# HELP x\nprocess_start_time_seconds 7\nprocess_cpu_seconds_total %d\n"+
			"process_resident_memory_bytes %d\n", n, 1000+node)
		return
	case strings.HasPrefix(r.URL.Path, "/v1/admin/"):
		f.serveAdmin(w, r)
		return
	}
	if node >= f.members || r.Header.Get("Authorization") != "Bearer "+fakeKey {
		f.t.Errorf("node %d was shown %q", node, r.Header.Get("Authorization"))
	}
	if leader := f.leader.Load(); int64(node) != leader {
		if leader == noNode {
			leader = int64(node+1) % int64(f.members)
		}
		w.Header().Set("Location", f.nodes[leader].URL+r.URL.RequestURI()+"?ticket=t")
		w.WriteHeader(http.StatusTemporaryRedirect)
		return
	}
	if r.Method == http.MethodGet { // a look for the leader
		io.WriteString(w, `{"cached":false,"state":"absent"}`)
		return
	}
	if n := f.requests.Add(1); f.fault != nil && f.fault(n, w) {
		return
	}
	io.WriteString(w, f.answer(r.Method+" "+r.URL.Path, body))
}

func (f *fakeCluster) serveAdmin(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.seen = append(f.seen, r.Method+" "+r.URL.Path)
	switch r.Method + " " + r.URL.Path {
	case "GET /v1/admin/cluster":
		var nodes []string
		for _, n := range f.nodes[:f.members] {
			nodes = append(nodes, `{"httpUrl":"`+n.URL+`"}`)
		}
		io.WriteString(w, `{"nodes":[{"id":"silent"},`+strings.Join(nodes, ",")+`]}`)
	case "POST /v1/admin/tenants":
		w.WriteHeader(http.StatusConflict)
		io.WriteString(w, `{"title":"Conflict","status":409,"code":"conflict"}`)
	case "POST /v1/admin/tenants/bench/keys":
		w.WriteHeader(http.StatusConflict)
		io.WriteString(w, `{"title":"Full","status":409,"code":"limit_reached"}`)
	case "POST /v1/admin/tenants/bench-2/keys":
		io.WriteString(w, `{"id":"key_9","secret":"`+fakeKey+`"}`)
	default:
		io.WriteString(w, `{}`)
	}
}

// claimed is the part of a request that the fake looks at.
type claimed struct {
	Scope, Key, Token, Owner string
	TTLSeconds, LockMs       int64
	Body                     json.RawMessage
	Records                  []claimed
}

func (f *fakeCluster) answer(call string, body []byte) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	var c claimed
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	if err := d.Decode(&c); err != nil {
		f.t.Errorf("%s %s: %v", call, body, err)
	}
	switch call {
	case "POST /v1/record":
		return f.claim(c)
	case "POST /v1/records":
		var results []string
		for _, one := range c.Records {
			results = append(results, f.claim(one))
		}
		return `{"results":[` + strings.Join(results, ",") + `]}`
	case "PUT /v1/record":
		f.checkToken(c, f.claims[c.Key] > 0)
		f.records[c.Key] = string(c.Body)
		return `{"ok":true,"expiresAt":"2026-11-23T10:00:00.000Z"}`
	default:
		f.checkToken(c, true)
		delete(f.records, c.Key)
		return `{"ok":true}`
	}
}

func (f *fakeCluster) claim(c claimed) string {
	if c.TTLSeconds <= 0 || c.Scope != "bench" {
		f.t.Errorf("got the claim %+v", c)
	}
	f.claims[c.Key]++
	result, there := f.records[c.Key]
	switch {
	case !there || c.Owner != "" && f.owners[c.Key] == c.Owner && result == "":
		f.records[c.Key], f.owners[c.Key] = "", c.Owner
		return `{"cached":false,"locked":true,"token":"` + fakeToken(c.Key) + `","fence":1,"leaseMs":60000}`
	case result == "":
		return `{"cached":false,"locked":false,"retryAfterMs":1500,"leaseRemainingMs":60000}`
	default:
		return `{"cached":true,"record":{"status":200,"headers":{},"body":` + result + `}}`
	}
}

// fakeToken is a key's token: its last characters.
func fakeToken(key string) string { return key[len(key)-tokenBytes:] }

func (f *fakeCluster) checkToken(c claimed, wanted bool) {
	want := ""
	if wanted {
		want = fakeToken(c.Key)
	}
	if c.Token != want {
		f.t.Errorf("key %s comes with token %q, want %q", c.Key, c.Token, want)
	}
}

// moment are options for a short load.
func moment(scenario string) Options {
	return Options{
		Scenario: scenario, Connections: 4, Duration: 300 * time.Millisecond, WarmUp: 50 * time.Millisecond,
		Timeout: 5 * time.Second, KeyBytes: 40, BodyBytes: 200, BatchSize: 7, Scope: "bench",
	}
}

// measureFor runs a load.
func measureFor(ctx context.Context, t *testing.T, c Cluster, o Options) (*Result, error) {
	t.Helper()
	if err := o.Check(); err != nil {
		t.Fatal(err)
	}
	return Run(ctx, c, o, func(string, time.Duration, func() (int64, int64)) func() { return func() {} })
}

// mustMeasure runs a load of which some requests must succeed.
func mustMeasure(t *testing.T, c Cluster, o Options) *Result {
	t.Helper()
	r, err := measureFor(t.Context(), t, c, o)
	if err != nil || r.Requests == 0 {
		t.Fatalf("got %+v, %v", r, err)
	}
	return r
}
