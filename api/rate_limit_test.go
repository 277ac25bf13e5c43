package api

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/testcluster"
)

// from makes a request from that address.
func from(t testing.TB, s *Server, remote, method, target, body string, headers ...string) *httptest.ResponseRecorder {
	t.Helper()
	r := httptest.NewRequest(method, target, strings.NewReader(body))
	r.RemoteAddr = remote
	for _, line := range headers {
		name, value, _ := strings.Cut(line, ": ")
		r.Header.Add(name, value)
	}
	return respond(t, s, r)
}

func TestRequestsPerAddress(t *testing.T) {
	t.Parallel()
	n, key := newFakeNode(t, "n1")
	s := newTestServer(t, n, func(c *Config) { c.RequestsPerAddress = 2 })
	get := func(remote string, headers ...string) *httptest.ResponseRecorder {
		return from(t, s, remote, "GET", "/v1/record?scope=s&key=k", "", append(headers, asTenant(key))...)
	}
	for i := range 4 {
		if w := get(fmt.Sprintf("[2001:db8::%d]:1", i)); w.Code != 200 {
			t.Fatalf("request %d: %d %s", i, w.Code, w.Body)
		}
	}
	w := get("[2001:db8::99]:1")
	wantQuota(t, w, `"address";q=4;w=2`, `"address";r=0;t=1`)
	if w.Header().Get("Retry-After") != "1" {
		t.Errorf("headers %v", w.Header())
	}
	if doc := wantProblem(t, w, problem.RateLimited); !strings.HasSuffix(doc, `"retryAfterMs":500,"limit":2}`) {
		t.Error(doc)
	}
	wantProblem(t, get("[2001:db8::99]:1", "X-Forwarded-For: 192.0.2.7", "Forwarded: for=192.0.2.7"), problem.RateLimited)
	for _, other := range []string{"[2001:db8:0:1::1]:1", "192.0.2.1:1", "@"} {
		if w := get(other); w.Code != 200 {
			t.Errorf("%s: %d %s", other, w.Code, w.Body)
		}
	}
	for _, rt := range s.routes() {
		path := strings.NewReplacer(":tenant", testTenant, ":key", "key_9", ":node", "n9").Replace(rt.path)
		w := from(t, s, "[2001:db8::1]:1", rt.method, path, "{}", asTenant(key))
		if (w.Code == 429) != (rt.role != rolePublic) {
			t.Errorf("%s %s: %d %s", rt.method, rt.path, w.Code, w.Body)
		}
	}
	n.advance(500 * time.Millisecond)
	if w := get("[2001:db8::1]:1"); w.Code != 200 {
		t.Errorf("after the pause: %d %s", w.Code, w.Body)
	}
	if got := limitedBy(s, limitedAddress); got < 20 {
		t.Errorf("%g are counted", got)
	}
}

// TestForwardedRequestsAreNotOfTheirNode: the node that was asked counts the source, and the leader does not count the
// node; nobody else is believed who says so.
func TestForwardedRequestsAreNotOfTheirNode(t *testing.T) {
	t.Parallel()
	p := newPair(t, FollowersForward)
	p.leaderAPI.cfg.RequestsPerAddress, p.followerAPI.cfg.RequestsPerAddress = 1, 1
	for i := range 10 {
		remote := fmt.Sprintf("192.0.2.%d:1", i)
		if w := from(t, p.followerAPI, remote, "POST", "/v1/record", claimOf(i), asTenant(p.key)); w.Code != 200 {
			t.Fatalf("%d %s", w.Code, w.Body)
		}
	}
	if len(p.leaderAPI.perAddress.byKey) != 0 || len(p.followerAPI.perAddress.byKey) != 10 {
		t.Errorf("the leader counted %d sources, the follower %d",
			len(p.leaderAPI.perAddress.byKey), len(p.followerAPI.perAddress.byKey))
	}
	id := strings.Repeat("ab", 16)
	says := []string{hopsHeader + ": 1", requestIDHeader + ": " + id}
	for range 2 {
		wantProblem(t, from(t, p.leaderAPI, "192.0.2.7:1", "POST", "/v1/record?ticket=x", claimOf(1), says...), problem.RedirectExpired)
	}
	wantProblem(t, from(t, p.leaderAPI, "192.0.2.7:1", "POST", "/v1/record?ticket=x", claimOf(1), says...), problem.RateLimited)
	hashed := countHashes(p.leaderAPI)
	for _, target := range []string{"/v1/record?scope=s&key=k", "/v1/record?scope=s&key=k&ticket=x"} {
		wantProblem(t, from(t, p.leaderAPI, "192.0.2.7:1", "GET", target, "", append(says, asTenant(p.key))...), problem.RateLimited)
	}
	if got := hashed.Load(); got != 0 {
		t.Errorf("%d keys were hashed of an address that is over its limit", got)
	}
	proven := forwardTarget(p.leader, id, claimOf(1))
	if w := from(t, p.leaderAPI, "192.0.2.7:1", "POST", proven, claimOf(1), says...); w.Code != 200 {
		t.Errorf("a node from the same address: %d %s", w.Code, w.Body)
	}
}

const failedAuthBurst = DefaultFailedAuthPerSecond * failedAuthWindow

// attempt reads a record from that address.
func attempt(t testing.TB, s *Server, remote string, headers ...string) *httptest.ResponseRecorder {
	t.Helper()
	return from(t, s, remote, "GET", "/v1/record?scope=s&key=k", "", headers...)
}

// exhaust takes all tokens for refused credentials from an address.
func exhaust(t testing.TB, s *Server, remote string) {
	t.Helper()
	for range failedAuthBurst {
		wantProblem(t, attempt(t, s, remote), problem.InvalidAPIKey)
	}
}

func TestFailedAuthIsThrottled(t *testing.T) {
	t.Parallel()
	n, key := newFakeNode(t, "n1")
	unknown, _ := NewAPIKey(strings.NewReader(strings.Repeat("abcdefghij", 100)))
	revoked := newKey(n, "key_2", "ABCDEFGHIJ")
	n.apply(fsm.RevokeKey{Tenant: 1, PublicID: "key_2"})
	s := newTestServer(t, n, nil)
	hashed := countHashes(s)
	const remote = "192.0.2.1:1000"
	for i := range failedAuthBurst {
		headers := [][]string{nil, {asTenant(unknown)}, {"Authorization: Basic x"}, {asTenant("ck_x")}}[i%4]
		wantProblem(t, attempt(t, s, remote, headers...), problem.InvalidAPIKey)
	}
	answers := map[string]bool{}
	for _, headers := range [][]string{
		nil, {asTenant(unknown)}, {asTenant(revoked)}, {"Authorization: Basic x"}, {asAdmin}, {asTenant(key), asTenant(key)},
		{"X-Forwarded-For: 192.0.2.9"}, {hopsHeader + ": 1", requestIDHeader + ": x"},
	} {
		w := attempt(t, s, remote, headers...)
		wantQuota(t, w, `"failed-auth";q=50;w=5`, `"failed-auth";r=0;t=1`)
		if w.Header().Get("Retry-After") != "1" || w.Header().Get("Www-Authenticate") != "" {
			t.Errorf("headers %v", w.Header())
		}
		id := w.Header().Get(requestIDHeader)
		answers[strings.Replace(wantProblem(t, w, problem.RateLimited), id, "", 1)] = true
	}
	if len(answers) != 1 {
		t.Errorf("the answers tell what was presented: %v", answers)
	}
	wantProblem(t, from(t, s, remote, "GET", "/v1/admin/status", "", asTenant(key)), problem.RateLimited)
	if got := limitedBy(s, limitedFailedAuth); got != 9 || hashed.Load() != failedAuthBurst+9 {
		t.Errorf("%g refusals counted, %d keys hashed: each is to cost one", got, hashed.Load())
	}
	n.advance(99 * time.Millisecond)
	wantProblem(t, attempt(t, s, remote), problem.RateLimited)
	n.advance(time.Millisecond)
	wantProblem(t, attempt(t, s, remote), problem.InvalidAPIKey)
	wantProblem(t, attempt(t, s, remote), problem.RateLimited)
	n.advance(100 * time.Millisecond)
	for range 3 {
		if w := attempt(t, s, remote, asTenant(key)); w.Code != 200 {
			t.Fatalf("a good key takes tokens: %d %s", w.Code, w.Body)
		}
	}
	wantProblem(t, attempt(t, s, remote), problem.InvalidAPIKey)
	wantProblem(t, attempt(t, s, remote), problem.RateLimited)
}

// TestGoodCredentialsPassBesideBadOnes: callers are not shut out by others of the same address, whether or not this node has
// met them before.
func TestGoodCredentialsPassBesideBadOnes(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	n, key := newFakeNode(t, "n1")
	s := newTestServer(t, n, nil)
	const remote, bad = "192.0.2.1:1000", 10_000
	unknown, _ := NewAPIKey(strings.NewReader(strings.Repeat("abcdefghij", 100)))
	good := 0
	for i := range bad {
		method := []string{"DELETE", "POST"}[i%2]
		want := problem.InvalidAPIKey
		if i >= failedAuthBurst {
			want = problem.RateLimited
		}
		wantProblem(t, from(t, s, remote, method, "/v1/record", claimOf(i), asTenant(unknown)), want)
		if i%100 < 2 {
			if w := from(t, s, remote, method, "/v1/record", claimOf(i), asTenant(key)); w.Code != 200 {
				t.Fatalf("%s beside %d bad keys: %d %s", method, i+1, w.Code, w.Body)
			}
			good++
		}
	}
	if good != bad/50 || limitedBy(s, limitedFailedAuth) != bad-failedAuthBurst {
		t.Errorf("%d good requests, %g throttled", good, limitedBy(s, limitedFailedAuth))
	}
	if w := from(t, s, remote, "GET", "/v1/admin/status", "", asAdmin); w.Code != 200 {
		t.Errorf("the admin: %d %s", w.Code, w.Body)
	}
}

func TestFailedAuthBySource(t *testing.T) {
	t.Parallel()
	n, _ := newFakeNode(t, "n1")
	s := newTestServer(t, n, nil)
	for _, c := range []struct{ exhausted, same, other string }{
		{"192.0.2.1:1", "192.0.2.1:65535", "192.0.2.2:1"},
		{"[::ffff:192.0.2.3]:1", "192.0.2.3:1", "[::ffff:192.0.2.4]:1"},
		{"[2001:db8::1]:1", "[2001:db8::ffff:ffff:ffff:ffff]:1", "[2001:db8:0:1::1]:1"},
		{"@", "not an address", "192.0.2.5:1"},
	} {
		exhaust(t, s, c.exhausted)
		wantProblem(t, attempt(t, s, c.same), problem.RateLimited)
		wantProblem(t, attempt(t, s, c.other), problem.InvalidAPIKey)
	}
}

// TestTicketsAreNoFailedAuth: who comes with a bad one has shown another node a good key, and is told to come again. An
// address that is throttled keeps no good one out.
func TestTicketsAreNoFailedAuth(t *testing.T) {
	t.Parallel()
	p := newPair(t, FollowersRedirect)
	const remote = "192.0.2.1:1000"
	for range 2 * failedAuthBurst {
		w := from(t, p.leaderAPI, remote, "POST", "/v1/record?ticket=x", claimOf(1))
		if w.Header().Get("Retry-After") != "1" {
			t.Errorf("headers %v", w.Header())
		}
		wantProblem(t, w, problem.RedirectExpired)
	}
	exhaust(t, p.leaderAPI, remote)
	location := p.redirected(t, "POST", "/v1/record", claimOf(1), asTenant(p.key))
	wantProblem(t, from(t, p.leaderAPI, remote, "POST", location+"x", claimOf(1)), problem.RedirectExpired)
	if w := from(t, p.leaderAPI, remote, "POST", location, claimOf(1)); w.Code != 200 {
		t.Errorf("a good ticket: %d %s", w.Code, w.Body)
	}
}

// TestForwardingIsNotAFailedAuth: a node may pass on any number of requests, and the source of one with a wrong key is
// throttled at the node that was asked.
func TestForwardingIsNotAFailedAuth(t *testing.T) {
	t.Parallel()
	p := newPair(t, FollowersForward)
	for i := range 2 * failedAuthBurst {
		if w := from(t, p.followerAPI, "192.0.2.1:1", "POST", "/v1/record", claimOf(i), asTenant(p.key)); w.Code != 200 {
			t.Fatalf("%d %s", w.Code, w.Body)
		}
	}
	exhaust(t, p.followerAPI, "192.0.2.2:1")
	wantProblem(t, attempt(t, p.followerAPI, "192.0.2.2:1"), problem.RateLimited)
	wantProblem(t, attempt(t, p.followerAPI, "192.0.2.3:1"), problem.InvalidAPIKey)
	if len(p.leaderAPI.failedAuth.clients.byKey) != 0 {
		t.Error("the leader has counted what it did not see")
	}
	// Tickets under a key of the leader's earlier life: whoever asked has done nothing wrong.
	p.peer.TicketKey = []byte("old")
	for range failedAuthBurst + 5 {
		wantProblem(t, from(t, p.followerAPI, "192.0.2.1:1", "POST", "/v1/record", claimOf(1), asTenant(p.key)), problem.NoLeader)
	}
	p.peer.TicketKey = p.leader.ticket
	for range 3 {
		if w := from(t, p.followerAPI, "192.0.2.1:1", "POST", "/v1/record", claimOf(1), asTenant(p.key)); w.Code != 200 {
			t.Errorf("%d %s", w.Code, w.Body)
		}
	}
}

// TestFollowerDoesNotAskForAThrottledSource: an unknown key costs the leader a question. A key that was made elsewhere a
// moment ago is found as soon as the source has a token.
func TestFollowerDoesNotAskForAThrottledSource(t *testing.T) {
	t.Parallel()
	n, known := newFakeNode(t, "n2")
	ahead, _ := newFakeNode(t, "n1")
	made := newKey(ahead, "key_2", "abcdefghij")
	n.follow(&cluster.Peer{ID: "n1", HTTPURL: "http://n1", TicketKey: []byte("k")})
	n.catchUp = ahead.machine
	s := newTestServer(t, n, nil)
	const remote = "192.0.2.1:1"
	stale := func(key string) *httptest.ResponseRecorder {
		return from(t, s, remote, "GET", "/v1/record?scope=s&key=k&consistency=stale", "", asTenant(key))
	}
	exhaust(t, s, remote)
	wantProblem(t, stale(made), problem.RateLimited)
	if w := stale(known); w.Code != 200 || n.asked != 0 {
		t.Errorf("a key of this node: %d %s, and the leader was asked %d times", w.Code, w.Body, n.asked)
	}
	n.advance(100 * time.Millisecond)
	if w := stale(made); w.Code != 200 || n.asked != 1 {
		t.Errorf("a key that was just made: %d %s, and the leader was asked %d times", w.Code, w.Body, n.asked)
	}
	wantProblem(t, attempt(t, s, remote), problem.InvalidAPIKey)
	wantProblem(t, attempt(t, s, remote), problem.RateLimited)
	if w := stale(made); w.Code != 200 || n.asked != 1 {
		t.Errorf("once it is known here: %d %s, and the leader was asked %d times", w.Code, w.Body, n.asked)
	}
}

func TestFailedAuthOff(t *testing.T) {
	t.Parallel()
	n, key := newFakeNode(t, "n1")
	s := newTestServer(t, n, func(c *Config) { c.FailedAuthPerSecond = NoLimit })
	for range 10 * failedAuthBurst {
		wantProblem(t, attempt(t, s, "192.0.2.1:1"), problem.InvalidAPIKey)
		wantProblem(t, attempt(t, s, "192.0.2.1:1", "X: y"), problem.InvalidAPIKey)
	}
	attempt(t, s, "192.0.2.1:1", asTenant(key))
	if len(s.failedAuth.clients.byKey) != 0 {
		t.Error("a limit that is off keeps accounts")
	}
}

// TestQuietOnceNothingFails: when no source can be without tokens, no request looks.
func TestQuietOnceNothingFails(t *testing.T) {
	t.Parallel()
	n, _ := newFakeNode(t, "n1")
	s := newTestServer(t, n, nil)
	if !s.failedAuth.quiet(s.now) {
		t.Error("looks before anything failed")
	}
	wantProblem(t, attempt(t, s, "192.0.2.1:1"), problem.InvalidAPIKey)
	n.advance(failedAuthWindow*time.Second - time.Millisecond)
	if s.failedAuth.quiet(s.now) {
		t.Error("does not look while a bucket may be empty")
	}
	n.advance(time.Millisecond)
	if !s.failedAuth.quiet(s.now) || s.failedAuth.until.Load() != 0 {
		t.Error("looks for longer than it takes to fill a bucket")
	}
}

// TestManySources: a flood of sources takes no more memory than the bound, and does not free one that goes on.
func TestManySources(t *testing.T) {
	t.Parallel()
	n, _ := newFakeNode(t, "n1")
	s := newTestServer(t, n, nil)
	s.failedAuth.clients.most = 100
	exhaust(t, s, "192.0.2.1:1")
	for i := range 1000 {
		wantProblem(t, attempt(t, s, fmt.Sprintf("[2001:db8:%x::1]:1", i)), problem.InvalidAPIKey)
		if i%50 == 0 {
			wantProblem(t, attempt(t, s, "192.0.2.1:1"), problem.RateLimited)
		}
	}
	if got := len(s.failedAuth.clients.byKey); got != 100 {
		t.Errorf("%d buckets", got)
	}
}
