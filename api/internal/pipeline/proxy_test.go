package pipeline_test

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
)

func TestAuditBehindAProxy(t *testing.T) {
	t.Parallel()
	p := apitest.NewPair(t, api.FollowersForward)
	p.FollowerAPI.Config.TrustedProxies = pipeline.Trusted
	for i, c := range []struct{ remote, want string }{{"10.0.0.1:1", "203.0.113.7"}, {"198.51.100.9:1", "198.51.100.9"}} {
		before := apitest.ReadAudit(t, p.LeaderAPI, "").Total
		apitest.From(t, p.FollowerAPI, c.remote, "POST", "/v1/admin/tenants", fmt.Sprintf(`{"slug":"shop-%d"}`, i), apitest.AsAdmin,
			"X-Forwarded-For: 203.0.113.7", "Syllecta-Caller-Address: 203.0.113.8")
		if e := apitest.ReadAudit(t, p.LeaderAPI, fmt.Sprintf("?after=%d", before)).Entries; len(e) != 1 || e[0].Address != c.want {
			t.Errorf("%+v: %+v", c, e)
		}
	}
}

func TestLimitsBehindAProxy(t *testing.T) {
	t.Parallel()
	for name, limit := range map[string]func(*api.Config){
		"requests":            func(c *api.Config) { c.RequestsPerAddress = 1 },
		"refused credentials": func(c *api.Config) { c.FailedAuthPerSecond = 1 },
	} {
		n, _ := fakenode.New(t, "n1")
		s := apitest.NewServer(t, n, func(c *api.Config) { c.TrustedProxies = pipeline.Trusted; limit(c) })
		status := func(remote, client string) int {
			return apitest.From(t, s, remote, "GET", "/v1/record?scope=s&key=k", "", apitest.AsTenant("wrong"), "X-Forwarded-For: "+client).Code
		}
		for i := range 10 {
			status("10.0.0.1:1", "203.0.113.7")
			status("198.51.100.9:1", fmt.Sprint("203.0.113.", 100+i))
		}
		got := [...]int{status("10.0.0.2:1", "203.0.113.7"), status("10.0.0.1:1", "203.0.113.8"), status("198.51.100.9:1", "203.0.113.9")}
		if got != [...]int{429, 403, 429} {
			t.Errorf("%s: the same client, another one, and one that makes up addresses got %v", name, got)
		}
	}
}

func TestLinksAtAForwardingFollower(t *testing.T) {
	t.Parallel()
	p := apitest.NewPair(t, api.FollowersForward)
	for _, origin := range []string{"http://example.com", "https://lb.example:8443"} {
		for path, auth := range map[string]string{"/v1/sign-in-links": apitest.AsTenant(p.Key), "/v1/admin/sign-in-links": apitest.AsAdmin} {
			r := httptest.NewRequest("POST", origin+path, strings.NewReader("{}"))
			r.RequestURI = path
			r.Header.Set("Authorization", strings.TrimPrefix(auth, "Authorization: "))
			if w := apitest.Respond(t, p.FollowerAPI, r); !strings.Contains(w.Body.String(), `"url":"`+origin+"/backoffice/in/") {
				t.Errorf("%s%s: %d %s", origin, path, w.Code, w.Body)
			}
		}
	}
	apitest.WantProblem(t, apitest.Call(t, p.FollowerAPI, "POST", "/v1/sign-in-links", `{"tenant":"other"}`, apitest.AsTenant(p.Key)), problem.Forbidden)
}

func TestForwardingFollowerNeverRedirectsARestore(t *testing.T) {
	t.Parallel()
	p := apitest.NewPair(t, api.FollowersForward)
	p.FollowerAPI.ShortenLeaderWait()
	p.Peer.HTTPURL = closedURL(t)
	apitest.WantProblem(t, apitest.Call(t, p.FollowerAPI, "POST", "/v1/admin/snapshot", "backup", apitest.AsAdmin), problem.NoLeader)
}

func TestRedirectNamesItsRemedies(t *testing.T) {
	t.Parallel()
	p := apitest.NewPair(t, api.FollowersRedirect)
	doc := apitest.WantProblem(t, apitest.Call(t, p.FollowerAPI, "POST", "/v1/record", `{"scope":"s","key":"k"}`, apitest.AsTenant(p.Key)), problem.NotLeader)
	for _, remedy := range []string{"curl -L", "--followers=forward", "--public-url"} {
		if !strings.Contains(doc, remedy) {
			t.Errorf("no %s in %s", remedy, doc)
		}
	}
}
