package gatewayapi_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

func TestUnmatchedEventsAreReplayedOldestFirst(t *testing.T) {
	t.Parallel()
	g := newFilteredGateway(t)
	const request = `{"status":"unmatched","oldestFirst":true,"limit":2%s}`
	apitest.WantProblem(t, apitest.Call(t, g.Server, "POST", "/v1/replays", fmt.Sprintf(request, ""), apitest.AsTenant(g.Key)), problem.UpgradePending)
	raiseTo(g, fsm.Level8)
	var want []string
	for i := range 5 {
		want = append(want, fmt.Sprint("evt_", i))
		g.Post(t, apitest.StripeRoute, apitest.StripeEvent(want[i], "customer.created"))
	}
	for _, path := range []string{fannedSource, fannedSource + "/destinations/audit"} {
		apitest.Ask[struct{}](t, g, "PATCH", path, `{"eventTypes":["customer.*"],"filter":{}}`)
	}
	for cursor, more := "", true; more; {
		g.Node.NowMs++
		page := apitest.Ask[types.ReplayedEvents](t, g, "POST", "/v1/replays", fmt.Sprintf(request, cursor))
		cursor, more = fmt.Sprintf(`,"cursor":%q`, page.NextCursor), page.More
	}
	queues := make(map[string][]string)
	for _, e := range g.Node.Machine.DueEvents(g.Node.NowMs, func(fsm.SourceID) int { return 10 }) {
		queues[e.Destination] = append(queues[e.Destination], e.ProviderID)
	}
	for _, name := range []string{"default", "audit"} {
		if !slices.Equal(queues[name], want) {
			t.Errorf("the queue of %s is %v, want %v", name, queues[name], want)
		}
	}
}

func TestStartingFollowerBlamesNoUpgrade(t *testing.T) {
	t.Parallel()
	p := apitest.NewPair(t, api.FollowersForward)
	p.Leader.Apply(fsm.RaiseFeatureLevel{Level: fsm.Level8, Version: "0.8.0"})
	const starting = "this node has not caught up with the leader since it started"
	p.Follower.Checks = []cluster.Check{{Name: cluster.CheckApplied, Detail: starting}}
	for _, c := range [][2]string{
		{"/v1/admin/tenants/demo/replays", `{"toDestination":"default"}`},
		{"/v1/admin/tenants/demo/replays", `{"oldestFirst":true}`},
		{"/v1/admin/tenants/demo/sources", `{"provider":"stripe","dedupe":"id"}`},
		{"/v1/admin/tenants", `{"slug":"new","payloadPolicy":"metadata_only"}`},
	} {
		doc := apitest.WantProblem(t, apitest.Call(t, p.FollowerAPI, "POST", c[0], c[1], apitest.AsAdmin), problem.Busy)
		if !strings.Contains(doc, starting) {
			t.Errorf("%s gets %s, want the cause %q", c[1], doc, starting)
		}
	}
}
