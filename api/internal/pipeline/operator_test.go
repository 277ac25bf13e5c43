package pipeline_test

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/internal/assert"
)

const (
	testOperatorToken = "operator-token-0123456789"
	asOperator        = "Authorization: Bearer " + testOperatorToken
)

func withOperator(c *api.Config) {
	c.OperatorToken, c.FailedAuthPerSecond = testOperatorToken, api.NoLimit
}

var pathParameter = regexp.MustCompile(`[:*]\w+`)

// TestOperatorOnEveryRoute names the routes again, so that opening another one takes a second decision.
func TestOperatorOnEveryRoute(t *testing.T) {
	t.Parallel()
	open := []string{"GET /v1/admin/warnings", "GET /v1/admin/status", "GET /v1/admin/cluster", "GET /v1/admin/rates", "GET /v1/whoami"}
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, withOperator)
	for _, rt := range s.Pipeline.Routes() {
		if rt.Role == pipeline.RolePublic || rt.Role == pipeline.RoleProvider { // they ask nobody for a token
			continue
		}
		path := pathParameter.ReplaceAllString(rt.Path, fakenode.Tenant)
		ticket := pipeline.OperatorTicket(n, rt.Method, path)
		byToken := httptest.NewRequest(rt.Method, path, nil)
		byToken.Header.Set("Authorization", "Bearer "+testOperatorToken)
		for refusal, r := range map[string]*http.Request{
			"the operator token works only for": byToken,
			problem.RedirectExpired.Code:        httptest.NewRequest(rt.Method, path+"?"+pipeline.TicketParameter+"="+ticket, nil),
		} {
			w := httptest.NewRecorder()
			s.ServeHTTP(w, r)
			what := rt.Method + " " + r.URL.String()
			if slices.Contains(open, rt.Method+" "+rt.Path) {
				apitest.CheckStatus(t, what, w, 200)
			} else {
				assert.NotEqual(t, what+": status", w.Code, 200)
				assert.Contains(t, what+": body", w.Body.String(), refusal)
			}
		}
	}
	if calls := n.Proposed(); len(calls) > 0 {
		t.Errorf("the operator has changed something: %v", calls)
	}
	apitest.WantProblem(t, apitest.Call(t, apitest.NewServer(t, n, nil), "GET", "/v1/admin/status", "", asOperator), problem.InvalidAPIKey)
}

func TestOperatorAtAFollower(t *testing.T) {
	t.Parallel()
	leader, _ := fakenode.New(t, "n1")
	front := httptest.NewServer(apitest.NewServer(t, leader, withOperator))
	defer front.Close()
	n, _ := fakenode.New(t, "n2")
	n.Follow(&cluster.Peer{ID: "n1", HTTPURL: front.URL, TicketKey: leader.Ticket})
	s := apitest.NewServer(t, n, withOperator)
	if w := apitest.Call(t, s, "GET", "/v1/admin/warnings", "", asOperator); w.Code != 200 || leader.Asked == 0 {
		t.Errorf("the leader has not answered: %d %s", w.Code, w.Body)
	}
	apitest.WantProblem(t, apitest.Call(t, s, "GET", "/v1/admin/audit", "", asOperator), problem.Forbidden)
}

func TestOperatorInTheBackoffice(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, withOperator)
	b := apitest.SignedIn(t, s, testOperatorToken)
	if w := b.Send("GET", "/backoffice", nil); w.Header().Get("Location") != "/backoffice/cluster" {
		t.Errorf("the first page is %q", w.Header().Get("Location"))
	}
	w := b.Send("GET", "/backoffice/cluster", nil)
	b.Want(w, 200, "Operator token", "n1")
	for _, text := range []string{"/backoffice/cluster/", "/backoffice/t", "/backoffice/audit"} {
		if strings.Contains(w.Body.String(), text) {
			t.Errorf("the page leads to %s", text)
		}
	}
	b.Want(b.Send("GET", "/backoffice/cluster", nil, "Syllecta-Poll: 1"), 200)
	for _, page := range []string{"cluster/backup", "audit", "audit.csv", "tenants", "t/demo", "t/demo/records"} {
		b.Want(b.Send("GET", "/backoffice/"+page, nil), 403, "requires the admin token")
	}
	b.Want(b.Send("POST", "/backoffice/cluster/leader", url.Values{"node": {"n2"}}), 403, "requires the admin token")

	for _, token := range []string{"", "another-operator-token-0123"} {
		other := &apitest.Browser{T: t, Server: apitest.NewServer(t, n, func(c *api.Config) { c.OperatorToken = token }), Cookie: b.Cookie}
		other.Want(other.Send("GET", "/backoffice/cluster", nil), 403, "Sign in")
	}
	b.Want(b.Send("POST", "/backoffice/sign-out", nil), 303)
	assert.Equal(t, "after signing out: cookie", b.Cookie, "")
	assert.SliceEqual(t, "after signing out: commands", n.Proposed(), nil)
	assert.SliceEqual(t, "after signing out: changes", n.Changes, nil)
}

func TestOperatorTokenIsChecked(t *testing.T) {
	t.Parallel()
	for want, c := range map[string]api.Config{
		"shorter than":                  {AdminToken: fakenode.AdminToken, OperatorToken: "short"},
		"not allowed in a bearer token": {AdminToken: fakenode.AdminToken, OperatorToken: "an operator token with spaces"},
		"requires an admin token":       {OperatorToken: testOperatorToken},
		"the same as":                   {AdminToken: fakenode.AdminToken, OperatorToken: fakenode.AdminToken},
	} {
		if _, err := api.New(c); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
