package adminapi_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/codec"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestMembers(t *testing.T) {
	t.Parallel()
	removed := strings.Replace(apitest.Planned, `"removed":false`, `"removed":true`, 1)
	const led = `{"leaderId":"n2"}`
	for _, c := range []struct {
		method, target, body string
		asked                string // of the node
		status               int
		answer               string
	}{
		{"POST", "/v1/admin/nodes", `{"raftAddr":"10.0.0.4:4100"}`, "add 10.0.0.4:4100 false", 201, fakeMemberJSON},
		{"POST", "/v1/admin/nodes", `{"raftAddr":"[::1]:1","nonVoter":true}`, "add [::1]:1 true", 201, fakeMemberJSON},
		{"POST", "/v1/admin/nodes", `{"raftAddr":"n.example:9","nonVoter":false}`, "add n.example:9 false", 201, fakeMemberJSON},
		{"POST", "/v1/admin/nodes", `{"nonVoter":null,"raftAddr":"h:1"}`, "add h:1 false", 201, fakeMemberJSON},
		{"DELETE", "/v1/admin/nodes/n3", "", "remove n3 false", 200, removed},
		{"DELETE", "/v1/admin/nodes/n3?force=true", "", "remove n3 true", 200, removed},
		{"DELETE", "/v1/admin/nodes/n3?force=false&dryRun=false", "", "remove n3 false", 200, removed},
		{"DELETE", "/v1/admin/nodes/n3?dryRun=true", "", "plan n3", 200, apitest.Planned},
		{"DELETE", "/v1/admin/nodes/n3?force=true&dryRun=true", "", "plan n3", 200, apitest.Planned},
		{"POST", "/v1/admin/nodes/n3/promote", "", "promote n3", 200, fakeMemberJSON},
		{"POST", apitest.LeaderPath, "", `transfer ""`, 200, led},
		{"POST", apitest.LeaderPath, "{}", `transfer ""`, 200, led},
		{"POST", apitest.LeaderPath, `{"nodeId":"n2"}`, `transfer "n2"`, 200, led},
	} {
		n, _ := fakenode.New(t, "n1")
		s := apitest.NewServer(t, n, nil)
		w := apitest.Call(t, s, c.method, c.target, c.body, apitest.AsAdmin)
		what := c.method + " " + c.target + " " + c.body
		apitest.CheckStatus(t, what, w, c.status)
		assert.Equal(t, what+": body", w.Body.String(), c.answer)
		assert.SliceEqual(t, what+": changes", n.Changes, []string{c.asked})
	}
}

func TestMembersMalformed(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	address := func(a string) string { return fmt.Sprintf(`{"raftAddr":%q}`, a) }
	type row struct {
		method, target, body string
		kind                 *problem.Kind
	}
	all := []row{
		{"POST", "/v1/admin/nodes", "", problem.InvalidJSON}, {"POST", "/v1/admin/nodes", "[]", problem.InvalidJSON},
		{"POST", "/v1/admin/nodes", "{", problem.InvalidJSON},
		{"POST", "/v1/admin/nodes", `{"raftAddr":"h:1","raftAddr":"h:1"}`, problem.InvalidJSON}, {"POST", "/v1/admin/nodes", "{}", problem.MissingField},
		{"POST", "/v1/admin/nodes", `{"raftAddr":null}`, problem.MissingField}, {"POST", "/v1/admin/nodes", `{"raftaddr":"h:1"}`, problem.UnknownField},
		{"POST", "/v1/admin/nodes", `{"raftAddr":"h:1"} x`, problem.InvalidJSON},
		{"POST", apitest.LeaderPath, "null", problem.InvalidJSON}, {"POST", apitest.LeaderPath, `{"nodeId":"n2"`, problem.InvalidJSON},
	}
	for _, a := range []string{"", "h", "h:", ":1", "h:0", "h:65536", "h:-1", "h:x", "http://h:1", "a:b:1", "h\n:1",
		"h:1 2", strings.Repeat("h", codec.MaxAddressBytes-1) + ":1"} {
		all = append(all, row{"POST", "/v1/admin/nodes", address(a), problem.InvalidField})
	}
	for _, v := range []string{`"true"`, "1", "[]", "{}"} {
		all = append(all, row{"POST", "/v1/admin/nodes", `{"raftAddr":"h:1","nonVoter":` + v + `}`, problem.InvalidField})
	}
	for _, v := range []string{`""`, "1.5", "true", `["n2"]`, `"` + strings.Repeat("n", 64) + `"`, `"n\u0000"`} {
		all = append(all, row{"POST", apitest.LeaderPath, `{"nodeId":` + v + `}`, problem.InvalidField})
	}
	for _, q := range []string{"force", "force=", "force=2", "force=maybe", "force=true&force=true",
		"dryRun=never", "force=%zz", "force=trueish"} {
		all = append(all, row{"DELETE", "/v1/admin/nodes/n3?" + q, "", problem.InvalidField})
	}
	for _, q := range []string{"dryrun=true", "Force=true", "dry-run=true"} {
		all = append(all, row{"DELETE", "/v1/admin/nodes/n3?" + q, "", problem.UnknownField})
	}
	for _, c := range all {
		w := apitest.Call(t, s, c.method, c.target, c.body, apitest.AsAdmin)
		if w.Code != c.kind.Status || !strings.Contains(w.Body.String(), `"code":"`+c.kind.Code+`"`) {
			t.Errorf("%s %s %s: %d %s, want %s", c.method, c.target, c.body, w.Code, w.Body, c.kind.Code)
		}
	}
	if len(n.Changes) != 0 {
		t.Errorf("what was refused reached the node: %q", n.Changes)
	}
}

func TestMembersAreTheAdministrators(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	for _, c := range memberCalls {
		apitest.WantProblem(t, apitest.Call(t, s, c.method, c.target, c.body, apitest.AsTenant(key)), problem.Forbidden)
		apitest.WantProblem(t, apitest.Call(t, s, c.method, c.target, c.body), problem.InvalidAPIKey)
	}
	if len(n.Changes) != 0 {
		t.Errorf("what was refused reached the node: %q", n.Changes)
	}
}

var memberCalls = []struct{ method, target, body string }{
	{"POST", "/v1/admin/nodes", `{"raftAddr":"h:1"}`},
	{"DELETE", "/v1/admin/nodes/n3?force=true", ""},
	{"DELETE", "/v1/admin/nodes/n3?dryRun=true", ""},
	{"POST", "/v1/admin/nodes/n3/promote", ""},
	{"POST", apitest.LeaderPath, `{"nodeId":"n2"}`},
}

func TestMembersThroughAFollower(t *testing.T) {
	t.Parallel()
	for _, c := range memberCalls {
		p := apitest.NewPair(t, api.FollowersRedirect)
		if w := apitest.Call(t, p.FollowerAPI, c.method, c.target, c.body, apitest.AsAdmin); w.Code/100 != 2 || len(p.Leader.Changes) != 1 {
			t.Errorf("%s %s, where others are redirected: %d %s", c.method, c.target, w.Code, w.Body)
		}
		p = apitest.NewPair(t, api.FollowersForward)
		w := apitest.Call(t, p.FollowerAPI, c.method, c.target, c.body, apitest.AsAdmin)
		what := c.method + " " + c.target + ", forwarded"
		if w.Code/100 != 2 {
			t.Errorf("%s: status = %d, want 2xx; body: %s", what, w.Code, w.Body)
		}
		assert.Equal(t, what+": the leader's changes", len(p.Leader.Changes), 1)
		assert.Equal(t, what+": the follower's changes", len(p.Follower.Changes), 0)
	}
}

// handingOver is a leader that is told to remove itself.
type handingOver struct {
	*fakenode.Node
	next *fakenode.Node
	to   cluster.Peer // how the next leader is reached
}

func (n handingOver) RemoveNode(context.Context, string, cluster.RemoveOptions) (cluster.Removal, error) {
	n.Follow(&n.to)
	n.next.Lead()
	return cluster.Removal{}, cluster.ErrNotLeader
}

func TestLeaderThatRemovesItselfPassesTheRequestOn(t *testing.T) {
	t.Parallel()
	leader, _ := fakenode.New(t, "n1")
	next, _ := fakenode.New(t, "n2")
	at := httptest.NewServer(apitest.NewServer(t, next, nil))
	defer at.Close()
	s := apitest.NewServer(t, handingOver{leader, next, cluster.Peer{ID: "n2", HTTPURL: at.URL, TicketKey: next.Ticket}}, nil)
	w := apitest.Call(t, s, "DELETE", "/v1/admin/nodes/n1?force=false", "", apitest.AsAdmin)
	if w.Code != 200 || !slices.Equal(next.Changes, []string{"remove n1 false"}) {
		t.Errorf("%d %s, asked for %q", w.Code, w.Body, next.Changes)
	}
}

// TestLeaderThatRemovesItselfBehindAForwarder has the very node take over that passed the request on.
func TestLeaderThatRemovesItselfBehindAForwarder(t *testing.T) {
	t.Parallel()
	p := apitest.NewPair(t, api.FollowersForward)
	p.LeaderAPI.Attach(handingOver{p.Leader, p.Follower, cluster.Peer{ID: "n2", HTTPURL: "http://n2"}})
	w := apitest.Call(t, p.FollowerAPI, "DELETE", "/v1/admin/nodes/n1", "", apitest.AsAdmin)
	if w.Code != 200 || !slices.Equal(p.Follower.Changes, []string{"remove n1 false"}) {
		t.Errorf("%d %s, asked for %q", w.Code, w.Body, p.Follower.Changes)
	}
}

// TestRefusals checks that each reason reaches the caller as a code, with the cluster's own words. apitest.Call also checks that
// openapi.json lists the code for the route.
func TestRefusals(t *testing.T) {
	t.Parallel()
	type call struct{ method, target, body string }
	add := call{"POST", "/v1/admin/nodes", `{"raftAddr":"h:1"}`}
	remove := call{"DELETE", "/v1/admin/nodes/n3", ""}
	transfer := call{"POST", apitest.LeaderPath, `{"nodeId":"n3"}`}
	release := call{"POST", "/v1/admin/deliveries/release", ""}
	restore := call{"POST", "/v1/admin/snapshot", "x"}
	for reason, c := range map[cluster.Reason]struct {
		call
		status int
	}{
		cluster.ReasonUnknownNode:    {remove, 404},
		cluster.ReasonRemovedNode:    {remove, 409},
		cluster.ReasonQuorumAtRisk:   {remove, 409},
		cluster.ReasonChangePending:  {remove, 409},
		cluster.ReasonUpgradePending: {remove, 409},
		cluster.ReasonDifferentDisk:  {add, 409},
		cluster.ReasonOtherCluster:   {add, 409},
		cluster.ReasonUnreachable:    {add, 409},
		cluster.ReasonTooManyMembers: {add, 409},
		cluster.ReasonOldRelease:     {add, 409},
		cluster.ReasonNotCaughtUp:    {transfer, 409},
		cluster.ReasonNoVote:         {transfer, 409},
		cluster.ReasonDeliveriesHeld: {release, 409},
		cluster.ReasonBadSnapshot:    {restore, 422},
		cluster.ReasonNewerSnapshot:  {restore, 422},
	} {
		t.Run(string(reason), func(t *testing.T) {
			kind := problem.OfRefusal(&cluster.Refusal{Reason: reason}).Kind
			assert.Equal(t, "code", kind.Code, string(reason))
			assert.Equal(t, "status", kind.Status, c.status)

			n, _ := fakenode.New(t, "n1")
			n.Failure = []error{fmt.Errorf("wrapped: %w", &cluster.Refusal{Reason: reason, Detail: "n3 will not do"})}
			w := apitest.Call(t, apitest.NewServer(t, n, nil), c.method, c.target, c.body, apitest.AsAdmin)
			assert.Contains(t, "response", apitest.WantProblem(t, w, kind), `"detail":"n3 will not do"`)
		})
	}
}

func TestRefusalsOfOneOperationAreListedOnlyThere(t *testing.T) {
	t.Parallel()
	routesOf := map[string][]string{}
	for _, route := range apitest.NewServer(t, nil, nil).Routes() {
		_, _, kinds := route.Endpoint.Description()
		for _, kind := range kinds {
			routesOf[kind.Code] = append(routesOf[kind.Code], route.Method+" "+route.Path)
		}
	}
	for code, want := range map[string]string{
		"bad_snapshot":    "POST /v1/admin/snapshot",
		"newer_snapshot":  "POST /v1/admin/snapshot",
		"deliveries_held": "POST /v1/admin/deliveries/release",
		"no_vote":         "POST /v1/admin/leader",
		"old_release":     "POST /v1/admin/nodes",
		"quorum_at_risk":  "DELETE /v1/admin/nodes/:node",
	} {
		assert.Equal(t, "routes with "+code, strings.Join(routesOf[code], ", "), want)
	}
}

func TestMembersFailures(t *testing.T) {
	t.Parallel()
	for err, kind := range map[error]*problem.Kind{
		cluster.ErrOutcomeUnknown: problem.OutcomeUnknown, cluster.ErrBusy: problem.Busy, cluster.ErrUnavailable: problem.NoLeader,
		context.DeadlineExceeded: problem.OutcomeUnknown,
	} {
		for _, c := range memberCalls {
			n, _ := fakenode.New(t, "n1")
			n.Failure = []error{err}
			apitest.WantProblem(t, apitest.Call(t, apitest.NewServer(t, n, nil), c.method, c.target, c.body, apitest.AsAdmin), kind)
			if len(n.Changes) != 1 {
				t.Errorf("%s %s after %v was tried %d times", c.method, c.target, err, len(n.Changes))
			}
		}
	}
}

// TestMembersHaveTheirOwnTime wants a change of members to get the time it needs, whatever others get.
func TestMembersHaveTheirOwnTime(t *testing.T) {
	t.Parallel()
	for configured, least := range map[time.Duration]time.Duration{
		time.Second: 13 * time.Second / 2, time.Minute: time.Minute / 2,
	} {
		n, _ := fakenode.New(t, "n1")
		s := apitest.NewServer(t, n, func(c *api.Config) { c.RequestTimeout = configured })
		if w := apitest.Call(t, s, http.MethodPost, "/v1/admin/nodes/n3/promote", "", apitest.AsAdmin); w.Code != 200 || n.Within < least {
			t.Errorf("with %s for others: %d, and it had %s", configured, w.Code, n.Within)
		}
	}
}
