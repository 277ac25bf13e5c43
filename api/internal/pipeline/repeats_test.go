package pipeline_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/codec"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

func TestUnsafeRequestIsForwardedOnce(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ method, target, body string }{
		{"DELETE", "/v1/record?scope=s&key=k", ""},
		{"DELETE", "/v1/record", apitest.RecordBody("DELETE")},
		{"PUT", "/v1/record", apitest.RecordBody("PUT")},
		{"PUT", "/v1/record", `{"scope":"s","key":"k","body":1,"ifState":"absent"}`},
		{"PUT", "/v1/admin/tenants/demo/record", apitest.RecordBody("PUT")},
		{"POST", "/v1/admin/tenants/demo/keys", `{}`},
		{"PATCH", "/v1/admin/tenants/demo", `{"name":"Other"}`},
	} {
		for _, header := range []string{"Accept: */*", "Idempotency-Key: k", "X-Idempotency-Key: k"} {
			p := apitest.NewPair(t, api.FollowersForward)
			p.LoseNextResponse(t)
			auth := apitest.AsTenant(p.Key)
			if strings.Contains(c.target, "admin") {
				auth = apitest.AsAdmin
			}
			w := apitest.Call(t, p.FollowerAPI, c.method, c.target, c.body, auth, header)
			if got := len(p.Leader.Proposed()); got != 1 || codec.ProblemCode(w.Body.Bytes()) != problem.OutcomeUnknown.Code {
				t.Errorf("%v with %s: %d after %d proposals", c, header, w.Code, got)
			}
		}
	}
}

func TestResultWithATokenSurvivesALostResponse(t *testing.T) {
	t.Parallel()
	p := apitest.NewPair(t, api.FollowersForward)
	apitest.HoldLock(p.Leader)
	p.LoseNextResponse(t)
	w := apitest.Call(t, p.FollowerAPI, "PUT", "/v1/record", apitest.HeldResult, apitest.AsTenant(p.Key))
	if got := len(p.Leader.Proposed()); w.Code != 200 || got != 2 {
		t.Errorf("%d %s after %d proposals", w.Code, w.Body, got)
	}
}

// TestResultWithoutATokenIsProposedOnce, by the leader and by the follower, unless it is known that nothing was applied.
func TestResultWithoutATokenIsProposedOnce(t *testing.T) {
	t.Parallel()
	for failure, want := range map[error]struct{ status, proposals int }{
		cluster.ErrOutcomeUnknown: {503, 1}, cluster.ErrUnavailable: {200, 2}, cluster.ErrNotLeader: {200, 2},
	} {
		p := apitest.NewPair(t, api.FollowersForward)
		p.Leader.Failure = []error{failure}
		w := apitest.Call(t, p.FollowerAPI, "PUT", "/v1/record", apitest.RecordBody("PUT"), apitest.AsTenant(p.Key))
		if got := len(p.Leader.Proposed()); w.Code != want.status || got != want.proposals {
			t.Errorf("%v: %d after %d proposals", failure, w.Code, got)
		}
	}
}

// TestRepeatedWebhookStaysInDoubt: the first attempt was accepted, so the refusal of the second may not say that nothing was.
func TestRepeatedWebhookStaysInDoubt(t *testing.T) {
	t.Parallel()
	for _, header := range []string{"Idempotency-Key", "X-Idempotency-Key"} {
		p := apitest.NewWebhookPair(t, api.FollowersForward)
		p.FollowerAPI.Config.LeaderWait = api.DefaultLeaderWait // must run out, but only after a second attempt
		p.LoseNextResponse(t)
		p.Leader.Failure = append([]error{nil}, slices.Repeat([]error{cluster.ErrBusy}, 100)...)
		w := p.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_1", "x"), header+": k")
		if code, got := codec.ProblemCode(w.Body.Bytes()), len(apitest.EventsOf(p.Leader)); code != problem.OutcomeUnknown.Code || got != 1 {
			t.Errorf("%s: %s with %d events", header, code, got)
		}
		if got := p.Reached()[1].Header.Get(header); got != "k" {
			t.Errorf("%s reached the leader as %q", header, got)
		}
	}
}

func TestAdviceAfterAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ method, target, body, advice string }{
		{"POST", "/v1/record", apitest.RecordBody("POST"), "same owner"},
		{"PUT", "/v1/record", apitest.HeldResult, "safe to repeat"},
		{"GET", "/v1/record?scope=s&key=k", "", "safe to repeat"},
		{"PUT", "/v1/record", apitest.RecordBody("PUT"), "read the record"},
		{"DELETE", "/v1/record", apitest.RecordBody("DELETE"), "read the record"},
		{"DELETE", "/v1/admin/tenants/demo/record", apitest.RecordBody("DELETE"), "read the record"},
		{"POST", "/v1/admin/tenants", `{"slug":"acme"}`, "check whether"},
		{"POST", "/v1/admin/snapshot", "backup", "cluster.restore"},
	} {
		n, key := fakenode.New(t, "n1")
		n.Failure = slices.Repeat([]error{context.DeadlineExceeded}, 100)
		auth := apitest.AsTenant(key)
		if strings.Contains(c.target, "admin") {
			auth = apitest.AsAdmin
		}
		got := apitest.WantProblem(t, apitest.Call(t, apitest.NewServer(t, n, nil), c.method, c.target, c.body, auth), problem.OutcomeUnknown)
		if !strings.Contains(got, c.advice) {
			t.Errorf("%s %s %s: problem = %s, want the advice %q", c.method, c.target, c.body, got, c.advice)
		}
	}
}

// TestHalfASimulationIsNotRedirected: the client's next request would have another id, and begin a second dispute.
func TestHalfASimulationIsNotRedirected(t *testing.T) {
	t.Parallel()
	p := apitest.NewWebhookPair(t, api.FollowersRedirect)
	p.Follower.Lead()
	s := apitest.NewServer(t, nil, func(c *api.Config) { c.Vault = p.LeaderAPI.Gateway.Vault })
	s.Attach(deposedAfterOne{p.Follower, p})
	t.Cleanup(s.Pipeline.Forwarder().CloseIdleConnections)
	w := apitest.Call(t, s, "POST", "/v1/simulate/chargeback", `{"provider":"stripe","amount":100,"currency":"usd","transactionId":"t"}`, apitest.AsTenant(p.Key))
	if got := len(apitest.EventsOf(p.Leader)); w.Code != 200 || got != len(p.Leader.Proposed())-1 {
		t.Errorf("%d %s; %d events of %d proposals", w.Code, w.Body, got, len(p.Leader.Proposed()))
	}
}

// deposedAfterOne commits one entry, which the next leader has too.
type deposedAfterOne struct {
	*fakenode.Node
	p *apitest.Pair
}

func (n deposedAfterOne) Propose(ctx context.Context, calls ...cluster.Call) ([]fsm.Result, cluster.Receipt, error) {
	if !n.IsLeader() {
		return nil, cluster.Receipt{}, cluster.ErrNotLeader
	}
	n.Follow(&n.p.Peer)
	return n.p.Leader.Propose(ctx, calls...)
}
