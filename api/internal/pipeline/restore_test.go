package pipeline_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/internal/recordapi"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

const restoredResult = "result-of-the-other-tenant"

// otherTenantsBackup returns a state whose first tenant is not that of fakenode.New, and has a result for the key s/k.
func otherTenantsBackup(t *testing.T, slug string) *fakenode.Node {
	t.Helper()
	n, _ := fakenode.New(t, "backup")
	n.Machine = fakenode.NewMachine()
	n.Upgrade()
	n.Apply(fsm.Init{ClusterID: "test", KeyHashSecret: fakenode.KeySecret})
	n.Apply(fsm.CreateTenant{PublicID: "ten_other", Slug: slug, Name: "Other"})
	body := `{"scope":"s","key":"k","body":"` + restoredResult + `"}`
	key := apitest.NewKey(n, "key_other", "abcdefghij")
	w := apitest.Call(t, apitest.NewServer(t, n, nil), "PUT", "/v1/record", body, apitest.AsTenant(key))
	apitest.MustHaveStatus(t, "saving the result", w, http.StatusOK)
	return n
}

// restoringNode restores a backup at the last moment: after all checks, when a handler calls the node.
type restoringNode struct {
	*fakenode.Node
	restore func()
}

func (n restoringNode) Claim(ctx context.Context, calls ...cluster.Call) ([]fsm.Result, cluster.Receipt, error) {
	n.restore()
	return n.Node.Claim(ctx, calls...)
}

func (n restoringNode) Read(ctx context.Context, id fsm.RecordID) (fsm.View, cluster.Receipt, error) {
	n.restore()
	return n.Node.Read(ctx, id)
}

func (n restoringNode) ReadStale(id fsm.RecordID) (fsm.View, cluster.Receipt, cluster.Staleness) {
	n.restore()
	return n.Node.ReadStale(id)
}

func newRestoringServer(t *testing.T) (s *apitest.Server, n *fakenode.Node, apiKey string) {
	t.Helper()
	n, apiKey = fakenode.New(t, "n1")
	backup := otherTenantsBackup(t, "shop")
	restore := sync.OnceFunc(func() { n.ReplaceState(backup) })
	return apitest.NewServer(t, restoringNode{n, restore}, nil), n, apiKey
}

func TestRestoreEndsARunningHandler(t *testing.T) {
	for _, c := range []struct {
		name, method, target, body string
	}{
		{"read", "GET", "/v1/record?scope=s&key=k", ""},
		{"stale read", "GET", "/v1/record?scope=s&key=k&consistency=stale", ""},
		{"claim", "POST", "/v1/record", `{"scope":"s","key":"k"}`},
		{"save", "PUT", "/v1/record", `{"scope":"s","key":"new","body":1}`},
		{"delete", "DELETE", "/v1/record?scope=s&key=k", ""},
		{"batch", "POST", "/v1/batch", apitest.Operations(apitest.NewClaim(1))},
		{"new API key", "POST", "/v1/keys", `{}`},
	} {
		t.Run(c.name, func(t *testing.T) {
			s, n, key := newRestoringServer(t)
			w := apitest.Call(t, s, c.method, c.target, c.body, apitest.AsTenant(key))
			assert.Contains(t, "the problem", apitest.WantProblem(t, w, problem.NoLeader), "a backup was restored")
			assert.Equal(t, "proposed calls", len(n.Proposed()), 0)
		})
	}
}

func TestRestoreEndsARedisCommand(t *testing.T) {
	for _, action := range []recordapi.LockAction{recordapi.LockAcquire, recordapi.LockRead} {
		s, n, key := newRestoringServer(t)
		apitest.WantLocks(t, apitest.LockSession(t, s, key), "no_leader", apitest.LockOp(action, "k"))
		assert.Equal(t, "proposed calls", len(n.Proposed()), 0)
	}
}

// restoringAfterProposal restores a backup after it has applied a request's first log entry.
type restoringAfterProposal struct {
	*fakenode.Node
	restore func()
}

func (n restoringAfterProposal) Propose(ctx context.Context, calls ...cluster.Call) ([]fsm.Result, cluster.Receipt, error) {
	defer n.restore()
	return n.Node.Propose(ctx, calls...)
}

func TestRestoreBetweenTheEntriesOfAWebhook(t *testing.T) {
	g := apitest.NewGateway(t, nil)
	g.AddSource(t, fsm.Source{Provider: "msgraph"}, apitest.Secret)
	backup := otherTenantsBackup(t, "shop")
	g.Server.Attach(restoringAfterProposal{g.Node, sync.OnceFunc(func() { g.Node.ReplaceState(backup) })})

	var events []string
	for i := range 2 * cluster.MaxCallsPerProposal {
		events = append(events, fmt.Sprintf(`{"subscriptionId":"s","id":"%d","changeType":"created","clientState":%q}`, i, apitest.Secret))
	}
	w := apitest.Call(t, g.Server, "POST", "/v1/t/demo/webhooks/msgraph", `{"value":[`+strings.Join(events, ",")+`]}`)
	assert.Contains(t, "the problem", w.Body.String(), `"outcome_unknown"`, "a backup was restored")
	assert.Equal(t, "proposed events", len(g.Node.Proposed()), cluster.MaxCallsPerProposal)
}

// lateBody calls a function before the server receives the body.
type lateBody struct {
	io.Reader
	before func()
}

func (b lateBody) Read(p []byte) (int, error) {
	b.before()
	return b.Reader.Read(p)
}

// The admin's form names its tenant by the slug, which another tenant may have in the backup.
func TestRestoreEndsAFormOfTheBackoffice(t *testing.T) {
	t.Parallel()
	for _, at := range []string{"leader", "late follower"} {
		t.Run(at, func(t *testing.T) {
			p := apitest.NewPair(t, api.FollowersForward)
			s := p.LeaderAPI
			if at == "late follower" {
				s = p.FollowerAPI
			}
			b := apitest.SignedIn(t, s, fakenode.AdminToken)
			form := strings.NewReader("do=forget&scope=s&key=k&state=completed")
			r := httptest.NewRequest("POST", apitest.DemoPage+"/records", lateBody{form, restoreAtLeader(t, p)})
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			r.Header.Set("Cookie", b.Cookie)
			w := httptest.NewRecorder()
			s.ServeHTTP(w, r)

			assert.Equal(t, "status", w.Code, http.StatusServiceUnavailable)
			assert.Equal(t, "restored records", p.Leader.Machine.Records(), 1)
		})
	}
}

// restoreAtLeader returns a function that restores another tenant with the same slug, once, and only at the leader.
func restoreAtLeader(t *testing.T, p *apitest.Pair) func() {
	backup := otherTenantsBackup(t, fakenode.Tenant)
	return sync.OnceFunc(func() {
		time.Sleep(2 * time.Second) // a request's age lacks its time on the way to the leader, which a busy machine prolongs
		p.Leader.ReplaceState(backup)
	})
}

func TestLateFollowerForwardsOnlyNewRequests(t *testing.T) {
	t.Parallel()
	const path = "/v1/admin/tenants/demo/record"
	const body = `{"scope":"s","key":"new","body":1}`
	p := apitest.NewPair(t, api.FollowersForward)
	r := httptest.NewRequest("PUT", path, lateBody{strings.NewReader(body), restoreAtLeader(t, p)})
	r.Header.Set("Authorization", "Bearer "+fakenode.AdminToken)
	w := httptest.NewRecorder()
	p.FollowerAPI.ServeHTTP(w, r)
	assert.Equal(t, "status", w.Code, http.StatusServiceUnavailable)
	assert.Contains(t, "the problem", w.Body.String(), "a backup was restored")
	assert.Equal(t, "forwarded requests", len(p.Reached()), 1)
	assert.Equal(t, "proposed calls", len(p.Leader.Proposed()), 0)

	w = apitest.Call(t, p.FollowerAPI, "PUT", path, body, apitest.AsAdmin)
	apitest.CheckStatus(t, "a request after the restore", w, http.StatusOK)
}

func TestLinkDoesNotOpenARestoredTenantWithItsSlug(t *testing.T) {
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	b := tenantsLinkSession(t, s, s)
	n.ReplaceState(otherTenantsBackup(t, fakenode.Tenant))
	w := b.Send("GET", apitest.DemoPage+"/record?scope=s&key=k", nil)
	assert.Equal(t, "status", w.Code, http.StatusForbidden)
}

// The event is lost with the old state, so the provider must send it again.
func TestRestoreBeforeTheResponseToAWebhook(t *testing.T) {
	g := apitest.NewGateway(t, nil)
	backup := otherTenantsBackup(t, "shop")
	g.Server.Attach(restoringAfterProposal{g.Node, func() { g.Node.ReplaceState(backup) }})
	w := g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_1", "invoice.paid"))
	assert.Contains(t, "the problem", w.Body.String(), `"outcome_unknown"`, "a backup was restored")
}

// A handler may rely on a tenant that it has already found, because only a restore takes a tenant's number away.
func TestHandlerThatPanicsAfterARestore(t *testing.T) {
	n, key := fakenode.New(t, "n1")
	backup := otherTenantsBackup(t, "shop")
	s := apitest.NewServer(t, restoringNode{n, func() {
		n.ReplaceState(backup)
		panic("the tenant is nil")
	}}, nil)
	w := apitest.Call(t, s, "POST", "/v1/record", apitest.ClaimOf(1), apitest.AsTenant(key))
	apitest.WantProblem(t, w, problem.OutcomeUnknown)
}

// tenantsLinkSession signs in to the server `at` with a link that the admin has made for the tenant.
func tenantsLinkSession(t *testing.T, leader, at *apitest.Server) *apitest.Browser {
	t.Helper()
	_, link := apitest.NewLink(t, leader, apitest.AdminLinks, apitest.AsAdmin, `{"tenant":"demo"}`)
	return apitest.ByLink(t, at, link)
}

func TestLinkAtAFollowerThatLacksTheRestoredState(t *testing.T) {
	const page = apitest.DemoPage + "/record?scope=s&key=k"
	p := apitest.NewPair(t, api.FollowersForward)
	b := tenantsLinkSession(t, p.LeaderAPI, p.FollowerAPI)
	b.Want(b.Send("GET", page, nil), http.StatusOK)

	p.Leader.ReplaceState(otherTenantsBackup(t, "shop"))
	w := b.Send("GET", page, nil)
	assert.Lacks(t, "the page", w.Body.String(), restoredResult)
	assert.Equal(t, "status", w.Code, http.StatusForbidden)
}

func TestForwardedLinkNeedsItsTenantsID(t *testing.T) {
	p := apitest.NewPair(t, api.FollowersForward)
	b := tenantsLinkSession(t, p.LeaderAPI, p.FollowerAPI)
	p.BeforeAnswer = func(_ http.ResponseWriter, r *http.Request) bool {
		r.Header.Del("Syllecta-Link-Tenant")
		return true
	}
	b.Want(b.Send("GET", apitest.DemoPage+"/record?scope=s&key=k", nil), http.StatusForbidden)
}

func TestForwardedRequestNeedsItsAge(t *testing.T) {
	p := apitest.NewPair(t, api.FollowersForward)
	p.BeforeAnswer = func(_ http.ResponseWriter, r *http.Request) bool {
		r.Header.Set(apitest.HopsHeader, "1")
		return true
	}
	w := apitest.Call(t, p.FollowerAPI, "POST", "/v1/record", apitest.ClaimOf(1), apitest.AsTenant(p.Key))
	assert.Contains(t, "the problem", apitest.WantProblem(t, w, problem.InvalidField), "lacks the request's age")
	assert.Equal(t, "proposals", len(p.Leader.Proposed()), 0)
}

func TestFollowerThatLoadsABackupWhileItForwards(t *testing.T) {
	for _, c := range []struct {
		name         string
		leaderHangUp bool
		want         string
	}{
		{"passes the leader's response on", false, `"locked":true`},
		{"does not send the request again", true, `"outcome_unknown"`},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := apitest.NewPair(t, api.FollowersForward)
			backup := otherTenantsBackup(t, "shop")
			p.BeforeAnswer = func(http.ResponseWriter, *http.Request) bool {
				p.Follower.ReplaceState(backup)
				if c.leaderHangUp {
					panic(http.ErrAbortHandler)
				}
				return true
			}
			w := apitest.Call(t, p.FollowerAPI, "POST", "/v1/record", apitest.ClaimOf(1), apitest.AsTenant(p.Key))
			assert.Contains(t, "the response", w.Body.String(), c.want)
			assert.Equal(t, "forwarded requests", len(p.Reached()), 1)
		})
	}
}

// restoringAtCatchUp is a follower that receives the restored state when it asks the leader.
type restoringAtCatchUp struct {
	*fakenode.Node
	backup *fakenode.Node
}

func (n restoringAtCatchUp) CatchUp(context.Context) error {
	n.ReplaceState(n.backup)
	return nil
}

func TestRestoredKeyWorksAtALateFollower(t *testing.T) {
	p := apitest.NewPair(t, api.FollowersForward)
	backup, _ := fakenode.New(t, "backup")
	p.Follower.ReplaceState(otherTenantsBackup(t, "shop"))
	p.FollowerAPI.Attach(restoringAtCatchUp{p.Follower, backup})
	w := apitest.Call(t, p.FollowerAPI, "POST", "/v1/record", apitest.ClaimOf(1), apitest.AsTenant(p.Key))
	apitest.CheckStatus(t, "the claim", w, http.StatusOK)
}
