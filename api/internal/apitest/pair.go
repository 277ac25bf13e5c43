package apitest

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

// Pair is a leader that listens on a local port, and a follower that knows the leader's address. Both start with the same state.
// Nothing is replicated, so a test that needs a change on both nodes applies it to each.
type Pair struct {
	Leader, Follower       *fakenode.Node
	LeaderAPI, FollowerAPI *Server
	Peer                   cluster.Peer // the leader, as the follower knows it
	Key                    string       // the tenant's API key, which is valid on both nodes
	LeaderURL              string

	mu       sync.Mutex      // guards requests
	requests []*http.Request // the requests that have reached the leader over the network

	// BeforeAnswer, if set, is called with each request that reaches the leader over the network. The leader handles the request
	// only if BeforeAnswer returns true. Set it while no request is running.
	BeforeAnswer func(w http.ResponseWriter, r *http.Request) bool
}

// NewPair returns a pair whose follower redirects or forwards requests, as mode says. The changes edit both configurations.
func NewPair(t *testing.T, mode api.FollowerMode, changes ...func(*api.Config)) *Pair {
	t.Helper()
	p := new(Pair)
	p.Leader, p.Key = fakenode.New(t, "n1")
	p.Follower, _ = fakenode.New(t, "n2")
	change := func(c *api.Config) {
		c.Followers = mode
		for _, change := range changes {
			change(c)
		}
	}
	p.LeaderAPI = NewServer(t, p.Leader, change)
	p.FollowerAPI = NewServer(t, p.Follower, change)
	ts := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.mu.Lock()
		p.requests = append(p.requests, r)
		before := p.BeforeAnswer
		p.mu.Unlock()
		if before == nil || before(w, r) {
			p.LeaderAPI.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(ts.Close)
	p.Peer = cluster.Peer{ID: "n1", HTTPURL: ts.URL, TicketKey: p.Leader.Ticket}
	p.LeaderURL = ts.URL
	p.Follower.Follow(&p.Peer)
	return p
}

// Reached returns the requests that have reached the leader over the network.
func (p *Pair) Reached() []*http.Request {
	p.mu.Lock()
	defer p.mu.Unlock()
	return append([]*http.Request(nil), p.requests...)
}

// Redirected sends a request to the follower, and checks that the response is a redirect to the leader. It returns the path
// and the query of the Location header.
func (p *Pair) Redirected(t *testing.T, method, target, body string, headers ...string) string {
	t.Helper()
	w := Call(t, p.FollowerAPI, method, target, body, headers...)
	doc := WantProblem(t, w, problem.NotLeader)
	if got := w.Header().Get(LeaderHeader); got != p.LeaderURL {
		t.Fatalf("%s = %q, want %q", LeaderHeader, got, p.LeaderURL)
	}
	if want := `"leader":"` + p.LeaderURL + `"`; !strings.Contains(doc, want) {
		t.Fatalf("problem = %s, want it to contain %s", doc, want)
	}

	location, ok := strings.CutPrefix(w.Header().Get("Location"), p.LeaderURL)
	if !ok {
		t.Fatalf("Location = %q, want the prefix %q", w.Header().Get("Location"), p.LeaderURL)
	}
	return location
}

// HangUp makes the leader close the connection instead of responding to its next n requests. If done is true, the leader
// handles each of these requests first, so that only the response is lost. HangUp returns the counter of the remaining
// hang-ups, which the test may set. Every request decrements the counter, so it can become negative.
func (p *Pair) HangUp(n int32, done bool) *atomic.Int32 {
	var left atomic.Int32
	left.Store(n)
	p.BeforeAnswer = func(_ http.ResponseWriter, r *http.Request) bool {
		if left.Add(-1) < 0 {
			return true
		}
		if done {
			p.LeaderAPI.ServeHTTP(httptest.NewRecorder(), r)
		}
		panic(http.ErrAbortHandler)
	}
	return &left
}

// LoseNextResponse makes the leader handle its next request, and then close the connection without a response.
//
// It first sends a read through the follower, so that the follower has an open connection to the leader for the next
// request. That matters because net/http retries a failed request automatically only on a reused connection.
func (p *Pair) LoseNextResponse(t *testing.T) {
	t.Helper()
	left := p.HangUp(0, true)
	w := Call(t, p.FollowerAPI, "GET", "/v1/record?scope=s&key=k", "", AsTenant(p.Key))
	MustHaveStatus(t, "the read that opens the connection", w, 200)
	left.Store(1)
}

// NewWebhookPair returns a pair whose nodes have the sources stripe/default and square/two. Only the leader has a vault with
// the key-encryption key, which a node needs to decrypt the sources' secrets.
func NewWebhookPair(t *testing.T, mode api.FollowerMode) *Pair {
	t.Helper()
	p := NewPair(t, mode)
	p.LeaderAPI.Gateway.Vault = envelope.NewVault(KEKs(t))
	for provider, name := range map[string]string{"stripe": "default", "square": "two"} {
		AddSource(t, []*fakenode.Node{p.Leader, p.Follower}, fsm.Source{Provider: provider, Name: name}, Secret)
	}
	return p
}

// Post sends a webhook to the follower, signed as Stripe would sign it.
func (p *Pair) Post(t *testing.T, target, body string, headers ...string) *httptest.ResponseRecorder {
	t.Helper()
	signed := StripeHeader + webhook.SignStripe(Secret, []byte(body), p.LeaderAPI.Config.Now())
	return Call(t, p.FollowerAPI, "POST", target, body, append(headers, signed)...)
}
