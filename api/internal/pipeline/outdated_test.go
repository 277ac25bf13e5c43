package pipeline_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/internal/recordapi"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// electDuring calls request at a node without a leader. While the request waits, the node applies the entries that it has
// missed, and becomes the leader.
func electDuring[T any](t *testing.T, n *fakenode.Node, s *apitest.Server, missed func(), request func() T) T {
	t.Helper()
	n.Follow(nil)
	result := make(chan T)
	go func() { result <- request() }()
	testcluster.Eventually(t, "the request to wait", func() bool { return waitingFor(s) == 1 })
	n.Mu.Lock()
	missed()
	n.Mu.Unlock()
	n.Lead()
	return <-result
}

func revokeFirstKey(n *fakenode.Node) { n.Apply(fsm.RevokeKey{Tenant: 1, PublicID: "key_1"}) }

func TestElectedNodeChecksAgain(t *testing.T) {
	t.Parallel()
	const claim = `{"scope":"s","key":"k"}`
	fourClaims := `{"records":[` + claim + `,{"scope":"s","key":"2"},{"scope":"s","key":"3"},{"scope":"s","key":"4"}]}`
	plan := func(p fsm.Plan) func(*fakenode.Node) {
		p.Name = "p"
		return func(n *fakenode.Node) { n.SetPlan(p) }
	}
	suspend := func(n *fakenode.Node) { n.Apply(fsm.UpdateTenant{Tenant: 1, SetSuspended: true, Suspended: true}) }
	for _, c := range []struct {
		name, method, path, body string
		missed                   func(*fakenode.Node)
		status                   int
		says                     string
	}{
		{"nothing has changed", "POST", "/v1/record", claim, func(*fakenode.Node) {}, 200, `"locked":true`},
		{"a revoked key claims", "POST", "/v1/record", claim, revokeFirstKey, 403, "invalid_api_key"},
		{"a revoked key reads", "GET", "/v1/record?scope=s&key=k", "", revokeFirstKey, 403, "invalid_api_key"},
		{"a revoked key creates a key", "POST", "/v1/keys", "{}", revokeFirstKey, 403, "invalid_api_key"},
		{"a suspension", "POST", "/v1/record", claim, suspend, 403, "tenant_suspended"},
		{"a longer TTL", "PUT", "/v1/record", `{"scope":"s","key":"k","ttlSeconds":86400}`, plan(fsm.Plan{}), 200, "2026-11-21T12:00"},
		{"smaller bodies", "PUT", "/v1/record", `{"scope":"s","key":"k","body":12345}`, plan(fsm.Plan{MaxBodyBytes: 2}), 413, "body_too_large"},
		{"a rate limit", "POST", "/v1/records", fourClaims, plan(fsm.Plan{RequestsPerSecond: 1}), 200, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			n, key := fakenode.New(t, "n1")
			n.SetPlan(fsm.Plan{Name: "p", MaxTTLMs: 60_000})
			s := apitest.NewServer(t, n, nil)
			w := electDuring(t, n, s, func() { c.missed(n) }, func() *httptest.ResponseRecorder {
				return apitest.Call(t, s, c.method, c.path, c.body, apitest.AsTenant(key))
			})
			assert.Equal(t, "status", w.Code, c.status)
			if !strings.Contains(w.Body.String(), c.says) {
				t.Errorf("body = %s, want it to contain %s", w.Body, c.says)
			}
			assert.Equal(t, "is rate-limited", apitest.FieldOf(w, problem.RateLimitHeader) != "", c.name == "a rate limit")
		})
	}
}

// The request waits for its new key, so its first pass already finds the node elected.
func TestRequestThatIsServedAgainCountsOnce(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	latest, _ := fakenode.New(t, "n1")
	latest.SetPlan(fsm.Plan{Name: "p", RequestsPerSecond: 1})
	key := latest.AddKey("key_2", 0, 0)
	n.Failure = []error{cluster.ErrUnavailable}
	s := apitest.NewServer(t, n, nil)
	w := electDuring(t, n, s, func() { n.Machine = latest.Machine }, func() *httptest.ResponseRecorder {
		const wholeBurst = `{"records":[{"scope":"s","key":"1"},{"scope":"s","key":"2"}]}`
		return apitest.Call(t, s, "POST", "/v1/records", wholeBurst, apitest.AsTenant(key))
	})
	apitest.CheckStatus(t, "two claims", w, 200)
}

func TestKeyExpiresWhileARequestWaits(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	key := n.AddKey("key_2", 0, n.NowMs+1_000)
	s := apitest.NewServer(t, n, nil)
	w := electDuring(t, n, s, func() { n.NowMs += 2_000 }, func() *httptest.ResponseRecorder {
		return apitest.Call(t, s, "POST", "/v1/record", apitest.RecordBody("POST"), apitest.AsTenant(key))
	})
	apitest.WantProblem(t, w, problem.InvalidAPIKey)
}

func TestElectedNodeChecksALockAgain(t *testing.T) {
	t.Parallel()
	for want, missed := range map[string]func(*fakenode.Node){"done": func(*fakenode.Node) {}, "invalid_api_key": revokeFirstKey} {
		n, key := fakenode.New(t, "n1")
		s := apitest.NewServer(t, n, nil)
		session := apitest.LockSession(t, s, key)
		got := electDuring(t, n, s, func() { missed(n) }, func() string {
			results := make([]recordapi.LockResult, 1)
			session.Apply([]recordapi.LockOp{apitest.LockOp(recordapi.LockAcquire, "k")}, results)
			return apitest.LockWords(results)
		})
		assert.Equal(t, "result", got, want)
	}
}

// A ticket is good for one request, so the second check must not use it up again.
func TestElectedNodeChecksATicketAgain(t *testing.T) {
	t.Parallel()
	for want, missed := range map[int]func(*fakenode.Node){200: func(*fakenode.Node) {}, 403: revokeFirstKey} {
		p := apitest.NewPair(t, api.FollowersRedirect)
		body := apitest.RecordBody("POST")
		location := p.Redirected(t, "POST", "/v1/record", body, apitest.AsTenant(p.Key))
		got := electDuring(t, p.Leader, p.LeaderAPI, func() { missed(p.Leader) }, func() int {
			return apitest.Call(t, p.LeaderAPI, "POST", location, body).Code
		})
		assert.Equal(t, "status", got, want)
	}
}

// The old leader may have applied the request before the key was revoked, so a 403 would wrongly say that nothing was changed.
func TestSecondCheckKeepsAnAmbiguousAttempt(t *testing.T) {
	t.Parallel()
	p := apitest.NewPair(t, api.FollowersForward)
	p.BeforeAnswer = func(http.ResponseWriter, *http.Request) bool {
		p.Follower.Follow(nil)
		p.Follower.Mu.Lock()
		revokeFirstKey(p.Follower)
		p.Follower.Mu.Unlock()
		p.Follower.Lead()
		panic(http.ErrAbortHandler)
	}
	w := apitest.Call(t, p.FollowerAPI, "POST", "/v1/record", apitest.RecordBody("POST"), apitest.AsTenant(p.Key))
	apitest.WantProblem(t, w, problem.OutcomeUnknown)
}

// farBehind makes the follower a node that has started with a small plan, and that does not catch up during the test.
func farBehind(p *apitest.Pair) {
	p.Follower.SetPlan(fsm.Plan{Name: "p", MaxTTLMs: 60_000, MaxBodyBytes: 2})
	p.Follower.Starting = true
	p.Follower.Failure = fakenode.Unavailable
	p.FollowerAPI.ShortenLeaderWait()
}

func TestNodeThatIsFarBehindDecidesNothing(t *testing.T) {
	t.Parallel()
	const large = `{"scope":"s","key":"k","body":12345}`
	const largeWithToken = `{"scope":"s","key":"k","body":12345,"token":"0123456789abcdef0123456789abcdef"}`
	for _, c := range []struct {
		name, method, path, body string
		status                   int
	}{
		{"a claim is forwarded", "POST", "/v1/record", apitest.RecordBody("POST"), 200},
		{"a result above the old limit", "PUT", "/v1/record", large, 503},
		{"a claim above the old limit is forwarded", "POST", "/v1/record", `{"scope":"s","key":"k","ttlSeconds":99}`, 200},
		{"a batch above the old limit", "POST", "/v1/batch", apitest.Operations(`{"save":` + largeWithToken + `}`), 503},
		{"whoami", "GET", "/v1/whoami", "", 503},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			p := apitest.NewPair(t, api.FollowersForward)
			farBehind(p)
			w := apitest.Call(t, p.FollowerAPI, c.method, c.path, c.body, apitest.AsTenant(p.Key))
			apitest.CheckStatus(t, c.name, w, c.status)
		})
	}
}

func TestNodeThatIsFarBehindForwardsWebhooks(t *testing.T) {
	t.Parallel()
	p := apitest.NewPair(t, api.FollowersRedirect)
	p.LeaderAPI.Gateway.Vault = envelope.NewVault(apitest.KEKs(t))
	apitest.AddSource(t, []*fakenode.Node{p.Leader}, fsm.Source{Provider: "stripe", Name: "default"}, apitest.Secret)
	farBehind(p)
	const path = "/v1/t/demo/webhooks/stripe"
	event := apitest.StripeEvent("evt_1", "a")
	apitest.CheckStatus(t, "a webhook", p.Post(t, path, event), 200)
	apitest.CheckStatus(t, "with a password", p.Post(t, path, event, "Authorization: Basic dTpw"), 200)

	// The node reserves memory for a large body only if it knows the source.
	apitest.CheckStatus(t, "a large webhook", p.Post(t, path, strings.Repeat(" ", 1_200_000)+event), 503)
}

func TestStartingNodeRespondsOnceItHasCaughtUp(t *testing.T) {
	t.Parallel()
	p := apitest.NewPair(t, api.FollowersForward)
	p.Follower.SetPlan(fsm.Plan{Name: "p", MaxBodyBytes: 2})
	p.Follower.Starting = true
	p.Follower.Latest = p.Leader.Machine
	w := apitest.Call(t, p.FollowerAPI, "PUT", "/v1/record", `{"scope":"s","key":"k","body":12345}`, apitest.AsTenant(p.Key))
	apitest.CheckStatus(t, "a result above the old limit", w, 200)
}

func TestAdminExaminesAStartingNode(t *testing.T) {
	t.Parallel()
	p := apitest.NewPair(t, api.FollowersForward)
	farBehind(p)
	p.Follower.Follow(nil)
	p.Follower.Checks = []cluster.Check{{Name: cluster.CheckApplied}}
	for _, path := range []string{"/v1/admin/status", "/v1/admin/cluster", "/v1/admin/warnings", "/v1/whoami"} {
		apitest.CheckStatus(t, path, apitest.Call(t, p.FollowerAPI, "GET", path, "", apitest.AsTenant(fakenode.AdminToken)), 200)
		apitest.CheckStatus(t, path, apitest.Call(t, p.FollowerAPI, "GET", path, "", apitest.AsTenant("wrong")), 403)
	}
}
