package adminapi_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook/delivery"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// newTroubledNode returns a node of three. Its first tenant has all warnings but deliveries_late, which the second has.
func newTroubledNode(t *testing.T) *apitest.EventNode {
	n := apitest.NewEventNode(t)
	n.Server.Attach(apitest.ThreeNodes{Node: n.Node})
	apitest.Call(t, n.Server, "PATCH", "/v1/admin/tenants/demo", `{"monthlyClaims":5}`, apitest.AsAdmin)
	for i, lease := range []int{1000, 2000, 3000, 0} {
		apitest.Call(t, n.Server, "POST", "/v1/record", fmt.Sprintf(`{"scope":"s","key":"%d","lockMs":%d}`, i, lease), apitest.AsTenant(n.Key))
	}
	since := n.NowMs
	n.Server.Gateway.Destination = func(s *fsm.Source) delivery.DestinationState {
		if s.PublicID != "src_s" {
			return delivery.DestinationState{Breaker: "closed"}
		}
		return delivery.DestinationState{Breaker: "closed", FailingSinceMs: since, LastFailure: fsm.Attempt{StartedAtMs: since, StatusCode: 503}}
	}
	// The other warnings take time.
	apitest.WantWarnings(t, n.Server, "/v1/admin/warnings", apitest.AsAdmin, warnedFailed, warnedHeld, warnedUnmatched, warnedPlan)
	n.Advance(14 * time.Minute)
	return n
}

const (
	warnedSource    = "error source_failing: stripe/default has delivered nothing for 14 min: the destination responded with status 503"
	warnedFailed    = "error events_failed: 1 event could not be delivered at github/ci: the destination responded with status 500"
	warnedLate      = "warning deliveries_late: stripe/default is 14 min behind on deliveries"
	warnedHeld      = "warning events_held: 1 event is on hold"
	warnedUnmatched = "warning source_unmatched: shopify/default has no destination URL, and has 1 event awaiting replay"
	warnedLapsed    = "warning locks_lapsed: 3 locks lapsed without a result"
	warnedPlan      = "warning plan_nearly_used: 80 % of this month’s claims are used"
)

func TestWarningsOfTenants(t *testing.T) {
	t.Parallel()
	n := newTroubledNode(t)
	for scopes, want := range map[fsm.Scopes][]string{
		0:                      {warnedSource, warnedFailed, warnedHeld, warnedUnmatched, warnedLapsed, warnedPlan},
		fsm.ScopeRecordsWrite:  nil,
		fsm.ScopeRecordsRead:   {warnedLapsed},
		fsm.ScopeEventsRead:    {warnedFailed, warnedHeld},
		fsm.ScopeWebhooksWrite: {warnedSource, warnedUnmatched},
		fsm.ScopeUsageRead:     {warnedPlan},
	} {
		apitest.WantWarnings(t, n.Server, "/v1/warnings", apitest.AsTenant(n.AddKey(fmt.Sprintf("key_s%d", scopes), scopes, 0)), want...)
	}
	apitest.WantWarnings(t, n.Server, "/v1/admin/tenants/other/warnings", apitest.AsAdmin, warnedLate)
	apitest.WantWarnings(t, n.Server, "/v1/admin/warnings?nodesOnly=true", apitest.AsAdmin)
	all := apitest.WantWarnings(t, n.Server, "/v1/admin/warnings", apitest.AsAdmin, warnedSource, warnedFailed, warnedLate, warnedHeld, warnedUnmatched, warnedLapsed, warnedPlan)
	late := all.Warnings[2]
	assert.Equal(t, "Tenant", late.Tenant, "other")
	assert.Equal(t, "Count", late.Count, 1)
	assert.Equal(t, "Action", late.Action, "syllecta source show stripe/default --tenant other")

	apitest.Call(t, n.Server, "POST", "/v1/events/"+n.Events["g1"].ID.String()+"/ignore", "", apitest.AsTenant(n.Key))
	apitest.Call(t, n.Server, "POST", "/v1/record", `{"scope":"s","key":"new"}`, apitest.AsTenant(n.Key))
	apitest.WantWarnings(t, n.Server, "/v1/warnings", apitest.AsTenant(n.Key), warnedSource, "error plan_nearly_used: 100 % of this month’s claims are used",
		warnedHeld, warnedUnmatched, warnedLapsed)
}

func TestWarningsWithoutALeader(t *testing.T) {
	t.Parallel()
	n := newTroubledNode(t)
	n.Server.Attach(apitest.ThreeNodes{Node: n.Node, Down: "n3"})
	n.Follow(nil)
	list := apitest.WantWarnings(t, n.Server, "/v1/admin/warnings", apitest.AsAdmin, "error no_leader: The cluster has had no leader for 0 s: nothing can be written",
		"error node_down: n3 has been down for 4 min", warnedFailed, warnedHeld, warnedUnmatched, warnedLapsed, warnedPlan)
	if slices.Contains(list.Passed, "source_failing") || !slices.Contains(list.Passed, "clock_off") {
		t.Errorf("passed %q", list.Passed)
	}
}

func TestWarningsComeFromTheLeader(t *testing.T) {
	t.Parallel()
	p := apitest.NewPair(t, api.FollowersForward)
	p.LeaderAPI.Attach(apitest.ThreeNodes{Node: p.Leader, Down: "n3"})
	apitest.WantWarnings(t, p.FollowerAPI, "/v1/admin/warnings", apitest.AsAdmin, "error node_down: n3 has been down for 4 min",
		"warning no_failure_tolerance: The cluster cannot tolerate a node failure: 2 of 3 voters are healthy")
}

func TestWarningsOnPages(t *testing.T) {
	t.Parallel()
	n := newTroubledNode(t)
	n.Server.Attach(apitest.ThreeNodes{Node: n.Node, Down: "n3"})
	const overview = "/backoffice/t/demo"
	b := apitest.SignedIn(t, n.Server, n.Key)
	w := b.Send("GET", overview, nil)
	b.Want(w, 200, "Needs attention", "<b>stripe / default</b> has delivered nothing for 14 min: the destination responded with status 503", "1 event waiting", overview+"/sources/src_s",
		"<b>3 locks</b> lapsed", "oldest 13 min", "<b>80 %</b>", `Records <span class="count" title="3 need attention">3 lapsed<`)
	// A tenant sees no nodes, and no warning twice.
	assert.Lacks(t, "the tenant's overview", w.Body.String(), "<b>n3", "nodes healthy", `class="strip"`)
	b.Want(b.Send("GET", overview+"/records", nil, "Syllecta-Poll: main"), 200, `class="strip"`, "has delivered nothing", "4 more need attention")
	admin := apitest.SignedIn(t, n.Server, fakenode.AdminToken)
	admin.Want(admin.Send("GET", overview+"/events", nil), 200, `class="strip" href="/backoffice/cluster"`, "<b>n3</b> has been down", "2 of 3 nodes healthy")
}

func TestLapsedLocksNameTheirCommand(t *testing.T) {
	t.Parallel()
	w := apitest.Call(t, newTroubledNode(t).Server, "GET", "/v1/admin/warnings", "", apitest.AsAdmin)
	if !strings.Contains(w.Body.String(), `"action":"syllecta record list --tenant demo"`) {
		t.Error(w.Body)
	}
}

func TestBlockedKeysAreATenantsWarning(t *testing.T) {
	t.Parallel()
	n := newTroubledNode(t)
	for _, scope := range []string{"payouts", "orders"} {
		apitest.Call(t, n.Server, "PATCH", "/v1/admin/tenants/demo", `{"monthlyClaims":1000}`, apitest.AsAdmin)
		apitest.Call(t, n.Server, "POST", "/v1/record", `{"scope":"`+scope+`","key":"k","atMostOnce":true}`, apitest.AsTenant(n.Key))
		n.Advance(time.Minute)
	}
	expiry := types.Date(time.UnixMilli(n.NowMs).Add(30*24*time.Hour - 2*time.Minute))
	blocked := `warning keys_blocked: 2 keys are blocked, because the work may have been done; the oldest is in scope "payouts", ` +
		"and its block expires on " + expiry

	reader := apitest.AsTenant(n.AddKey("key_reader", fsm.ScopeRecordsRead, 0))
	list := apitest.WantWarnings(t, n.Server, "/v1/warnings", reader, blocked, warnedLapsed)
	assert.Equal(t, "Count", list.Warnings[0].Count, 2)
	assert.Equal(t, "Action", list.Warnings[0].Action, "syllecta record list --waits-for person")
	other := apitest.Call(t, n.Server, "GET", "/v1/admin/tenants/other/warnings", "", apitest.AsAdmin)
	assert.Lacks(t, "another tenant's warnings", other.Body.String(), "payouts")
}

func TestKeysBlockedDoesNotPassBelowLevel18(t *testing.T) {
	t.Parallel()
	n, key := fakenode.NewAtLevel(t, "n1", fsm.Level17)
	s := apitest.NewServer(t, n, nil)
	warnings := func() string {
		return apitest.Call(t, s, "GET", "/v1/warnings", "", apitest.AsTenant(key)).Body.String()
	}
	assert.Lacks(t, "at level 17", warnings(), "keys_blocked")
	n.Upgrade()
	assert.Contains(t, "at level 18", warnings(), "keys_blocked")
}
