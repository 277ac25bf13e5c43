package pipeline_test

import (
	"slices"
	"testing"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
)

func TestBusyNeverHidesAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	for _, failure := range []error{cluster.ErrOverloaded, cluster.ErrQueuedTooLong} {
		t.Run(failure.Error(), func(t *testing.T) {
			n, key := fakenode.New(t, "n1")
			s := apitest.NewServer(t, n, nil)
			n.Failure = []error{failure}
			apitest.WantProblem(t, apitest.Call(t, s, "POST", "/v1/record", someClaim, apitest.AsTenant(key)), problem.Busy)
			n.Failure = []error{cluster.ErrOutcomeUnknown, failure}
			apitest.WantProblem(t, apitest.Call(t, s, "POST", "/v1/record", someClaim, apitest.AsTenant(key)), problem.OutcomeUnknown)
		})
	}
}

func TestOverloadInABatch(t *testing.T) {
	t.Parallel()
	for want, failures := range map[string][]error{
		"busy busy":                       {cluster.ErrOverloaded},
		"outcome_unknown outcome_unknown": {cluster.ErrOutcomeUnknown, cluster.ErrOverloaded},
	} {
		n, key := fakenode.New(t, "n1")
		n.Failure = failures
		if _, got := apitest.SendBatch(t, apitest.NewServer(t, n, nil), key, apitest.NewClaim(1), apitest.NewClaim(2)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestOverloadIsToldFromFailure(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		rejection            error
		granted, failedSaves int
		wantOverloaded       bool
	}{
		"a slowed import":  {cluster.ErrOverloaded, 1, 0, true},
		"nobody is served": {cluster.ErrOverloaded, 0, 0, false},
		"saves fail":       {cluster.ErrOverloaded, 1, 3, false},
		"claims time out":  {cluster.ErrQueuedTooLong, 1, 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			const rejected = 10
			p := apitest.NewPair(t, api.FollowersForward)
			p.Leader.Failure = slices.Repeat([]error{c.rejection}, rejected)
			for i := range rejected + c.granted {
				apitest.Call(t, p.FollowerAPI, "POST", "/v1/record", apitest.ClaimOf(i), apitest.AsTenant(p.Key))
			}
			p.Leader.Failure = slices.Repeat([]error{cluster.ErrBusy}, c.failedSaves)
			for range c.failedSaves {
				apitest.Call(t, p.FollowerAPI, "PUT", "/v1/record", `{"scope":"s","key":"k","body":1}`, apitest.AsTenant(p.Key))
			}
			for node, s := range map[string]*apitest.Server{"leader": p.LeaderAPI, "follower": p.FollowerAPI} {
				got := s.Facts().Requests.Failing
				if got.Failed == 0 || got.Overloaded != c.wantOverloaded {
					t.Errorf("the %s reports %+v, want failures with Overloaded %t", node, got, c.wantOverloaded)
				}
			}
		})
	}
}
