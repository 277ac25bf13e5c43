package pipeline_test

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apikey"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/testcluster"
)

func TestRequestsPerAddress(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, func(c *api.Config) { c.RequestsPerAddress = 2 })
	get := func(remote string, headers ...string) *httptest.ResponseRecorder {
		return apitest.From(t, s, remote, "GET", "/v1/record?scope=s&key=k", "", append(headers, apitest.AsTenant(key))...)
	}
	for i := range 4 {
		if w := get(fmt.Sprintf("[2001:db8::%d]:1", i)); w.Code != 200 {
			t.Fatalf("request %d: %d %s", i, w.Code, w.Body)
		}
	}
	w := get("[2001:db8::99]:1")
	apitest.WantQuota(t, w, `"address";q=4;w=2`, `"address";r=0;t=1`)
	if w.Header().Get("Retry-After") != "1" {
		t.Errorf("headers %v", w.Header())
	}
	if doc := apitest.WantProblem(t, w, problem.RateLimited); !strings.HasSuffix(doc, `"retryAfterMs":500,"limit":2}`) {
		t.Error(doc)
	}
	apitest.WantProblem(t, get("[2001:db8::99]:1", "X-Forwarded-For: 192.0.2.7", "Forwarded: for=192.0.2.7"), problem.RateLimited)
	for _, other := range []string{"[2001:db8:0:1::1]:1", "192.0.2.1:1", "@"} {
		if w := get(other); w.Code != 200 {
			t.Errorf("%s: %d %s", other, w.Code, w.Body)
		}
	}
	for _, rt := range s.Routes() {
		path := strings.NewReplacer(":tenant", fakenode.Tenant, ":key", "key_9", ":node", "n9").Replace(rt.Path)
		w := apitest.From(t, s, "[2001:db8::1]:1", rt.Method, path, "{}", apitest.AsTenant(key))
		if (w.Code == 429) != (rt.Role != pipeline.RolePublic) {
			t.Errorf("%s %s: %d %s", rt.Method, rt.Path, w.Code, w.Body)
		}
	}
	n.Advance(500 * time.Millisecond)
	if w := get("[2001:db8::1]:1"); w.Code != 200 {
		t.Errorf("after the pause: %d %s", w.Code, w.Body)
	}
	if got := apitest.LimitedBy(t, s, pipeline.LimitedAddress); got < 20 {
		t.Errorf("%g are counted", got)
	}
}

// TestForwardedRequestsAreNotOfTheirNode: the node that was asked counts the source, and the leader does not count the
// node; nobody else is believed who says so.
func TestForwardedRequestsAreNotOfTheirNode(t *testing.T) {
	t.Parallel()
	p := apitest.NewPair(t, api.FollowersForward)
	p.LeaderAPI.Config.RequestsPerAddress, p.FollowerAPI.Config.RequestsPerAddress = 1, 1
	for i := range 10 {
		remote := fmt.Sprintf("192.0.2.%d:1", i)
		if w := apitest.From(t, p.FollowerAPI, remote, "POST", "/v1/record", apitest.ClaimOf(i), apitest.AsTenant(p.Key)); w.Code != 200 {
			t.Fatalf("%d %s", w.Code, w.Body)
		}
	}
	if p.LeaderAPI.Pipeline.PerAddress().Len() != 0 || p.FollowerAPI.Pipeline.PerAddress().Len() != 10 {
		t.Errorf("the leader counted %d sources, the follower %d",
			p.LeaderAPI.Pipeline.PerAddress().Len(), p.FollowerAPI.Pipeline.PerAddress().Len())
	}
	id := strings.Repeat("ab", 16)
	says := []string{apitest.OneHop, apitest.RequestIDHeader + ": " + id}
	for range 2 {
		apitest.WantProblem(t, apitest.From(t, p.LeaderAPI, "192.0.2.7:1", "POST", "/v1/record?ticket=x", apitest.ClaimOf(1), says...), problem.RedirectExpired)
	}
	apitest.WantProblem(t, apitest.From(t, p.LeaderAPI, "192.0.2.7:1", "POST", "/v1/record?ticket=x", apitest.ClaimOf(1), says...), problem.RateLimited)
	hashed := p.LeaderAPI.Pipeline.CountHashes()
	for _, target := range []string{"/v1/record?scope=s&key=k", "/v1/record?scope=s&key=k&ticket=x"} {
		apitest.WantProblem(t, apitest.From(t, p.LeaderAPI, "192.0.2.7:1", "GET", target, "", append(says, apitest.AsTenant(p.Key))...), problem.RateLimited)
	}
	if got := hashed.Load(); got != 0 {
		t.Errorf("%d keys were hashed of an address that is over its limit", got)
	}
	proven := pipeline.ClaimTarget(p.Leader, "key_1", id, apitest.ClaimOf(1))
	if w := apitest.From(t, p.LeaderAPI, "192.0.2.7:1", "POST", proven, apitest.ClaimOf(1), says...); w.Code != 200 {
		t.Errorf("a node from the same address: %d %s", w.Code, w.Body)
	}
}

const failedAuthBurst = api.DefaultFailedAuthPerSecond * pipeline.FailedAuthWindow

// exhaust takes all tokens for refused credentials from an address.
func exhaust(t testing.TB, s *apitest.Server, remote string) {
	t.Helper()
	for range failedAuthBurst {
		apitest.WantProblem(t, apitest.Attempt(t, s, remote), problem.InvalidAPIKey)
	}
}

func TestFailedAuthIsThrottled(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	unknown, _ := apikey.New(strings.NewReader(strings.Repeat("abcdefghij", 100)))
	revoked := apitest.NewKey(n, "key_2", "ABCDEFGHIJ")
	n.Apply(fsm.RevokeKey{Tenant: 1, PublicID: "key_2"})
	s := apitest.NewServer(t, n, nil)
	hashed := s.Pipeline.CountHashes()
	const remote = "192.0.2.1:1000"
	for i := range failedAuthBurst {
		headers := [][]string{nil, {apitest.AsTenant(unknown)}, {"Authorization: Basic x"}, {apitest.AsTenant("ck_x")}}[i%4]
		apitest.WantProblem(t, apitest.Attempt(t, s, remote, headers...), problem.InvalidAPIKey)
	}
	answers := map[string]bool{}
	for _, headers := range [][]string{
		nil, {apitest.AsTenant(unknown)}, {apitest.AsTenant(revoked)}, {"Authorization: Basic x"}, {apitest.AsAdmin}, {apitest.AsTenant(key), apitest.AsTenant(key)},
		{"X-Forwarded-For: 192.0.2.9"}, {apitest.HopsHeader + ": 1", apitest.RequestIDHeader + ": x"},
	} {
		w := apitest.Attempt(t, s, remote, headers...)
		apitest.WantQuota(t, w, `"failed-auth";q=50;w=5`, `"failed-auth";r=0;t=1`)
		if w.Header().Get("Retry-After") != "1" || w.Header().Get("Www-Authenticate") != "" {
			t.Errorf("headers %v", w.Header())
		}
		id := w.Header().Get(apitest.RequestIDHeader)
		answers[strings.Replace(apitest.WantProblem(t, w, problem.RateLimited), id, "", 1)] = true
	}
	if len(answers) != 1 {
		t.Errorf("the answers tell what was presented: %v", answers)
	}
	apitest.WantProblem(t, apitest.From(t, s, remote, "GET", "/v1/admin/status", "", apitest.AsTenant(key)), problem.RateLimited)
	if got := apitest.LimitedBy(t, s, pipeline.LimitedFailedAuth); got != 9 || hashed.Load() != failedAuthBurst+9 {
		t.Errorf("%g refusals counted, %d keys hashed: each is to cost one", got, hashed.Load())
	}
	n.Advance(99 * time.Millisecond)
	apitest.WantProblem(t, apitest.Attempt(t, s, remote), problem.RateLimited)
	n.Advance(time.Millisecond)
	apitest.WantProblem(t, apitest.Attempt(t, s, remote), problem.InvalidAPIKey)
	apitest.WantProblem(t, apitest.Attempt(t, s, remote), problem.RateLimited)
	n.Advance(100 * time.Millisecond)
	for range 3 {
		if w := apitest.Attempt(t, s, remote, apitest.AsTenant(key)); w.Code != 200 {
			t.Fatalf("a good key takes tokens: %d %s", w.Code, w.Body)
		}
	}
	apitest.WantProblem(t, apitest.Attempt(t, s, remote), problem.InvalidAPIKey)
	apitest.WantProblem(t, apitest.Attempt(t, s, remote), problem.RateLimited)
}

// TestGoodCredentialsPassBesideBadOnes: callers are not shut out by others of the same address, whether or not this node has
// met them before.
func TestGoodCredentialsPassBesideBadOnes(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	const remote, bad = "192.0.2.1:1000", 10_000
	unknown, _ := apikey.New(strings.NewReader(strings.Repeat("abcdefghij", 100)))
	good := 0
	for i := range bad {
		method := []string{"DELETE", "POST"}[i%2]
		want := problem.InvalidAPIKey
		if i >= failedAuthBurst {
			want = problem.RateLimited
		}
		apitest.WantProblem(t, apitest.From(t, s, remote, method, "/v1/record", apitest.ClaimOf(i), apitest.AsTenant(unknown)), want)
		if i%100 < 2 {
			if w := apitest.From(t, s, remote, method, "/v1/record", apitest.ClaimOf(i), apitest.AsTenant(key)); w.Code != 200 {
				t.Fatalf("%s beside %d bad keys: %d %s", method, i+1, w.Code, w.Body)
			}
			good++
		}
	}
	if good != bad/50 || apitest.LimitedBy(t, s, pipeline.LimitedFailedAuth) != bad-failedAuthBurst {
		t.Errorf("%d good requests, %g throttled", good, apitest.LimitedBy(t, s, pipeline.LimitedFailedAuth))
	}
	if w := apitest.From(t, s, remote, "GET", "/v1/admin/status", "", apitest.AsAdmin); w.Code != 200 {
		t.Errorf("the admin: %d %s", w.Code, w.Body)
	}
}

func TestFailedAuthBySource(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	for _, c := range []struct{ exhausted, same, other string }{
		{"192.0.2.1:1", "192.0.2.1:65535", "192.0.2.2:1"},
		{"[::ffff:192.0.2.3]:1", "192.0.2.3:1", "[::ffff:192.0.2.4]:1"},
		{"[2001:db8::1]:1", "[2001:db8::ffff:ffff:ffff:ffff]:1", "[2001:db8:0:1::1]:1"},
		{"@", "not an address", "192.0.2.5:1"},
	} {
		exhaust(t, s, c.exhausted)
		apitest.WantProblem(t, apitest.Attempt(t, s, c.same), problem.RateLimited)
		apitest.WantProblem(t, apitest.Attempt(t, s, c.other), problem.InvalidAPIKey)
	}
}

// TestTicketsAreNoFailedAuth: who comes with a bad one has shown another node a good key, and is told to come again. An
// address that is throttled keeps no good one out.
func TestTicketsAreNoFailedAuth(t *testing.T) {
	t.Parallel()
	p := apitest.NewPair(t, api.FollowersRedirect)
	const remote = "192.0.2.1:1000"
	for range 2 * failedAuthBurst {
		w := apitest.From(t, p.LeaderAPI, remote, "POST", "/v1/record?ticket=x", apitest.ClaimOf(1))
		if w.Header().Get("Retry-After") != "1" {
			t.Errorf("headers %v", w.Header())
		}
		apitest.WantProblem(t, w, problem.RedirectExpired)
	}
	exhaust(t, p.LeaderAPI, remote)
	location := p.Redirected(t, "POST", "/v1/record", apitest.ClaimOf(1), apitest.AsTenant(p.Key))
	apitest.WantProblem(t, apitest.From(t, p.LeaderAPI, remote, "POST", location+"x", apitest.ClaimOf(1)), problem.RedirectExpired)
	if w := apitest.From(t, p.LeaderAPI, remote, "POST", location, apitest.ClaimOf(1)); w.Code != 200 {
		t.Errorf("a good ticket: %d %s", w.Code, w.Body)
	}
}

// TestForwardingIsNotAFailedAuth: a node may pass on any number of requests, and the source of one with a wrong key is
// throttled at the node that was asked.
func TestForwardingIsNotAFailedAuth(t *testing.T) {
	t.Parallel()
	p := apitest.NewPair(t, api.FollowersForward)
	for i := range 2 * failedAuthBurst {
		if w := apitest.From(t, p.FollowerAPI, "192.0.2.1:1", "POST", "/v1/record", apitest.ClaimOf(i), apitest.AsTenant(p.Key)); w.Code != 200 {
			t.Fatalf("%d %s", w.Code, w.Body)
		}
	}
	exhaust(t, p.FollowerAPI, "192.0.2.2:1")
	apitest.WantProblem(t, apitest.Attempt(t, p.FollowerAPI, "192.0.2.2:1"), problem.RateLimited)
	apitest.WantProblem(t, apitest.Attempt(t, p.FollowerAPI, "192.0.2.3:1"), problem.InvalidAPIKey)
	if p.LeaderAPI.Pipeline.FailedAuthClients().Len() != 0 {
		t.Error("the leader has counted what it did not see")
	}
	// Tickets under a key of the leader's earlier life: whoever asked has done nothing wrong.
	p.Peer.TicketKey = []byte("old")
	p.FollowerAPI.ShortenLeaderWait()
	for range failedAuthBurst + 5 {
		apitest.WantProblem(t, apitest.From(t, p.FollowerAPI, "192.0.2.1:1", "POST", "/v1/record", apitest.ClaimOf(1), apitest.AsTenant(p.Key)), problem.NoLeader)
	}
	p.Peer.TicketKey = p.Leader.Ticket
	for range 3 {
		if w := apitest.From(t, p.FollowerAPI, "192.0.2.1:1", "POST", "/v1/record", apitest.ClaimOf(1), apitest.AsTenant(p.Key)); w.Code != 200 {
			t.Errorf("%d %s", w.Code, w.Body)
		}
	}
}

// TestFollowerDoesNotAskForAThrottledSource: an unknown key costs the leader a question. A key that was made elsewhere a
// moment ago is found as soon as the source has a token.
func TestFollowerDoesNotAskForAThrottledSource(t *testing.T) {
	t.Parallel()
	n, known := fakenode.New(t, "n2")
	ahead, _ := fakenode.New(t, "n1")
	made := apitest.NewKey(ahead, "key_2", "abcdefghij")
	n.Follow(&cluster.Peer{ID: "n1", HTTPURL: "http://n1", TicketKey: []byte("k")})
	n.Latest = ahead.Machine
	s := apitest.NewServer(t, n, nil)
	const remote = "192.0.2.1:1"
	stale := func(key string) *httptest.ResponseRecorder {
		return apitest.From(t, s, remote, "GET", "/v1/record?scope=s&key=k&consistency=stale", "", apitest.AsTenant(key))
	}
	exhaust(t, s, remote)
	apitest.WantProblem(t, stale(made), problem.RateLimited)
	if w := stale(known); w.Code != 200 || n.Asked != 0 {
		t.Errorf("a key of this node: %d %s, and the leader was asked %d times", w.Code, w.Body, n.Asked)
	}
	n.Advance(100 * time.Millisecond)
	if w := stale(made); w.Code != 200 || n.Asked != 1 {
		t.Errorf("a key that was just made: %d %s, and the leader was asked %d times", w.Code, w.Body, n.Asked)
	}
	apitest.WantProblem(t, apitest.Attempt(t, s, remote), problem.InvalidAPIKey)
	apitest.WantProblem(t, apitest.Attempt(t, s, remote), problem.RateLimited)
	if w := stale(made); w.Code != 200 || n.Asked != 1 {
		t.Errorf("once it is known here: %d %s, and the leader was asked %d times", w.Code, w.Body, n.Asked)
	}
}

func TestFailedAuthOff(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, func(c *api.Config) { c.FailedAuthPerSecond = api.NoLimit })
	for range 10 * failedAuthBurst {
		apitest.WantProblem(t, apitest.Attempt(t, s, "192.0.2.1:1"), problem.InvalidAPIKey)
		apitest.WantProblem(t, apitest.Attempt(t, s, "192.0.2.1:1", "X: y"), problem.InvalidAPIKey)
	}
	apitest.Attempt(t, s, "192.0.2.1:1", apitest.AsTenant(key))
	if s.Pipeline.FailedAuthClients().Len() != 0 {
		t.Error("a limit that is off keeps accounts")
	}
}

// TestQuietOnceNothingFails: when no source can be without tokens, no request looks.
func TestQuietOnceNothingFails(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	if !s.Pipeline.FailedAuthIsQuiet() {
		t.Error("looks before anything failed")
	}
	apitest.WantProblem(t, apitest.Attempt(t, s, "192.0.2.1:1"), problem.InvalidAPIKey)
	n.Advance(pipeline.FailedAuthWindow*time.Second - time.Millisecond)
	if s.Pipeline.FailedAuthIsQuiet() {
		t.Error("does not look while a bucket may be empty")
	}
	n.Advance(time.Millisecond)
	if !s.Pipeline.FailedAuthIsQuiet() || s.Pipeline.FailedAuthUntil() != 0 {
		t.Error("looks for longer than it takes to fill a bucket")
	}
}

// TestManySources: a flood of sources takes no more memory than the bound, and does not free one that goes on.
func TestManySources(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	s.Pipeline.FailedAuthClients().Most = 100
	exhaust(t, s, "192.0.2.1:1")
	for i := range 1000 {
		apitest.WantProblem(t, apitest.Attempt(t, s, fmt.Sprintf("[2001:db8:%x::1]:1", i)), problem.InvalidAPIKey)
		if i%50 == 0 {
			apitest.WantProblem(t, apitest.Attempt(t, s, "192.0.2.1:1"), problem.RateLimited)
		}
	}
	if got := s.Pipeline.FailedAuthClients().Len(); got != 100 {
		t.Errorf("%d buckets", got)
	}
}

func TestRateOfRefusedCredentials(t *testing.T) {
	t.Parallel()
	for configured, want := range map[int]int{0: 10, 3: 3, api.NoLimit: 0} {
		if got := apitest.NewServer(t, nil, func(c *api.Config) { c.FailedAuthPerSecond = configured }).Pipeline.FailedAuthRate(); got != want {
			t.Errorf("%d refused credentials per second become %d, want %d", configured, got, want)
		}
	}
}

func TestGoodRequestLeavesNoBucketOfItsAddress(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	w := apitest.Call(t, s, "POST", "/v1/record", apitest.ClaimOf(1), apitest.AsTenant(key))
	if kept := s.Pipeline.PerAddress().Len() + s.Pipeline.FailedAuthClients().Len(); w.Code != 200 || kept != 0 {
		t.Errorf("status %d, %d buckets", w.Code, kept)
	}
}
