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

// Pair is a leader that listens, and a follower that knows it. Both have applied the same entries.
type Pair struct {
	Leader, Follower       *fakenode.Node
	LeaderAPI, FollowerAPI *Server
	Peer                   cluster.Peer
	Key                    string
	LeaderURL              string
	mu                     sync.Mutex
	requests               []*http.Request // what reached the leader
	BeforeAnswer           func(w http.ResponseWriter, r *http.Request) bool
}

// NewPair returns a pair whose follower works in that mode.
func NewPair(t *testing.T, mode api.FollowerMode) *Pair {
	t.Helper()
	p := new(Pair)
	p.Leader, p.Key = fakenode.New(t, "n1")
	p.Follower, _ = fakenode.New(t, "n2")
	change := func(c *api.Config) { c.Followers = mode }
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

// Reached returns the requests that the leader has got over the network.
func (p *Pair) Reached() []*http.Request {
	p.mu.Lock()
	defer p.mu.Unlock()
	return append([]*http.Request(nil), p.requests...)
}

// Redirected has the follower redirect a request, and returns the address without the host.
func (p *Pair) Redirected(t *testing.T, method, target, body string, headers ...string) string {
	t.Helper()
	w := Call(t, p.FollowerAPI, method, target, body, headers...)
	doc := WantProblem(t, w, problem.NotLeader)
	if w.Header().Get(LeaderHeader) != p.LeaderURL || !strings.Contains(doc, `"leader":"`+p.LeaderURL+`"`) {
		t.Fatalf("the leader is not named: %v %s", w.Header(), doc)
	}
	location, ok := strings.CutPrefix(w.Header().Get("Location"), p.LeaderURL)
	if !ok {
		t.Fatalf("Location: %s", w.Header().Get("Location"))
	}
	return location
}

// HangUp cuts the connection of the leader's first n answers, after it has done what it was asked if done is set.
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

// LoseNextResponse breaks a connection that was used before. Only on such a one does net/http repeat a request by itself.
func (p *Pair) LoseNextResponse(t *testing.T) {
	t.Helper()
	left := p.HangUp(0, true)
	if w := Call(t, p.FollowerAPI, "GET", "/v1/record?scope=s&key=k", "", AsTenant(p.Key)); w.Code != 200 {
		t.Fatalf("%d %s", w.Code, w.Body)
	}
	left.Store(1)
}

// NewWebhookPair is a pair whose nodes have a source of Stripe and one of Square.
func NewWebhookPair(t *testing.T, mode api.FollowerMode) *Pair {
	t.Helper()
	p := NewPair(t, mode)
	p.LeaderAPI.Gateway.Vault = envelope.NewVault(KEKs(t))
	for provider, name := range map[string]string{"stripe": "default", "square": "two"} {
		AddSource(t, []*fakenode.Node{p.Leader, p.Follower}, fsm.Source{Provider: provider, Name: name}, Secret)
	}
	return p
}

// Post sends a body to the follower, signed as by Stripe.
func (p *Pair) Post(t *testing.T, target, body string, headers ...string) *httptest.ResponseRecorder {
	t.Helper()
	signed := StripeHeader + webhook.SignStripe(Secret, []byte(body), p.LeaderAPI.Config.Now())
	return Call(t, p.FollowerAPI, "POST", target, body, append(headers, signed)...)
}
