package pipeline_test

import (
	"context"
	"errors"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/cluster"
)

// postAndLeave sends three requests whose clients leave when ctx ends.
func postAndLeave(ctx context.Context, s *apitest.Server, key, path, body string) {
	var clients sync.WaitGroup
	for range 3 {
		r := httptest.NewRequestWithContext(ctx, "POST", path, strings.NewReader(body))
		r.Header.Set("Authorization", "Bearer "+key)
		r.Header.Set("Content-Type", "application/json")
		clients.Go(func() { s.ServeHTTP(httptest.NewRecorder(), r) })
	}
	clients.Wait()
}

func TestOverdueWritesAreCounted(t *testing.T) {
	t.Parallel()
	const batch = `{"operations":[{"claim":{"scope":"s","key":"k"}}]}`
	overdue := func(err error) error { return errors.Join(err, cluster.ErrOverdue) }
	for name, c := range map[string]struct {
		path, body string
		failure    error
		want       string
	}{
		"in flight": {"/v1/record", someClaim, overdue(cluster.ErrOutcomeUnknown), "3 of 3 POST /v1/record [outcome_unknown] isolated to 1"},
		"queued":    {"/v1/record", someClaim, overdue(cluster.ErrUnavailable), "3 of 3 POST /v1/record [outcome_unknown] isolated to 1"},
		"paced":     {"/v1/record", someClaim, overdue(cluster.ErrOverloaded), "3 of 3 POST /v1/record [busy] isolated to 1"},
		"a batch":   {"/v1/batch", batch, overdue(cluster.ErrOutcomeUnknown), "3 of 3 POST /v1/batch [outcome_unknown] isolated to 1"},
		"early":     {"/v1/record", someClaim, cluster.ErrOutcomeUnknown, ""},
	} {
		t.Run(name, func(t *testing.T) {
			n, key := fakenode.New(t, "n1")
			s := apitest.NewServer(t, n, nil)
			n.Failure = slices.Repeat([]error{c.failure}, 3)
			gone, cancel := context.WithCancel(t.Context())
			cancel()
			postAndLeave(gone, s, key, c.path, c.body)
			wantFailing(t, s, c.want)
		})
	}
}

func TestClientThatLeavesWhileTheLeaderIsUnreachableIsCounted(t *testing.T) {
	t.Parallel()
	p := apitest.NewPair(t, api.FollowersForward)
	p.Peer.HTTPURL = closedURL(t)
	p.Follower.Follow(&p.Peer)
	ctx, cancel := context.WithCancel(t.Context())
	time.AfterFunc(3*cluster.OverdueAfter, cancel)
	postAndLeave(ctx, p.FollowerAPI, p.Key, "/v1/record", someClaim)
	wantFailing(t, p.FollowerAPI, "3 of 3 POST /v1/record [no_leader]")
}

func TestOverdueWritesAreForgottenOnceTheCauseIsGone(t *testing.T) {
	t.Parallel()
	for name, cure := range map[string]func(n *fakenode.Node, s *apitest.Server, key string){
		"a write on another route": func(_ *fakenode.Node, s *apitest.Server, key string) {
			apitest.Call(t, s, "PUT", "/v1/record", `{"scope":"s","key":"other"}`, apitest.AsTenant(key))
		},
		"another leader": func(n *fakenode.Node, _ *apitest.Server, _ string) { n.Follow(&cluster.Peer{ID: "n2"}) },
	} {
		t.Log(name)
		n, key := fakenode.New(t, "n1")
		s := apitest.NewServer(t, n, nil)
		n.Failure = slices.Repeat([]error{errors.Join(cluster.ErrOutcomeUnknown, cluster.ErrOverdue)}, 3)
		gone, cancel := context.WithCancel(t.Context())
		cancel()
		postAndLeave(gone, s, key, "/v1/record", someClaim)
		const failing = "3 of 3 POST /v1/record [outcome_unknown] isolated to 1"
		wantFailing(t, s, failing)

		n.Advance(time.Minute)
		apitest.Call(t, s, "GET", "/v1/record?scope=s&key=k", "", apitest.AsTenant(key))
		wantFailing(t, s, failing) // neither silence nor a read proves anything
		cure(n, s, key)
		wantFailing(t, s, "")
	}
}
